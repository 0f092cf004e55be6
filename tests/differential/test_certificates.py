"""A search with a certificate reports what a search without one reports, whatever has changed since."""

from __future__ import annotations

import random
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from attrs import Factory, define, evolve

from checker import Bounds, Eventually, Full, Limits, Reduced, Report, Step, check
from checker.model.properties import Invariant, Monitor, MonitorMove, Predicate, StepRule
from checker.raft.properties import RAFT_PROPERTIES
from checker.raft.spaces import Space
from checker.search import methods, portfolio, stored_steps
from tests.unit.checker.toys import Counters

from .random_systems import draw_rules


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Keep certificates in a folder of the test."""
    monkeypatch.setattr(stored_steps, "cache_folders", lambda: iter((tmp_path,)))
    return tmp_path


def timeless(report: Report) -> Report:
    """Return *report* without its times, and without what it says about earlier runs."""
    return evolve(report, seconds=0.0, compile_seconds=0.0, steps_reused=0, search_reused=False)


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


@pytest.mark.parametrize("method", ["full", "reduced", "portfolio"])
@pytest.mark.parametrize(("first", "end"), [(0, 8), (8, 100)])
def test_a_single_changed_answer_is_noticed(method: str, first: int, end: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """On random systems, one random call of each form of property gets another answer."""
    monkeypatch.setattr(methods.FullMethod, "runs_mostly_steps", False)
    monkeypatch.setattr(portfolio, "FIRST_TURN", 1)
    verdicts = Counter[str]()
    monkeypatch.setattr(stored_steps, "digest_of_question", str)  # hashing the sources takes longer than these searches
    for seed in range(first, end):
        monkeypatch.setattr("checker.search.exhaustive.digest_of_system", lambda _system, seed=seed: str(seed))
        search, usual = partial(_search_random_system, seed, method), Answers()
        if search(usual, reuse_steps=True).verdict != "pass":
            continue
        for form, calls in usual.calls.items():
            changed = Answers((form, random.Random(seed).choice(calls)))
            search(Answers(), reuse_steps=True)
            assert search(Answers(), reuse_steps=True).search_reused

            again, plain = search(changed, reuse_steps=True), search(changed)

            assert not again.search_reused, (seed, form)
            assert (again.verdict, again.states, again.sometimes) == (plain.verdict, plain.states, plain.sometimes)
            verdicts[plain.verdict] += 1
    assert min(verdicts["pass"], verdicts["fail"]) >= (end - first) // 2


def _search_random_system(seed: int, method: str, answers: Answers, **more: Any) -> Report:
    space, _properties = draw_rules(seed)
    options = answers.options() | more | ({"sometimes": []} if method == "portfolio" else {})  # a proof allows none
    strategy = {"full": Full(), "reduced": Reduced(("dead",)), "portfolio": Reduced()}[method]
    limits = Limits(states=20_000)
    return check(space.system, bounds=space.bounds, network=space.network, limits=limits, strategy=strategy, **options)


def test_a_proof_of_raft_is_checked_without_a_search(monkeypatch: pytest.MonkeyPatch) -> None:
    bounds = {"timeouts": 2, "commands": 1}
    search = partial(check, Space(bounds=bounds).cluster(), properties=RAFT_PROPERTIES, bounds=Bounds(bounds))
    plain, first = search(), search(reuse_steps=True)
    monkeypatch.setattr("checker.search.exhaustive._explore", None)

    second = search(reuse_steps=True)

    assert (first.search_reused, second.search_reused, second.decided_by) == (False, True, "network abstraction")
    assert timeless(plain) == timeless(first) == timeless(second)


def counters(**options: Any) -> Report:
    """Check two counters with the cache."""
    return check(Counters(), **{"bounds": Bounds({"goes": 3}), "reuse_steps": True, **options})


def below(most: int) -> Callable[[Any], bool]:
    """Return a property whose source and name do not depend on *most*."""

    def is_small(actors: Any) -> bool:
        return bool(sum(actors.values()) < most)

    return is_small


def test_a_changed_property_that_still_holds_needs_no_search() -> None:
    reports = [counters(properties=[below(most)]) for most in (9, 4, 3)]

    assert [(one.verdict, one.search_reused) for one in reports] == [("pass", False), ("pass", True), ("fail", False)]


COUNT = Monitor("count", 0, lambda *_: 1, lambda count, _: MonitorMove(count + 1, "three" if count == 2 else None))
QUIET = evolve(COUNT, advance=lambda count, _: MonitorMove(count + 1))
READER = Invariant("reader", lambda _, count: "one" if count == 1 else None, view=lambda *_: 0)
BLIND = Invariant("blind", lambda views, _: "three" if any(views.values()) else None, view=lambda *_: False)
LENIENT = evolve(READER, check=lambda *_: None, monitor=COUNT)


@pytest.mark.parametrize(
    ("before", "now"),
    [
        ({"properties": [below(4)]}, {"properties": [below(4)], "bounds": Bounds({"goes": 4})}),
        ({"properties": [LENIENT]}, {"properties": [LENIENT, COUNT]}),
        ({"properties": [QUIET, READER]}, {"properties": [QUIET, evolve(READER, monitor=QUIET)]}),
        ({"properties": [BLIND]}, {"properties": [evolve(BLIND, view=lambda _, count: count == 3)]}),
        ({"sometimes": [below(0)]}, {"goal": below(0)}),
        ({}, {"properties": [Eventually(below(0))]}),
    ],
    ids=["bounds", "a monitor becomes a property", "an invariant reads a monitor", "view", "goal", "liveness"],
)
def test_another_question_is_searched(before: dict[str, Any], now: dict[str, Any]) -> None:
    assert [counters(**before).verdict, counters(**now).verdict] == ["pass", "fail"]


def test_a_search_that_prunes_has_no_certificate() -> None:
    assert counters(prune=[below(1)]).states < counters(prune=[below(0)]).states


def test_a_step_with_another_result_deletes_all_files(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The sample shows a change that the hash has missed."""
    monkeypatch.setattr("checker.search.exhaustive.digest_of_system", lambda _system: "the same")
    counters(properties=[below(4)])
    counters()
    monkeypatch.setattr(Counters, "step", lambda _self, _actor, state, _event: Step(state + 2))

    report = counters(properties=[below(4)])

    assert (report.verdict, report.steps_reused, len(list(folder.iterdir()))) == ("fail", 0, 1)


def test_a_damaged_certificate_is_replaced(folder: Path) -> None:
    counters()
    for path in folder.iterdir():
        path.write_bytes(path.read_bytes()[:-9])

    assert [counters().search_reused, counters().search_reused] == [False, True]


def test_an_interrupted_check_does_not_pass() -> None:
    counters(properties=[below(4)])

    assert counters(properties=[below(3)], stop=lambda: True).verdict == "unknown"
