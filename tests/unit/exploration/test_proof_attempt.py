"""The default search, which attempts a proof by network abstraction when the full space is not small."""

from __future__ import annotations

from typing import Any

import pytest

from checker.explore import Full, Limits, Report, check
from checker.model.system import Bounds
from checker.proofs.network_abstraction import NetworkAbstraction
from checker.reductions import search
from checker.reductions.symmetry import NotSymmetric, Symmetry
from checker.search import rivals
from examples.raft_core import Server, election_safety, raft_core


def explored(**options: Any) -> Report:
    """Return the report of a search that gives its rivals a turn early."""
    return check(
        raft_core(), **{"properties": [election_safety], "bounds": Bounds({"timeouts": 2, "commands": 1}), **options}
    )


@pytest.fixture(autouse=True)
def _early_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "SMALL", 50)
    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1)  # else the full search decides this small space


def test_the_report_says_how_it_was_proven() -> None:
    """The verdict comes with the method and the number of abstract states, the same each time."""
    report, again = explored(), explored()

    assert (report.verdict, report.complete, report.decided_by) == ("pass", True, "network abstraction")
    assert report.summary("timeouts=2") == (
        f"no run within timeouts=2 breaks a property: proven by network abstraction, {report.states:,} abstract states"
    )
    assert (report.states, report.transitions, report.marks) == (again.states, again.transitions, again.marks)


@pytest.mark.parametrize(
    "options",
    [
        {"sometimes": [lambda servers: any(one.role == "leader" for one in servers.values())]},
        {"prune": [lambda servers: all(one.term > 1 for one in servers.values())]},
        {"limits": Limits(depth=12)},
        {"stop_at_first": False},
        {"network": "fifo", "bounds": Bounds({"timeouts": 1})},
    ],
    ids=["sometimes", "prune", "depth", "every violation", "fifo"],
)
def test_no_proof_where_more_than_the_verdict_matters(options: dict[str, Any]) -> None:
    """A proof has no states to count, no depth and no order of messages, so the search goes on."""
    assert explored(**options).decided_by is None


def test_the_path_to_an_alarm_can_be_a_counterexample(monkeypatch: pytest.MonkeyPatch) -> None:
    """It is replayed with real messages. The run that is reported is as short as that of a full search."""
    monkeypatch.setattr(rivals.FullSpaceSearch, "_advance", lambda *_given, **_named: None)  # else it is first

    def never_two_logs(servers: dict[str, Server]) -> str | None:
        return "two servers have entries" if sum(bool(one.log) for one in servers.values()) > 1 else None

    report, full = (explored(properties=[never_two_logs], **options) for options in ({}, {"strategy": Full()}))

    assert (report.verdict, report.decided_by) == ("fail", "network abstraction")
    assert report.summary().startswith("a run within its bounds breaks a property: found by network abstraction")
    assert len(report.violations[0].schedule) == len(full.violations[0].schedule)


@pytest.mark.parametrize("by_proof", [False, True])
def test_a_symmetry_that_was_refuted_is_used_by_nobody(monkeypatch: pytest.MonkeyPatch, by_proof: bool) -> None:
    """Neither the reduced search nor the proof relies on it, whichever of them has found the difference."""
    attempts: list[bool] = []  # whether each of them relies on symmetry
    proving: list[bool] = []
    begin, advance, compare = rivals.ProofAttempt.__init__, NetworkAbstraction.advance, Symmetry.compare

    def begun(attempt: Any, problem: Any, reductions: Any, **options: Any) -> None:
        attempts.append("symmetry" in reductions)
        begin(attempt, problem, reductions, **options)

    def advanced(proof: NetworkAbstraction, work: int) -> None:
        proving.append(True)
        try:
            advance(proof, work)
        finally:
            proving.clear()

    def compared(*given: Any) -> None:
        if attempts == [True] and bool(proving) == by_proof:
            raise NotSymmetric("two servers differ")
        compare(*given)

    monkeypatch.setattr(rivals.ProofAttempt, "__init__", begun)
    monkeypatch.setattr(NetworkAbstraction, "advance", advanced)
    monkeypatch.setattr(Symmetry, "compare", compared)
    monkeypatch.setattr(rivals, "PROOF_SHARE", 4 if by_proof else 0)

    report = explored()

    assert attempts == [True, False]
    assert (report.verdict, report.not_reduced["symmetry"]) == ("pass", "two servers differ")
