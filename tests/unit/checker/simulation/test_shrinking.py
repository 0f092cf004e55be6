"""Shrinking, audits and the exhaustive side search keep within their budgets."""

from random import Random
from types import SimpleNamespace

import pytest

from checker import EventKind, Limits, Step, Unbounded, check
from checker.errors import UsageError
from checker.model.faults.write_faults import DISK_MODES
from checker.model.system import Deliver, Local
from checker.runs.moves import DELIVER, LOCAL, Move
from checker.runs.replaying import repeat_move
from checker.runs.run import Found
from checker.runs.shrink import (
    AttemptResult,
    MoveShrinker,
    merged_clusters,
    renumbered,
    smaller_clusters,
    without_unanswered,
)
from checker.simulation import sampler
from checker.simulation.guide import Guide, Stuck
from checker.simulation.shrink import PendingFailure, Shrinker
from checker.simulation.variants import Mode, Variation
from scenarios.commands.check import read_command_line
from scenarios.commands.check.flags import SearchKind
from scenarios.commands.check.searching import _strategy
from tests.unit.checker.two_bugs import live


def events(*actors):
    return tuple(Move(LOCAL, actor, number, Local("add")) for number, actor in enumerate(actors, 1))


def numbers(moves):
    return [move.number for move in moves]


def shrinker_of(moves, fails):
    attempts = []

    def attempt(fewer):
        attempts.append(fewer)
        return AttemptResult(tuple(fewer), fails(set(numbers(fewer))))

    return MoveShrinker(moves, attempt, lambda: False, lambda _: ()), attempts


def test_the_tail_goes_by_bisection():
    shrinker, attempts = shrinker_of(events(*[0] * 1_000), {30}.issubset)

    shrinker.remove_tail()

    assert (len(shrinker.best), len(attempts)) == (30, 10)


def test_the_moves_that_cannot_influence_the_last_one_go_in_one_attempt():
    delivery = Move(DELIVER, 1, 6, Deliver("a", "m"), peer=0, cause=3)
    shrinker, attempts = shrinker_of((*events(0, 2, 0, 0, 1), delivery), bool)

    shrinker.remove_concurrent_moves()

    assert (numbers(shrinker.best), len(attempts)) == ([1, 3, 5, 6], 1)


def test_polishing_removes_two_moves_that_need_each_other():
    shrinker, _ = shrinker_of(events(0, 1, 2, 3, 4), lambda kept: kept == {1, 3, 5})

    shrinker.polish(patience=100)

    assert numbers(shrinker.best) == [1, 3, 5]


def test_a_smaller_cluster_keeps_the_busiest_servers_and_renames_them_in_events():
    moves = (*events(0, 2, 2, 1), Move(LOCAL, 1, 5, Local("transfer to s3")))

    kept = renumbered(moves, next(smaller_clusters(moves, 3, 2)), ("s1", "s2", "s3"))

    assert [(move.actor, move.kind) for move in kept] == [(1, "add"), (1, "add"), (0, "add"), (0, "transfer to s2")]


def test_another_server_can_take_the_part_of_the_failing_one():
    moves = events(0, 0, 1, 1, 2)

    merged = [renumbered(moves, places, ("s1", "s2", "s3")) for places in merged_clusters(moves, 3, 2)]

    assert [[move.actor for move in run] for run in merged] == [[0, 0, 1, 1, 0], [0, 0, 1, 1, 1]]


def test_requests_without_a_response_go_together():
    deliveries = [Move(DELIVER, 0, number, Deliver("a", "m"), 1, cause) for number, cause in ((4, 1), (5, 2), (6, 5))]

    kept = without_unanswered((*events(0, 1, 2), *deliveries, Move(LOCAL, 0, 7, Local("restart"))))

    assert numbers(kept) == [2, 5, 6, 7]


class Counters:
    local_kinds, sizes = (EventKind("add", "adds"),), (3, 4, 5)

    def __init__(self, count=3):
        self.actors = tuple("abcde"[:count])

    def initial(self, actor):
        return 0

    def step(self, actor, count, event):
        return Step(count + 1)

    def with_servers(self, count):
        return Counters(count)

    def with_fixed_size(self):
        return self


