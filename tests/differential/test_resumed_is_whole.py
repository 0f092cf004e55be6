"""A search that resumes from a checkpoint gives the report of one that never paused."""

import random
from collections import Counter, defaultdict
from collections.abc import Hashable
from functools import partial
from typing import Any

import pytest
from attrs import Factory, define, evolve

from checker import Checkpoint, Full, Limits, check
from checker.engine.native.compiled import KERNELS
from checker.engine.tables import sparse
from checker.model.properties import Invariant, Monitor, MonitorMove, Predicate, StepRule
from tests.example_counts import examples

from .random_systems import draw_rules


def counts(report):
    runs = sorted((one.property, len(one.schedule)) for one in report.violations)
    return report.verdict, report.states, report.transitions, runs, report.not_resumed


@pytest.mark.parametrize("kernels", ["python", "native"])
def test_random_systems(kernels, tmp_path, monkeypatch):
    monkeypatch.setenv(KERNELS, kernels)
    resumed = 0
    for seed in range(examples(10)):
        (space, properties), folder = draw_rules(seed), tmp_path / str(seed)
        monkeypatch.setattr(sparse, "DENSE_BYTES", 1 << 26 if seed % 2 else 0)
        asked = {"properties": properties, "bounds": space.bounds, "network": space.network, "stop_at_first": False}
        search = partial(check, space.system, limits=Limits(depth=5), **asked)

        search(strategy=Full(Checkpoint(folder=folder, every_s=0)), limits=Limits(depth=3))

        if (folder / "latest.json").exists():
            resumed += 1
            report = search(strategy=Full(Checkpoint(folder=folder, resume=True)))
            assert counts(report) == counts(search(strategy=Full())), seed
    assert resumed


@define
class Answers:
    """Properties of each form that hold, except that the call `changed` gives another answer."""

    changed: Hashable = None
    calls: dict[str, list[Hashable]] = Factory(lambda: defaultdict(list))

    def answer(self, form: str, given: Hashable, usual: Any, other: Any) -> Any:
        """Record a call, and return its answer."""
        self.calls[form].append(given)
        return other if (form, given) == self.changed else usual

    def options(self) -> dict[str, Any]:
        """Return the properties as arguments of `check`."""
        say = self.answer
        monitor = Monitor(
            "monitor",
            say("initial", (), 0, 1),
            lambda *step: say("observe", step, step[3].state or None, 9),
            lambda *move: say("advance", move, MonitorMove(sum(move) % 2), MonitorMove(0, "no")),
        )
        invariant = Invariant(
            "invariant",
            lambda views, history: say("check", (*views.values(), history), None, "no"),
            lambda *local: say("view", local, local[1] % 2, local[1] % 2 + 2),
            monitor,
        )
        small = evolve(invariant, name="small", check=lambda views, _: "no" if max(views.values()) > 1 else None)
        rule = StepRule("rule", lambda *step: say("rule", step, None, "no"))
        ever = Predicate("ever", lambda views, _: say("holds", tuple(views.values()), True, False))
        return {"properties": [monitor, invariant, small, rule], "sometimes": [ever]}


def test_a_single_changed_answer_makes_a_checkpoint_stale(tmp_path):
    """On random systems, one random call of each form of property gets another answer."""
    noticed = Counter()
    for seed in range(examples(8)):
        (space, _), usual, folder = draw_rules(seed), Answers(), tmp_path / str(seed)
        search = partial(check, space.system, bounds=space.bounds, network=space.network, limits=Limits(depth=4))
        first = search(strategy=Full(Checkpoint(folder=folder, every_s=0)), **usual.options())
        if first.violations or "max_depth" not in first.limits_hit:
            continue
        resume = partial(search, strategy=Full(Checkpoint(folder=folder, resume=True)))
        assert resume(**Answers().options()).not_resumed == ()
        for form, calls in usual.calls.items():
            changed = Answers((form, random.Random(seed).choice(calls)))

            again, plain = resume(**changed.options()), search(strategy=Full(), **changed.options())

            assert again.not_resumed, (seed, form)
            assert (again.verdict, again.states, again.sometimes) == (plain.verdict, plain.states, plain.sometimes)
            noticed[form] += 1
    assert noticed.keys() == {"initial", "observe", "advance", "check", "view", "rule", "holds"}
