"""The default search, in which the full search, the reduced search and a proof take turns."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Hashable, Mapping
from typing import Any

import pytest
from attrs import evolve

from checker.engine import watchdog
from checker.engine.layout import BROKEN
from checker.engine.reductions.choice import REDUCTIONS
from checker.engine.reductions.search import WORK_OF_A_STEP
from checker.engine.reductions.symmetry import NotSymmetric, Symmetry
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog
from checker.explore import Full, Limits, Reduced, Report, check
from checker.model.properties import Monitor, MonitorMove
from checker.model.state_space import StateSpace
from checker.model.system import ActorId, Bounds, Deliver, Event, EventKind, Send, Step
from checker.search import methods, portfolio
from checker.search.methods import FullMethod, Method, ProofMethod, ReducedMethod
from checker.search.problem import Predicates, SearchProblem
from checker.traces.replay import Properties
from examples.raft_core import RaftCore, Server, election_safety, raft_core


def explored(**options: Any) -> Report:
    """Return the report on a space of 3,378,034 states."""
    return check(
        raft_core(), **{"properties": [election_safety], "bounds": Bounds({"timeouts": 2, "commands": 1}), **options}
    )


def without_times(report: Report) -> Report:
    return evolve(report, seconds=0.0, compile_seconds=0.0, not_reduced={}, violations=())


@pytest.fixture
def turns(monkeypatch: pytest.MonkeyPatch) -> list[tuple[Method, float]]:
    """Return a list that gets the method of each turn, and its work afterwards."""
    taken, take = [], portfolio.Portfolio._take_turn

    def noted(all_methods: portfolio.Portfolio, method: Method, work: float) -> Report | None:
        report = take(all_methods, method, work)
        taken.append((method, method.work_after_turn))
        return report

    monkeypatch.setattr(portfolio.Portfolio, "_take_turn", noted)
    return taken


@pytest.fixture
def early(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the other methods begin at once."""
    monkeypatch.setattr(portfolio, "FIRST_TURN", 1)
    monkeypatch.setattr(FullMethod, "runs_mostly_steps", False)


def test_a_small_space_has_the_report_of_the_full_search(turns: list) -> None:
    default, full = (explored(bounds=Bounds({"timeouts": 2}), strategy=one) for one in (Reduced(), Full()))

    assert without_times(default) == without_times(full)
    assert (default.states, set(default.not_reduced)) == (33_052, set(REDUCTIONS))
    assert {type(method) for method, _work in turns} == {FullMethod}
    assert default.seconds > 0


def test_the_full_search_stays_alone_while_it_mostly_runs_steps(monkeypatch: pytest.MonkeyPatch, turns: list) -> None:
    monkeypatch.setattr(portfolio, "FIRST_TURN", 50 * WORK_OF_A_STEP)
    monkeypatch.setattr(portfolio, "SHORTEST_TURN", WORK_OF_A_STEP)
    monkeypatch.setattr(methods, "STEPS_PER_LEVEL", 0)
    monkeypatch.setattr(RaftCore, "states_per_step", 1, raising=False)
    explored(bounds=Bounds({"timeouts": 2}))
    begun = {type(method) for method, _work in turns}
    turns.clear()
    monkeypatch.setattr(RaftCore, "states_per_step", 1_000, raising=False)

    explored(bounds=Bounds({"timeouts": 2}))

    assert len(begun) > 1
    assert {type(method) for method, _work in turns} == {FullMethod}


def test_a_proof_is_reported_with_its_abstract_states_and_is_the_same_each_time() -> None:
    report, again = explored(), explored()

    assert (report.verdict, report.complete, report.decided_by) == ("pass", True, "network abstraction")
    assert report.summary("timeouts=2") == (
        "no run within timeouts=2 violates a property: proven by network abstraction, "
        f"{report.states:,} abstract states"
    )
    assert without_times(report) == without_times(again)


@pytest.mark.usefixtures("early")
def test_no_method_gets_a_turn_while_it_is_ahead_of_its_share(turns: list) -> None:
    explored()

    done: dict[Method, float] = {}
    for method, work in turns:
        assert all(done.get(method, 0) / method.share <= done[other] / other.share for other in done)
        done[method] = work
    assert len(done) == 3


