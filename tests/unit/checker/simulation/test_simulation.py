"""The search without bounds, on small systems and on the built-in Raft. `runs` makes it independent of any clock."""

import re
from contextlib import nullcontext
from pathlib import Path

import pytest
from attrs import evolve

from checker import (
    Bounds,
    Eventually,
    Limits,
    Unbounded,
    UsageError,
    check,
    find_mutant,
    open_cluster,
    promised_properties,
    replay,
)
from checker.errors import CheckerError
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.builtin import adapt
from checker.simulation.guide import Inconclusive
from checker.simulation.recovery import FaultEnding
from checker.simulation.rounds import Rounds
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp
from raftframe.states import CandidateState, FollowerState
from tests.clocks import ticking_clock
from tests.differential.sampling import new_run, open_variant
from tests.unit.checker.ledgers import Ledger, no_more_than_paid
from tests.unit.checker.verdicts import passes_so_far


def less_than_twelve(states):
    return states["b"] < 12


ONCE = Bounds({"duplicates": 0})


@pytest.fixture(autouse=True)
def one_process(monkeypatch):
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def search_raft(options, *, mixin=None, servers=3, runs=400, lost_disks=False, **settings):
    states = StandardStateMap(RecordingApp(), options, mixin=mixin)
    system = open_cluster(states, servers=servers, operations={"x": "x", "read": "read"}, lost_disks=lost_disks)
    return check(system, properties=promised_properties(system), strategy=Unbounded(runs=runs, **settings))


def test_a_duplicate_is_found_and_minimised():
    report = check(Ledger(), properties=[no_more_than_paid], strategy=Unbounded(runs=100))

    names = [type(action).__name__ for action in report.violations[0].schedule]
    assert (report.verdict, names) == ("fail", ["LocalEvent", "Duplication", "Delivery", "Delivery"])


def test_an_invariant_fails_whatever_its_reason_says():
    def never_three(states):
        return "it holds" if states["b"] == 3 else None

    assert check(Ledger(), properties=[never_three], strategy=Unbounded(runs=100)).verdict == "fail"


def test_a_bound_of_0_rules_an_event_out():
    report = check(Ledger(), properties=[no_more_than_paid], bounds=ONCE, strategy=Unbounded(runs=100))

    assert (report.verdict, report.complete, report.sampling.runs) == ("pass", False, 100)


def test_a_deep_violation_needs_no_bound():
    report = check(Ledger(), properties=[less_than_twelve], bounds=ONCE, strategy=Unbounded(runs=300))

    assert len(report.violations[0].schedule) == 24


def test_a_pass_names_what_was_searched_and_what_never_occurred():
    report = check(
        Ledger(),
        properties=[no_more_than_paid],
        bounds=Bounds({"duplicates": 0, "payments": 2, "refunds": 1}),
        strategy=Unbounded(),
        clock=ticking_clock(0.001),
    )

    assert report.complete
    assert report.sampling.complete_within == {"payments": 2, "refunds": 1}
    assert "exhaustive: every run within payments=2 refunds=1" in report.notes()
    assert "events that never occurred: refund" in "\n".join(report.notes())


@pytest.mark.parametrize(
    ("budgets", "slices_s"),
    [({"duplicates": 0, "payments": 2}, []), ({"duplicates": 0, "payments": 2, "refunds": 1}, [1, 2, 4, 8])],
)
def test_an_exhaustive_search_runs_only_if_it_can_cover_every_run(budgets, slices_s, monkeypatch):
    taken, search = [], Rounds.take_next

    def run_out(rounds, _is_over):
        taken.append(rounds.slice_s)
        rounds.spent_s += rounds.slice_s
        return search(rounds, lambda: True)

    monkeypatch.setattr(Rounds, "take_next", run_out)

    report = check(Ledger(), bounds=Bounds(budgets), strategy=Unbounded(), clock=ticking_clock(0.01))

    assert taken == slices_s
    assert (report.complete, report.sampling.complete_within) == (False, None)