@pytest.fixture
def shrunk(monkeypatch):
    """Return a function that lets a search fail with the given moves, and returns its counterexample."""

    def search(moves, *properties, servers=None, stuck=None, check_moves=0, strategy=None, **arguments):
        def fail(self):
            variant, name, reason = self._variants[Variation(servers)], "recovers", "no"
            run = variant.new_run(Mode.LIVE, 0, Random(0), (), self._counts, self._coverage)
            try:
                assert all(repeat_move(run, move) for move in moves)
            except Found as found:
                name, reason = found.name, found.reason
            run = {"moves": moves, "stuck": stuck, "check_moves": check_moves}
            self._pending.append(PendingFailure(variant=variant, name=name, reason=reason, **run))
            self.end()

        monkeypatch.setattr(sampler.Sampler, "_advance", fail)
        report = check(Counters(), properties=properties, strategy=Unbounded(runs=1, **strategy or {}), **arguments)
        return (*report.violations, *report.departures)[0]

    return search


@pytest.mark.parametrize(("actors", "size"), [((3, 4), 3), ((0, 2, 3, 4), 4), ((0, 1, 2, 3, 4), 5)])
def test_a_counterexample_keeps_only_as_many_servers_as_it_needs(shrunk, actors, size):
    def few_count(states):
        return sum(map(bool, states.values())) < len(actors)

    found = shrunk(events(*actors), few_count, servers=5)

    assert (len(found.space.system.actors), len(found.schedule)) == (size, len(actors))


def one_is_low(states):
    return min(states["a"], states["b"]) < 8


LONG = events(*[2, 0, 1] * 8)


def test_a_larger_budget_finishes_what_a_small_one_cuts_short(shrunk):
    brief, whole = (shrunk(LONG, one_is_low, strategy={"shrink_time_s": time_s}) for time_s in (0.001, 10))

    assert not brief.is_cut_short
    assert [(found.is_over_budget, len(found.schedule)) for found in (brief, whole)] == [(True, 24), (False, 16)]


@pytest.mark.parametrize(("length", "time_s", "is_over_budget"), [(24, 1, True), (24, 30, False), (16, 1, False)])
def test_a_long_run_with_untried_pairs_is_over_budget(shrunk, length, time_s, is_over_budget):
    def is_low(states):
        return states["a"] < length

    found = shrunk(events(*[0] * length), is_low, strategy={"shrink_time_s": time_s})

    assert found.is_over_budget == is_over_budget


def test_a_spent_budget_does_not_turn_a_failure_at_the_given_size_into_a_warning(shrunk):
    assert shrunk(LONG, one_is_low, servers=5, strategy={"shrink_time_s": 0.001}).sampled_size is None


@pytest.mark.parametrize(("stop_at_first", "least", "most"), [(False, 5, 10), (True, 20, 30)])
def test_slow_attempts_get_the_time_of_the_search_only_if_they_end_it(shrunk, monkeypatch, stop_at_first, least, most):
    attempts, attempt = [], Shrinker._attempt
    monkeypatch.setattr(Shrinker, "_attempt", lambda *given: attempts.append(1) or attempt(*given))
    limits = Limits(time_s=20)

    found = shrunk(LONG, one_is_low, limits=limits, clock=lambda: len(attempts), stop_at_first=stop_at_first)

    assert found.is_cut_short
    assert least < len(attempts) <= most


def test_the_faults_that_were_only_turned_on_go_in_one_attempt(shrunk, monkeypatch):
    monkeypatch.setattr(Counters, "local_kinds", (*Counters.local_kinds, *DISK_MODES))
    monkeypatch.setattr(Counters, "step", lambda _, actor, count, event: Step(count + (event.kind == "add")))
    monkeypatch.setattr(Shrinker, "_is_over", lambda self: len(self._accepted) > 1)
    switches = [Move(LOCAL, 0, -number, Local(kind.name)) for number, kind in enumerate(DISK_MODES, 1)]

    found = shrunk((*switches, *events(0, 0)), lambda states: states["a"] < 2)

    assert [action.kind for action in found.schedule] == ["add", "add"]