@pytest.mark.usefixtures("early")
def test_the_methods_share_the_results_of_steps(monkeypatch: pytest.MonkeyPatch, turns: list) -> None:
    asked: Counter[Hashable] = Counter()
    step = RaftCore.step
    monkeypatch.setattr(RaftCore, "step", lambda *given: (asked.update([given[1:]]), step(*given))[1])

    explored()

    steps = {method: method.search.tables.distinct_steps for method, _work in turns}
    assert len(steps) == 3
    assert sum(steps.values()) > 1.5 * len(asked)
    assert max(asked.values()) == 2  # the second time tests that it is deterministic


@pytest.mark.usefixtures("early")
def test_pauses_do_not_change_the_result_of_the_reduced_search(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ProofMethod, "fits", lambda _problem: False)
    monkeypatch.setattr(portfolio, "LONGEST_TURN", WORK_OF_A_STEP)

    paused, alone = explored(), explored(strategy=Reduced(REDUCTIONS))

    assert (paused.verdict, paused.states, paused.transitions) == ("pass", alone.states, alone.transitions)


@pytest.mark.usefixtures("early")
@pytest.mark.parametrize(
    "options",
    [
        {"sometimes": [lambda servers: any(one.role == "leader" for one in servers.values())]},
        {"prune": [lambda servers: all(one.term > 1 for one in servers.values())]},
        {"limits": Limits(depth=12)},
        {"stop_at_first": False},
        {"strategy": Reduced(("dead", "covered"))},
        {"network": "fifo"},
    ],
    ids=["sometimes", "prune", "depth", "every violation", "chosen reductions", "fifo"],
)
def test_no_proof_begins_where_more_than_the_verdict_matters(options: dict[str, Any], turns: list) -> None:
    explored(bounds=Bounds({"timeouts": 1, "commands": 1}), **options)

    assert ReducedMethod in {type(method) for method, _work in turns}
    assert ProofMethod not in {type(method) for method, _work in turns}


@pytest.mark.usefixtures("early")
def test_a_violation_that_the_proof_finds_has_a_shortest_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(methods, "PROOF_SHARE", 1_000)

    def never_two_logs(servers: dict[str, Server]) -> str | None:
        return "two servers have entries" if sum(bool(one.log) for one in servers.values()) > 1 else None

    report, full = (explored(properties=[never_two_logs], **options) for options in ({}, {"strategy": Full()}))

    assert report.summary().startswith("a run within its bounds violates a property: found by network abstraction")
    assert len(report.violations[0].schedule) == len(full.violations[0].schedule)


@pytest.mark.usefixtures("early")
@pytest.mark.parametrize("finder", [ProofMethod, ReducedMethod])
def test_no_method_uses_a_symmetry_that_one_has_refuted(
    monkeypatch: pytest.MonkeyPatch, finder: Any, turns: list
) -> None:
    advance = finder.advance

    def refuting(method: Method, work: float) -> None:
        with monkeypatch.context() as patch:
            patch.setattr(Symmetry, "compare", refute)
            advance(method, work)

    def refute(*_given: Any) -> None:
        raise NotSymmetric("two servers differ")

    monkeypatch.setattr(finder, "advance", refuting)

    report = explored()

    assert (report.verdict, report.not_reduced["symmetry"]) == ("pass", "two servers differ")
    assert turns[-1][0].search.symmetry is None


@pytest.mark.parametrize("states", [50, 2_000])
@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_a_limit_on_states_lets_the_default_search_get_as_far_as_the_full_one(network: str, states: int) -> None:
    def nobody_commits(servers: Mapping[int, Server]) -> bool:
        return not any(server.commit_index for server in servers.values())

    asked = {"properties": [nobody_commits], "limits": Limits(states=states), "network": network}

    default, full = (explored(strategy=strategy, **asked) for strategy in (Reduced(), Full()))

    assert default.verdict == "fail" or default.verdict == full.verdict == "unknown"
    assert default.verdict == "fail" or default.searched_events >= full.searched_events > 0


def test_the_others_go_on_after_the_full_search_has_hit_the_limit_on_states() -> None:
    asked = {"bounds": Bounds({"timeouts": 2}), "limits": Limits(states=500)}

    assert (explored(**asked).verdict, explored(**asked, strategy=Full()).verdict) == ("pass", "unknown")