def test_an_interrupted_search_does_not_pass():
    asked = iter(range(10**9))

    report = check(
        Ledger(), bounds=ONCE, strategy=Unbounded(), stop=lambda: next(asked) > 50, clock=ticking_clock(0.001)
    )

    assert (report.verdict, report.limits_hit) == ("unknown", ("interrupted",))


def test_the_time_ends_a_search_with_a_pass_and_the_same_clock_repeats_it(monkeypatch):
    monkeypatch.setattr("checker.simulation.guide.Guide.least_runs", 3)
    monkeypatch.setattr("checker.simulation.ledger.TimeShare.EXHAUSTIVE", 0)

    report, again = (
        check(Ledger(), properties=[no_more_than_paid], bounds=ONCE, strategy=Unbounded(), clock=ticking_clock(0.01))
        for _ in range(2)
    )

    assert (report.verdict, report.complete, report.limits_hit) == ("pass", False, ("max_time_s",))
    assert (report.sampling, report.seconds) == (again.sampling, again.seconds)


def test_a_clock_is_a_function():
    with pytest.raises(UsageError, match="clock is 5; write a function"):
        check(Ledger(), bounds=ONCE, clock=5)


def test_no_module_of_the_search_reads_another_clock():
    files = (Path(__file__).parents[4] / "checker" / "search").rglob("*.py")
    reading = re.compile(r"perf_counter|process_time|time\.monotonic|time\.time\b|warm_clock")

    assert [file.name for file in files if reading.search(file.read_text("utf-8"))] == []


def test_a_search_that_has_finished_no_run_does_not_pass():
    report = check(
        Ledger(), bounds=ONCE, strategy=Unbounded(runs=5), limits=Limits(time_s=0.15), clock=ticking_clock(0.01)
    )

    assert (report.verdict, report.sampling.runs) == ("unknown", 0)


def test_a_goal_is_reached_or_the_verdict_is_unknown():
    def three(states):
        return states["b"] == 3

    def negative(states):
        return states["b"] < 0

    reached, missed = (check(Ledger(), goal=one, bounds=ONCE, strategy=Unbounded(runs=50)) for one in (three, negative))

    assert (reached.verdict, len(reached.reached.schedule), missed.verdict) == ("pass", 6, "unknown")


def test_no_run_continues_from_a_pruned_state():
    def many(states):
        return states["b"] >= 5

    report = check(Ledger(), properties=[less_than_twelve], prune=[many], strategy=Unbounded(runs=100))

    assert report.verdict == "pass"


def test_each_violated_property_gets_a_run_if_the_search_keeps_going():
    properties = [no_more_than_paid, less_than_twelve]

    report = check(Ledger(), properties=properties, strategy=Unbounded(runs=200), stop_at_first=False)

    assert [one.property for one in report.violations] == ["no_more_than_paid", "less_than_twelve"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"properties": [Eventually(less_than_twelve)]}, "a temporal property needs an exhaustive search"),
        ({"limits": Limits(depth=3)}, "ends by its time"),
        ({"bounds": Bounds({"payment": 1})}, "did you mean"),
    ],
)
def test_arguments_that_do_not_fit_are_refused(arguments, message):
    with pytest.raises(UsageError, match=message):
        check(Ledger(), strategy=Unbounded(), **arguments)


def test_workers_take_the_next_seeds():
    def moves(**settings):
        return check(Ledger(), bounds=ONCE, strategy=Unbounded(runs=20, **settings)).sampling.events

    assert moves(seed=3, workers=2) == moves(seed=3) + moves(seed=4)


class Elsewhere(Ledger):
    def __reduce__(self):
        return int, ("only here",)


def test_a_lost_worker_is_an_error_and_no_pass():
    with pytest.raises(CheckerError, match="the worker with the seed 1 is lost"):
        check(Elsewhere(), strategy=Unbounded(runs=5, workers=2))


def test_a_seed_repeats_its_counterexample():
    mutant = find_mutant("ignores_candidate_log")

    first, again = (search_raft(mutant.options, mixin=mutant.rules, seed=5).violations[0] for _ in range(2))

    assert first.schedule == again.schedule