def test_the_other_nodes_take_plain_outcomes_if_only_one_needs_its_choices(shrunk, monkeypatch):
    attempts, attempt = [], Shrinker._attempt
    monkeypatch.setattr(Shrinker, "_attempt", lambda *given: attempts.append(1) or attempt(*given))
    monkeypatch.setattr(Shrinker, "_is_over", lambda self: len(attempts) > 4)
    monkeypatch.setattr(Counters, "step", lambda _, a, count, e: (Step(count + 1), Step(count + 100, choice="jump")))
    moves = [move._replace(seed=1, choice="jump") for move in events(*[1, 0] * 25)]

    def is_low(states):
        return states["a"] < 2_500 or states["b"] < 25

    found = shrunk(moves, is_low)

    assert {(action.actor, action.choice) for action in found.schedule} == {("a", "jump"), ("b", "")}


@pytest.mark.parametrize("has_threads", [False, True])
def test_an_interrupt_still_shortens_a_run_that_is_slow_to_confirm(shrunk, monkeypatch, has_threads):
    abilities = SimpleNamespace(has_threads=has_threads, _tick_periods_ms=None)
    monkeypatch.setattr("checker.simulation.shrink.abilities_of", lambda _: abilities)
    announced = []
    strategy = {"on_finding": lambda *found: announced.append(found)}

    found = shrunk(events(*[2] * 200, *[0, 1] * 8), one_is_low, strategy=strategy, stop=lambda: bool(announced))

    assert (len(found.schedule) < 50) == has_threads


def test_a_hang_is_never_replayed_with_all_its_idle_rounds(shrunk, monkeypatch):
    lengths = []

    def problem(_guide, run, _ending, *, is_hasty):
        lengths.append(len(run.moves))
        return Stuck("all", "no", (len(run.moves),) * 2, is_endless=False) if run.states[0] >= 8 else None

    monkeypatch.setattr(Guide, "recovery_problem", problem)

    found = shrunk(events(*[0] * 64), stuck=Stuck("all", "no", (64, 64)))

    assert (len(found.schedule), max(lengths)) == (8, 32)


def test_a_hasty_recovery_check_that_errs_does_not_cost_the_earlier_attempts(shrunk, monkeypatch):
    def problem(_guide, run, _ending, *, is_hasty):
        return Stuck("all", "no", (len(run.moves),) * 2, is_endless=False) if is_hasty or run.states[0] >= 8 else None

    monkeypatch.setattr(Guide, "recovery_problem", problem)
    monkeypatch.setattr(Shrinker, "_is_over", lambda self: not self._is_hasty)

    assert len(shrunk(events(*[0] * 64), stuck=Stuck("all", "no", (64, 64))).schedule) == 8


@pytest.mark.parametrize(("check_moves", "length", "whole_checks"), [(100, 8, 1), (100_000, 64, 0)])
def test_a_recovery_check_beyond_the_budget_is_not_repeated(shrunk, monkeypatch, check_moves, length, whole_checks):
    hasty = []

    def problem(_guide, run, _ending, *, is_hasty):
        hasty.append(is_hasty)
        return Stuck("all", "no", (len(run.moves),) * 2, is_endless=False) if run.states[0] >= 8 else None

    monkeypatch.setattr(Guide, "recovery_problem", problem)

    found = shrunk(events(*[0] * 64), stuck=Stuck("all", "no", (64, 64)), check_moves=check_moves)

    assert (len(found.schedule), hasty.count(False), found.is_over_budget) == (length, whole_checks, not whole_checks)


@pytest.mark.parametrize("seconds", [0, -1, "10", True, float("nan")])
def test_the_budget_must_be_a_positive_number(seconds):
    with pytest.raises(UsageError, match="write a number of seconds above 0"):
        Unbounded(shrink_time_s=seconds)


def test_the_flag_sets_the_budget_and_is_part_of_the_repeating_command():
    options = read_command_line("raftframe check --shrink-time 60")

    assert _strategy(options, SearchKind.SAMPLED).shrink_time_s == 60
    assert options.command_line() == "raftframe check --shrink-time 60"


@pytest.mark.parametrize(("factor", "count"), [(1, 2), (10**6, 1)])
def test_only_the_first_audit_may_exceed_the_share(monkeypatch, factor, count):
    audits, audit = [], sampler.Sampler._audit
    monkeypatch.setattr(sampler.Sampler, "_audit", lambda *given: audits.append(1) or audit(*given))
    monkeypatch.setattr(sampler, "audit_factor", lambda _: factor)

    check(live, strategy=Unbounded(runs=10), stop_at_first=False)

    assert len(audits) == count