def test_a_limit_on_memory_ends_every_method() -> None:
    report = explored(bounds=Bounds({"timeouts": 4, "commands": 2}), limits=Limits(memory_bytes=8 << 20))

    assert (report.verdict, report.limits_hit) == ("unknown", ("max_memory_bytes",))
    assert "--spill" in report.next_step


def test_an_unknown_verdict_names_the_method_that_got_furthest() -> None:
    report = explored(bounds=Bounds({"timeouts": 4, "commands": 3}), limits=Limits(states=3_000))

    assert report.summary().endswith(f"up to {report.searched_events} events was searched by network abstraction")
    assert str(report).endswith("next: raise --limit states, or lower a --bound")


@pytest.mark.usefixtures("early")
def test_one_request_to_stop_ends_all_methods(turns: list) -> None:
    requests = iter([True])

    report = explored(stop=lambda: len(turns) > 3 and next(requests, False))

    assert (report.verdict, report.limits_hit) == ("unknown", ("interrupted",))


@pytest.mark.usefixtures("early")
def test_progress_only_rises_while_methods_take_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchdog, "PROGRESS_EVERY_S", 0)
    shown = []

    explored(progress=shown.append)

    assert len(shown) > 20
    for name in ("states", "depth", "seconds"):
        assert [getattr(one, name) for one in shown] == sorted(getattr(one, name) for one in shown)


class Heartbeats:
    """Actor 0 sends heartbeats without a budget, so the full space is infinite."""

    local_kinds = (EventKind("beat"),)

    def __init__(self, actors: int) -> None:
        self.actors = tuple(range(actors))

    def initial(self, actor: ActorId) -> bool:
        """Return False: the actor has heard nothing."""
        return False

    def step(self, actor: ActorId, state: Hashable, event: Event) -> Step | None:
        """Send a heartbeat, or hear one."""
        if isinstance(event, Deliver):
            return Step(True)
        return None if actor else Step(state, tuple(Send(peer, "beat") for peer in self.actors[1:]))


@pytest.mark.parametrize(("actors", "network"), [(2, "unordered"), (3, "fifo")])
def test_endless_small_levels_do_not_keep_the_others_waiting(actors: int, network: str) -> None:
    """The states of one level differ, but they repeat those of earlier levels with more messages."""
    rounds = itertools.count()

    report = check(Heartbeats(actors), network=network, stop=lambda: next(rounds) > 5_000)

    assert report.verdict == "pass"


@pytest.mark.parametrize("most", [99, 2])
def test_no_move_of_a_monitor_is_computed_twice(most: int) -> None:
    """Such a move may run a whole specification. A second search takes it from the first one, with its verdict."""
    moves: Counter[Hashable] = Counter()

    def advance(terms: frozenset[int], term: int) -> MonitorMove:
        moves[terms, term] += 1
        return MonitorMove(terms | {term}, "too many terms" if len(terms | {term}) > most else None)

    monitor = Monitor("terms", frozenset(), lambda *step: step[3].state.term, advance)
    space = StateSpace(system=raft_core(), monitors=(monitor,))
    problem = SearchProblem(space, Properties(), Predicates(None, (), ()), Watchdog(Limits()), True, 1)
    (first, _), (second, _) = problem.make_tables(), problem.make_tables()
    asked = [(frozenset(terms), term) for terms in ((), (1,), (1, 2)) for term in (1, 2, 3)]

    answers = [
        {pair: _move(tables, *pair) for pair in order} for tables, order in ((first, asked), (second, asked[::-1]))
    ]

    assert answers[0] == answers[1]
    assert answers[1][frozenset({1, 2}), 3] == ({1, 2, 3}, most == 2)
    assert set(moves.values()) == {1}


def _move(tables: Tables, state: Hashable, observation: Hashable) -> tuple[Hashable, bool]:
    """Return the next state of the only monitor, and whether it reports a violation."""
    number = tables.monitor_move(tables.monitor_id(0, state), tables.observation_id(0, observation))
    return tables.monitor_states[BROKEN - number if number <= BROKEN else number][1], number <= BROKEN