@pytest.mark.parametrize(
    "name",
    ["reads_without_a_quorum", "knows_no_answers", "campaigns_as_a_learner"],
)
def test_an_option_brings_the_events_that_its_bugs_need(name):
    mutant = find_mutant(name)

    found = search_raft(mutant.options, mixin=mutant.rules, runs=1000).violations[0]

    correct = open_cluster(StandardStateMap(RecordingApp(), mutant.options), operations={"x": "x", "read": "read"})
    assert replay(correct, found.schedule, properties=promised_properties(correct), tolerant=True).violation is None


@pytest.mark.parametrize(
    "name", ["stands_before_it_is_stored", "votes_right_after_a_restart", "forgets_its_leader_on_a_late_response"]
)
def test_faults_in_the_middle_of_an_election_are_tried(name):
    mutant = find_mutant(name)

    report = search_raft(mutant.options, mixin=mutant.rules, runs=6000)

    assert [one.property for one in report.violations] == [mutant.breaks]


class NeverStandsAgain(CandidateState):
    def on_election_timeout(self, step):
        return step


class NeverStands(FollowerState):
    def on_election_timeout(self, step):
        return super().on_election_timeout(step) if step.term == 0 else step


@pytest.mark.parametrize("options", [Options(), Options(membership=True)], ids=["plain", "membership"])
def test_a_cluster_that_elects_nobody_does_not_recover(options):
    found = search_raft(options, mixin=NeverStandsAgain).violations[0]

    assert found.property == "recovers"
    assert found.reason.endswith("no leader is elected")


def test_recovery_can_be_left_out():
    assert passes_so_far(search_raft(Options(), mixin=NeverStands, runs=20, recovery=False))
    assert search_raft(Options(), mixin=NeverStands, runs=20).verdict == "fail"


def test_an_adapted_raft_gets_reigns_and_recovery():
    mutant = find_mutant("ignores_candidate_log")
    wrong, right = adapt(mutant.options, mixin=mutant.rules), adapt(mutant.options)

    failed, passed = (check(one, properties=one.properties, strategy=Unbounded(runs=40)) for one in (wrong, right))

    assert (failed.verdict, passes_so_far(passed)) == ("fail", True)
    assert passed.sampling.recoveries > 0


def test_an_adapted_raft_does_its_background_work_when_the_faults_have_ended():
    raft = adapt(Options(async_storage=True))

    report = check(raft, properties=raft.properties, strategy=Unbounded(runs=3))

    assert passes_so_far(report), report
    assert report.sampling.recoveries > 0


@pytest.mark.parametrize("events", [{}, {"expire": None}], ids=["with expire", "without"])
def test_an_adapted_leader_is_not_blamed_for_a_transfer_whose_order_is_lost(events):
    builtin = adapt(Options(transfer=True), mixin=find_mutant("never_hands_over").rules)
    server, message, reply = builtin.arguments.stated.server, builtin.arguments.stated.message, builtin.arguments.reply
    raft = RaftAdapter(
        builtin.system,
        server=server,
        message=message,
        reply=reply,
        features=["transfer"],
        events=events,
        without=["strict_recovery"],
    )
    variant = open_variant(raft)
    run = new_run(variant, 0)
    run.fire(0, "timeout")
    while run.flight:
        run.deliver(next(iter(run.flight)))
    assert run.fire(0, "transfer to s2")

    with pytest.raises(Inconclusive) if events else nullcontext():
        assert variant.guide.recovery_problem(run, FaultEnding(loses_messages=True, gone=None, seed=0)) is None


LEASES = Options(check_quorum=True, linearizable_reads=True, lease_reads=True, prevote=True, transfer=True)
EVERYTHING = evolve(LEASES, sessions=True, membership=True, snapshots=True, async_storage=True, pipelining=True)


@pytest.mark.parametrize("runs", [8, 600], ids=["briefly", "at length"])
@pytest.mark.parametrize(
    ("options", "lost_disks"), [(Options(), True), (LEASES, False), (EVERYTHING, False)], ids=["disks", "leases", "all"]
)
def test_the_standard_rules_pass(options, lost_disks, runs):
    report = search_raft(options, lost_disks=lost_disks, runs=runs)

    assert passes_so_far(report) if runs < 100 else report.verdict == "pass", report
