"""The search of the full space that a default search begins with, and continues beside the reduced one."""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import Any, NoReturn
from unittest.mock import patch

import numpy as np
import pytest
from attrs import evolve

from benchmarks.random_spaces import AlikeActors, random_search
from checker.engine.layout import BROKEN
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog
from checker.explore import Full, Limits, Reduced, Report, check
from checker.model.properties import Monitor, MonitorMove
from checker.model.state_space import StateSpace
from checker.model.system import ActorId, Bounds, Deliver, Event, EventKind, Send, Step
from checker.proofs.network_abstraction import NetworkAbstraction
from checker.raft.mutants import MUTANTS, Mutant
from checker.raft.properties import RAFT_PROPERTIES
from checker.raft.spaces import Space
from checker.raft.system import RaftSystem
from checker.reductions import search
from checker.reductions.choice import REDUCTIONS
from checker.search import rivals
from checker.search.problem import Predicates, SearchProblem
from checker.search.redundancy import copies_of_a_row
from checker.traces.replay import Properties
from examples.quorum_register import quorum_register
from examples.raft_core import RaftCore, Server, election_safety, raft_core
from examples.register_clients import one_value
from examples.transaction_commit import transaction_commit
from examples.two_phase_commit import atomic, two_phase_commit
from raftframe import Options

BUG = next(mutant for mutant in MUTANTS if mutant.name == "switches_directly")


def explored(mutant: Mutant, system: RaftSystem, **options: Any) -> Report:
    """The report of the search for the bug of *mutant*."""
    properties = mutant.properties_of(system)
    initial = mutant.start(system)
    return check(system, properties=properties, bounds=mutant.bound, network=mutant.network, initial=initial, **options)


def told(report: Report) -> Report:
    """*report* without what is not the same on every run, or says how it was found."""
    return evolve(report, seconds=0.0, compile_seconds=0.0, not_reduced={}, violations=())


def test_what_breaks_in_a_space_of_few_states_a_step_is_found_in_the_full_one() -> None:
    """The report is that of the search without reductions, and says why nothing was left out."""
    default, full = (explored(BUG, BUG.system(), **options) for options in ({}, {"strategy": Full()}))

    assert told(default) == told(full)
    assert [failure.schedule for failure in default.violations] == [failure.schedule for failure in full.violations]
    assert set(default.not_reduced) == set(REDUCTIONS)
    assert "found without" in default.not_reduced["dead"]


