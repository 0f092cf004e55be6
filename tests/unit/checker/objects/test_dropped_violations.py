"""A violation that only live nodes show is named in the report."""

from types import SimpleNamespace

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.objects.steps.live import LiveNode


def test_a_pass_warns_of_a_violation_that_saved_states_do_not_repeat(monkeypatch):
    def take_with_leak(node, *given):
        node.object.has_leak = True
        return take(node, *given)

    def is_clean(nodes):
        return not nodes["a"].has_leak

    take = LiveNode.take
    monkeypatch.setattr(LiveNode, "take", take_with_leak)
    system = ObjectSystem(["a"], lambda *_: SimpleNamespace(has_leak=False), events={"go": lambda _: None})

    report = check(system, properties=[is_clean], bounds=Bounds({"go": 1}), strategy=Unbounded(runs=4, workers=1))

    assert not report.violations
    assert "warning: is_clean was violated in a random run" in str(report)
