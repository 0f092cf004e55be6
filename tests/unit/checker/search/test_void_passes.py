"""A search that has tested nothing does not pass."""

import pytest

from checker import (
    Bounds,
    Eventually,
    LeadsTo,
    Monitor,
    MonitorMove,
    ObjectSystem,
    Unbounded,
    WhenQuiet,
    check,
)
from checker.errors import UsageError
from checker.model.caveats import Caveat, CaveatKind


class Job:
    def __init__(self):
        self.state = "idle"

    def ask(self):
        self.state = "waiting"

    def refuse(self):
        return False

    def flip(self):
        self.state = "idle" if self.state == "waiting" else "waiting"


def jobs(event=Job.ask):
    return ObjectSystem(["a"], lambda name, node: Job(), events={"ask": event})


def waits(nodes):
    return nodes["a"].state == "waiting"


def misspelt(nodes):
    return nodes["a"].state == "wating"


def is_idle(nodes):
    return nodes["a"].state == "idle"


def has_state(nodes):
    assert nodes["a"].state


ONCE = {"bounds": Bounds({"ask": 1})}
SEARCHES = pytest.mark.parametrize("search", [ONCE, {"strategy": Unbounded(runs=5, workers=1)}], ids=["all", "sample"])


@SEARCHES
@pytest.mark.parametrize(("condition", "verdict"), [(waits, "pass"), (misspelt, "unknown")])
def test_a_sometimes_condition_must_hold_in_some_state(search, condition, verdict):
    report = check(jobs(), properties=[has_state], sometimes=[condition], **search)

    assert (report.verdict, "never held" in report.summary()) == (verdict, verdict == "unknown")


@pytest.mark.parametrize("given", [LeadsTo(misspelt, is_idle), Eventually(is_idle)], ids=["no cause", "at once"])
def test_a_temporal_property_that_was_never_at_risk_is_unknown(given):
    report = check(jobs(), properties=[given], **ONCE)

    assert (report.verdict, report.next_step.startswith("correct that property")) == ("unknown", True)


def test_a_property_of_quiet_states_is_unknown_without_one():
    system = ObjectSystem(["a"], lambda name, node: Job(), events={"ask": Job.flip}, unbounded=["ask"])

    assert check(system, properties=[WhenQuiet(misspelt)], fairness={"ask": "weak"}).verdict == "unknown"


@pytest.mark.parametrize(("why_vacuous", "verdict"), [(None, "unknown"), (lambda _seen: None, "pass")])
def test_a_monitor_that_observes_nothing_is_unknown_unless_it_expects_that(why_vacuous, verdict):
    blind = Monitor("blind", 0, lambda *_step: None, lambda state, _seen: MonitorMove(state), why_vacuous=why_vacuous)

    assert check(jobs(), properties=[blind], **ONCE).verdict == verdict


@pytest.mark.parametrize(
    "search", [ONCE, {"bounds": Bounds({"ask": 1, "restarts": 1})}, {"strategy": Unbounded(runs=5, workers=1)}]
)
def test_a_search_is_unknown_if_the_only_event_never_happens(search):
    report = check(jobs(Job.refuse), properties=[has_state], **search)

    assert report.verdict == "unknown"
    assert any("although allowed: ask" in text for text in report.warnings)
    assert not any("no budget" in text for text in report.warnings)


def test_a_condition_that_returns_a_generator_does_not_count_as_true():
    def lacks_any(nodes):
        return (node.state == "wating" for node in nodes.values())

    with pytest.raises(UsageError, match="returns True or False, not <generator"):
        check(jobs(), properties=[has_state], sometimes=[lacks_any], **ONCE)


def test_a_search_that_prunes_its_first_state_is_unknown():
    assert check(jobs(), properties=[has_state], prune=[is_idle], **ONCE).verdict == "unknown"


def test_a_goal_that_holds_at_once_is_reached():
    assert check(jobs(Job.refuse), goal=is_idle, **ONCE).verdict == "pass"


@SEARCHES
@pytest.mark.parametrize(("kind", "verdict"), [(CaveatKind.UNTRIED, "pass"), (CaveatKind.INCONCLUSIVE, "unknown")])
def test_an_inconclusive_warning_rules_out_a_pass(search, kind, verdict, monkeypatch):
    monkeypatch.setattr(ObjectSystem, "not_explored", lambda _self: Caveat("a doubt", kind))

    report = check(jobs(), properties=[has_state], **search)

    assert (report.verdict, report.warnings) == (verdict, ("a doubt",))