def test_no_step_is_run_for_both(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both searches together run the code twice at most on each state and event, as one does. Then the run is replayed,
    and compared with standard Raft.
    """
    asked: Counter[Hashable] = Counter()
    step = RaftSystem.step

    def counted(system: RaftSystem, actor: ActorId, state: Any, event: Event) -> Step | None:
        asked[actor, state, event] += 1
        return step(system, actor, state, event)

    monkeypatch.setattr(RaftSystem, "step", counted)

    report = explored(BUG, BUG.system())

    assert report.reduced_by == ()
    replayed = [key for key, times in asked.items() if times > 2]
    assert len(replayed) <= len(report.violations[0].schedule)
    assert max(asked.values()) <= 4


def test_a_probe_that_finds_nothing_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """A reduced search that is interrupted by a probe comes to the same in the end as one that is not."""
    answers: list[Report | None] = []
    advance = rivals.FullSpaceSearch.advance

    def noted(full: rivals.FullSpaceSearch, work: int) -> Report | None:
        answers.append(advance(full, work))
        return answers[-1]

    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1)  # else the full search decides this small space
    monkeypatch.setattr(rivals, "PROOF_SHARE", 0)
    monkeypatch.setattr(rivals.FullSpaceSearch, "advance", noted)
    reports = []
    for small in (100, 1_000_000):
        monkeypatch.setattr(search, "SMALL", small)
        bounds = Bounds({"timeouts": 2, "commands": 1})
        reports.append(check(raft_core(), properties=[election_safety], bounds=bounds))

    assert len(answers) > 2 and not any(answers)
    assert told(reports[0]) == told(reports[1])
    assert (reports[0].verdict, reports[0].states) == ("pass", 977)


def test_a_probe_that_covers_the_space_is_the_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    """A system whose steps take long is searched in full, since reductions run more steps of it."""
    monkeypatch.setattr(search, "SMALL", 10)
    monkeypatch.setattr(type(system := raft_core()), "states_per_step", 1_000, raising=False)
    bounds = Bounds({"timeouts": 1, "commands": 1})

    default, full = (
        check(system, properties=[election_safety], bounds=bounds, strategy=one) for one in (Reduced(), Full())
    )

    assert default.verdict == "pass"
    assert told(default) == told(full)
    assert "searched whole" in default.not_reduced["dead"]


@pytest.mark.parametrize("options", [{"stop_at_first": False}, {"strategy": Reduced(("dead", "covered"))}])
def test_no_probe_runs_where_it_answers_nothing(monkeypatch: pytest.MonkeyPatch, options: dict[str, Any]) -> None:
    """A search for all violations, or with certain reductions, stays in the reduced space."""
    monkeypatch.setattr(search, "SMALL", 1)

    report = check(raft_core(), properties=[election_safety], bounds=Bounds({"timeouts": 1}), **options)

    assert "dead" in report.reduced_by


def test_a_limit_cuts_the_probe_and_the_search(monkeypatch: pytest.MonkeyPatch) -> None:
    """More states than are allowed are found by neither."""
    monkeypatch.setattr(search, "SMALL", 10)

    report = explored(BUG, BUG.system(), limits=Limits(states=500))

    assert (report.verdict, report.states, report.limits_hit) == ("unknown", 500, ("max_states",))


def test_a_space_that_the_first_look_covers_is_not_searched_again() -> None:
    """To reduce a space of a few hundred distinct steps would take longer. The time is that of the look."""
    report = check(raft_core(), properties=[election_safety], bounds=Bounds({"timeouts": 2}))

    assert (report.verdict, report.states, report.reduced_by) == ("pass", 33_052, ())
    assert report.seconds > 0.001


def cut(strategy: Full | Reduced, limits: Limits, **options: Any) -> Report:
    """Return the report of a search of a large space, in which a leader commits an entry after seven events."""

    def nobody_commits(servers: Mapping[int, Server]) -> bool:
        return not any(server.commit_index for server in servers.values())

    bounds = Bounds({"timeouts": 2, "commands": 2})
    return check(raft_core(), properties=[nobody_commits], bounds=bounds, limits=limits, strategy=strategy, **options)


@pytest.mark.parametrize("states", [50, 500, 5_000])
@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_a_limit_on_states_costs_no_knowledge(network: str, states: int) -> None:
    """A cut default search has searched every run that a cut full search has, and finds a violation if that does."""
    limits = Limits(states=states)

    default, full = (cut(strategy, limits, network=network) for strategy in (Reduced(), Full()))

    assert default.verdict == "fail" or default.verdict == full.verdict == "unknown"
    assert default.verdict == "fail" or default.searched_events >= full.searched_events > 0


@pytest.mark.parametrize("steps", [400, 3_000, pytest.param(12_000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_a_limit_on_time_costs_no_knowledge(monkeypatch: pytest.MonkeyPatch, network: str, steps: int) -> None:
    """A default search reaches at least what a full search reaches in the same time."""
    step, ran = RaftCore.step, [0]  # the time is the number of steps that ran

    def counted(*given: Any) -> Step | None:
        ran[0] += 1
        return step(*given)

    def searched_in(most: int, strategy: Full | Reduced) -> int | None:
        ran[0] = 0
        bounds = Bounds({"timeouts": 4, "commands": 3})
        report = check(raft_core(), bounds=bounds, network=network, strategy=strategy, stop=lambda: ran[0] >= most)
        assert report.verdict == "unknown"
        return report.searched_events

    monkeypatch.setattr(RaftCore, "step", counted)

    default, full = searched_in(steps, Reduced()), searched_in(steps, Full())

    assert default >= full > 0


@pytest.mark.parametrize("mebibytes", [4, 8, 20])
@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_a_limit_on_memory_costs_no_knowledge(network: str, mebibytes: int) -> None:
    """The full search has all the memory while it is alone. Later, the others need less for the same depth."""
    bounds, limits = Bounds({"timeouts": 4, "commands": 2}), Limits(memory_bytes=mebibytes << 20)

    default, full = (
        check(raft_core(), bounds=bounds, network=network, limits=limits, strategy=one) for one in (Reduced(), Full())
    )

    assert default.limits_hit == full.limits_hit == ("max_memory_bytes",)
    assert default.searched_events >= full.searched_events


def test_a_cut_report_names_the_method_that_got_furthest() -> None:
    """The counts are those of the reduced search, which is less deep than the proof."""
    report = check(raft_core(), bounds=Bounds({"timeouts": 4, "commands": 3}), limits=Limits(states=3_000))

    assert report.summary().endswith(f"up to {report.searched_events} events was searched by network abstraction")


@pytest.mark.parametrize(
    "asked",
    [
        {"system": transaction_commit(8), "network": "ever-sent"},
        {"system": raft_core(), "bounds": Bounds({"timeouts": 2, "commands": 2}), "network": "fifo"},
        {"system": raft_core(), "bounds": Bounds({"timeouts": 2, "commands": 1}), "limits": Limits(depth=4)},
        {"system": transaction_commit(11), "network": "ever-sent", "limits": Limits(states=5_000)},
    ],
    ids=["few states are alike", "queues", "new local states at the limit on depth", "the limit on states"],
)
def test_no_other_search_begins_without_a_promise(monkeypatch: pytest.MonkeyPatch, asked: dict[str, Any]) -> None:
    """The default search is the full search."""
    monkeypatch.delattr(search.ReducedSearch, "run")

    assert told(check(**asked)) == told(check(**asked, strategy=Full()))


@pytest.mark.parametrize(
    "asked",
    [
        {"system": transaction_commit(7), "network": "ever-sent", "limits": Limits(states=35_000)},
        {"system": raft_core(), "bounds": Bounds({"timeouts": 2}), "limits": Limits(states=500)},
    ],
    ids=["near the end", "many states are alike"],
)
def test_the_others_go_on_if_they_may_end_within_the_limit_on_states(asked: dict[str, Any]) -> None:
    assert (check(**asked).verdict, check(**asked, strategy=Full()).verdict) == ("pass", "unknown")


@pytest.mark.parametrize(
    "budgets", [{"timeouts": 1, "commands": 1}, {"timeouts": 2}], ids=["saturated", "near its end"]
)
def test_a_full_search_with_little_left_stays_alone(monkeypatch: pytest.MonkeyPatch, budgets: dict[str, int]) -> None:
    """These spaces are redundant, but a proof would take longer than their last levels."""
    monkeypatch.delattr(search.ReducedSearch, "run")
    bounds = {**budgets, "crashes": 1, "restarts": 1}

    report = check(Space(bounds=bounds).cluster(), properties=RAFT_PROPERTIES, bounds=Bounds(bounds))

    assert (report.verdict, report.decided_by) == ("pass", None)


def work_of(explore: Callable[[], Report]) -> tuple[Report, float, float]:
    """Return the report of a default search, the work of its full search, and that of the two others."""
    done, close = [], rivals.Rivals.close

    def noted(both: rivals.Rivals) -> None:
        full = max(both._full.work, both._full.work_by_depth[-1])
        done.extend([full, both._reduced_work + (0 if both._attempt is None else both._attempt.work)])
        close(both)

    with patch.object(rivals.Rivals, "close", noted):
        return explore(), *done


@pytest.mark.parametrize(
    ("seed", "ticks"),
    [(9, 6), (83, 5), (63, 8), (136, 6), (89, 5)],
    ids=["near the end", "small", "no faster", "a little faster", "faster, but without end"],
)
def test_a_proof_that_does_not_end_costs_little(seed: int, ticks: int) -> None:
    """Each message raises a counter, so the abstractions of these systems are larger than their full spaces."""
    report, full, others = work_of(random_search(seed, ticks))

    assert (report.verdict, report.decided_by) == ("pass", None)
    assert others < full / 20


@pytest.mark.parametrize(("seed", "ticks"), [(306, 5), (254, 1), (114, 6), (278, 4)])
def test_symmetry_that_does_not_help_costs_little(seed: int, ticks: int) -> None:
    """These searches have run most of their steps when the others begin, so symmetry saves few."""
    report, full, others = work_of(random_search(seed, ticks))

    assert (report.verdict, report.decided_by, report.reduced_by) == ("pass", None, ())
    assert others < full / 20


@pytest.mark.parametrize(
    ("seed", "ticks"), [(2054, 6), (1050, 2), (50, 4)], ids=["few permutations", "less than a turn", "saturated"]
)
def test_a_high_estimate_from_the_first_levels_costs_little(seed: int, ticks: int) -> None:
    """The first levels of these symmetric systems grow as fast as those of a far larger space."""
    report, full, others = work_of(random_search(seed, ticks))

    assert report.verdict == "pass"
    assert others < full / 20


def test_a_proof_whose_sweeps_grow_stops_early() -> None:
    """The estimate of this full search is nearly three times too high. A whole allowance is a twentieth of its work."""
    report, full, others = work_of(random_search(2033, 7))

    assert (report.verdict, report.decided_by) == ("pass", None)
    assert others < full / 30


def test_a_proof_whose_sweeps_shrink_has_the_whole_allowance() -> None:
    """This proof needs more than nine tenths of it."""
    bounds = Bounds({"transactions": 1, "timeouts": 3, "refusals": 2, "crashes": 2})

    report = check(two_phase_commit(6), properties=[atomic], bounds=bounds)

    assert report.decided_by == "network abstraction"


def test_renaming_counts_as_work_of_a_proof() -> None:
    """This proof renames more local states than it runs steps."""
    sizes, run = [], NetworkAbstraction.advance

    def noted(proof: NetworkAbstraction, work: int) -> None:
        run(proof, work)
        sizes.append(proof.tables.distinct_steps + len(proof.tables.states))

    with patch.object(NetworkAbstraction, "advance", noted):
        _report, full, _others = work_of(random_search(2054, 6))

    assert max(sizes) * search.WORK_OF_A_STEP < full / 40


def test_many_permutations_need_a_larger_allowance(monkeypatch: pytest.MonkeyPatch) -> None:
    """Preparing the 24 permutations of these servers would take most of the allowance."""
    monkeypatch.delattr(search.ReducedSearch, "run")
    bounds = {"timeouts": 2}

    report = check(Space(servers=4, bounds=bounds).cluster(), properties=RAFT_PROPERTIES, bounds=Bounds(bounds))

    assert (report.verdict, report.decided_by) == ("pass", None)


def test_the_smallest_proof_of_the_real_raft_ends_in_its_first_turn() -> None:
    """A second turn would come after turns of both other searches, and double the time."""
    bounds, turns, run = {"timeouts": 2, "commands": 1}, [], rivals.Rivals.run
    system = Space(options=Options(), bounds=bounds).cluster()

    with patch.object(rivals.Rivals, "run", lambda *given: turns.append(run(*given)) or turns[-1]):
        report = check(system, properties=RAFT_PROPERTIES, bounds=Bounds(bounds))

    assert (report.decided_by, turns) == ("network abstraction", [True])


def test_a_proof_ends_its_turn_within_a_sweep(monkeypatch: pytest.MonkeyPatch) -> None:
    """A whole round of this proof would take its turn to 1,531 steps of work, where 1,000 are allowed."""
    monkeypatch.setattr(rivals, "GROWTH_FACTOR", 1)  # else it does not get this turn
    beyond, advance = [], NetworkAbstraction.advance

    def noted(proof: NetworkAbstraction, work: int) -> None:
        advance(proof, work)
        beyond.append(proof.work - work)

    with patch.object(NetworkAbstraction, "advance", noted):
        random_search(2033, 7)()

    assert max(beyond) < rivals.FIRST_WORK


@pytest.mark.slow
def test_a_proof_that_lags_behind_the_reduced_search_loses_its_share(monkeypatch: pytest.MonkeyPatch) -> None:
    """The reduced space of these five actors has 52,369 states. Their abstraction has millions."""
    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1 / 3)
    system = AlikeActors(504, actors=(0, 1, 2, 3, 4), states=1_000, messages=4, ignored=0.0, rising=False)
    sizes, run = [], NetworkAbstraction.advance

    with patch.object(
        NetworkAbstraction, "advance", lambda proof, work: (run(proof, work), sizes.append(proof.states))
    ):
        report = check(system, bounds=Bounds({"ticks": 2}))

    assert report.verdict == "pass" and report.reduced_by
    assert max(sizes) < 250_000


def test_calls_of_properties_count_as_work(monkeypatch: pytest.MonkeyPatch) -> None:
    """This invariant reads whole local states, so a proof calls it for 120 images of each abstract state."""
    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1 / 3)  # else no proof begins in this small space
    explore, calls = random_search(610, 3), itertools.count()

    report = explore(properties=[lambda _states: next(calls) >= 0])

    assert report.verdict == "pass"
    assert next(calls) < 300_000  # two million if they are free


def test_a_proof_that_ends_within_its_allowance_decides() -> None:
    assert random_search(25, 7)().decided_by == "network abstraction"


def test_a_limit_on_time_bounds_the_allowance() -> None:
    """The full search cannot do all its expected work in this time, so the others get a part of what it can do."""
    system, allowed = quorum_register(servers=4), []

    def noted(both: rivals.Rivals, _work: int, _depth: int) -> NoReturn:
        allowed.append(both._allowance())
        raise InterruptedError

    with patch.object(rivals.Rivals, "run", noted), patch.object(rivals, "WORK_PER_SECOND", 1):
        for limits in (Limits(), Limits(time_s=1_000)):
            with pytest.raises(InterruptedError):
                check(system, properties=[one_value], initial=system.start([one_value]), limits=limits)

    assert allowed[1] < allowed[0] / 2


def test_the_trial_ends_if_both_others_are_slower(monkeypatch: pytest.MonkeyPatch) -> None:
    """The allowance is then a part of the work that the full search has done, not of its expected work."""
    system, parts, run = quorum_register(servers=4), [], rivals.Rivals.run

    def noted(both: rivals.Rivals, work: int, depth: int) -> bool:
        parts.append(both._allowance() / both._full.work)
        return run(both, work, depth)

    monkeypatch.setattr(rivals, "TRIAL_WORK", rivals.FIRST_WORK)
    monkeypatch.setattr(rivals.Rivals, "run", noted)

    check(system, initial=system.start([one_value]), properties=[one_value], stop=lambda: len(parts) > 2)

    assert parts[0] > 2 * rivals.SMALL_ALLOWANCE
    assert parts[-1] == pytest.approx(rivals.SMALL_ALLOWANCE)


def test_a_search_that_is_clearly_faster_takes_the_lead(monkeypatch: pytest.MonkeyPatch) -> None:
    """The full search of five servers leads by a wrong prediction, for no more than its first turns."""
    monkeypatch.setattr(rivals, "LEAST_REDUNDANCY_OF_QUEUES", math.inf)
    monkeypatch.setattr(rivals, "LONGEST_ALONE", 4 * rivals.FIRST_WORK)

    report, full, _others = work_of(partial(check, raft_core(5), bounds=Bounds({"timeouts": 2}), network="fifo"))

    assert report.verdict == "pass" and "symmetry" in report.reduced_by
    assert full < 2 * rivals.FIRST_WORK / rivals.SMALL_ALLOWANCE


def test_a_slow_proof_loses_its_share(monkeypatch: pytest.MonkeyPatch) -> None:
    """The abstraction of this register raises one false alarm after another. Given time, the reduced search decides."""
    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1)
    system, given, run = quorum_register(servers=3), [], rivals.ProofAttempt.run

    def noted(attempt: rivals.ProofAttempt, work: int) -> Report | None:
        given.append(work)
        return run(attempt, work)

    with patch.object(rivals.ProofAttempt, "run", noted):
        report = check(system, properties=[one_value], initial=system.start([one_value]))

    assert report.verdict == "pass" and report.reduced_by
    assert max(given) < search.WORK_OF_A_STATE * report.states


def test_a_slow_proof_does_not_use_up_its_first_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    """The abstraction of this register runs many steps that no run reaches, and falls behind the full search."""
    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1)
    system, given, run = quorum_register(servers=3), [], rivals.Rivals.run

    def first_turn(both: rivals.Rivals, work: int, depth: int) -> bool:
        answer = run(both, work, depth)
        given.append(max(tables.distinct_steps for tables in both.problem.tables))
        return answer

    with patch.object(rivals.Rivals, "run", first_turn):
        check(system, initial=system.start([one_value]), properties=[one_value], stop=lambda: bool(given))

    assert given[0] < 2_500  # a whole turn runs more than 3,000 steps


@pytest.mark.slow
def test_images_count_as_work_of_the_reduced_search(monkeypatch: pytest.MonkeyPatch) -> None:
    """A step of five servers has 120 images. If they were free, the reduced search would reach 9,000 states."""
    sizes, close, bounds = [], search.ReducedSearch.close, {"timeouts": 2}
    monkeypatch.setattr(search.ReducedSearch, "close", lambda one: (sizes.append(one.states), close(one)))
    system = Space(servers=5, options=Options(), bounds=bounds).cluster()

    report = check(system, properties=RAFT_PROPERTIES, bounds=Bounds(bounds))

    assert report.decided_by == "network abstraction"
    assert max(sizes) < 4_000


class Counters:
    """Eight actors count to four and send nothing, so no reduction saves a state."""

    actors, local_kinds = tuple(range(8)), (EventKind("count"),)

    def initial(self, actor: ActorId) -> int:
        """Return 0."""
        return 0

    def step(self, actor: ActorId, state: Any, event: Event) -> Step | None:
        """Count on."""
        return Step(state + 1) if state < 4 else None


def test_the_full_search_takes_the_lead_back(monkeypatch: pytest.MonkeyPatch) -> None:
    """The others begin by a wrong prediction. The full search decides, although it has the small share at first."""
    monkeypatch.setattr(rivals, "LEAST_REDUNDANCY_OF_QUEUES", 0)
    monkeypatch.setattr(rivals, "SATURATED_WORK", 0)
    monkeypatch.setattr(rivals, "SMALL_ALLOWANCE", 1 / 3)
    lead, reports = rivals.FullSpaceSearch.lead, []

    def noted(full: rivals.FullSpaceSearch, goes_on: Callable[[], bool]) -> Report | None:
        reports.append(lead(full, goes_on))
        return reports[-1]

    monkeypatch.setattr(rivals.FullSpaceSearch, "lead", noted)

    check(Counters(), network="fifo")

    assert reports[-1].verdict == "pass"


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

    report = check(Heartbeats(actors), network=network, stop=lambda: next(rounds) > 500)

    assert report.verdict == "pass"


@pytest.mark.parametrize(("distinct", "copies"), [(1, 1), (100, 7), (200_000, 1), (20_000, 10)])
def test_the_estimate_of_copies_is_close(distinct: int, copies: int) -> None:
    """Small levels are counted, large ones are sampled."""
    numbers = np.tile(np.arange(distinct, dtype=np.int32), copies)

    estimate = copies_of_a_row(np.column_stack([numbers % 50, numbers // 50 % 50, numbers // 2500]))

    assert estimate == pytest.approx(copies, rel=0.1)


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
