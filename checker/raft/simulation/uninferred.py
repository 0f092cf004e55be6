"""Searches a command line whose inference has failed, with nothing but its fields and its clock.

No message is read, and no event looks for the timer of an election or a heartbeat. So the smoke test, the runs and the
recovery check only let time pass. A wrong field or command would still blame a correct Raft, so the smoke test refuses
those. The search reports anything else as the behaviour of the Raft.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import cached_property, partial
from random import Random
from typing import Any, Final, cast

from attrs import evolve

from checker.model.caveats import Caveat, CaveatKind, join_caveats
from checker.model.forward import FORWARD
from checker.model.live import LiveNodes
from checker.model.properties import Property, StepRule
from checker.model.state_space import StateSpace
from checker.model.system import ActorId, EventKind, Local
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.timed_event import TimedEvent
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.facts import Facts
from checker.raft.adapter.inference.guesses import shows_leader
from checker.raft.adapter.inference.watching import UnknownServers
from checker.raft.adapter.probes import Probes
from checker.raft.adapter.programs import Conventions
from checker.raft.adapter.rules import RULES
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.tick_lengths import election_ticks
from checker.raft.adapter.timers import MOST_TICKS
from checker.raft.adapter.trial import RaftRaised, Trial, TrialResult
from checker.raft.adapter.variants import RaftVariant
from checker.raft.features import ELAPSE
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.leader_terms import freshness
from checker.raft.simulation.recovery import COMMAND, LEADERLESS, LOGS
from checker.raft.simulation.timed import TimedRaftStrategy
from checker.raft.simulation.witnesses import Witnesses
from checker.raft.view import CANDIDATE, FOLLOWER, LEADER
from checker.runs.run import Found, Run
from checker.simulation.guide import Inconclusive, Stuck
from checker.simulation.portfolio import TIMED, Recipe, RunPortfolio
from checker.simulation.recovery import Demand, FaultEnding, NotRecovered, Recovery
from checker.simulation.variants import SimulationConfig, Variation

TICKS_PER_TIMEOUT: Final = 16
SHORTEST_TIMEOUT_S, LONGEST_TIMEOUT_S = 0.1, 60
CALM_TIMEOUTS, HASTY_TIMEOUTS = 60, 12  # after the faults, until a cluster is stuck
MOST_MOVES: Final = 20_000  # of one recovery check, whose messages never cease
_NEED_MESSAGES: Final = {*RULES, "one_vote_per_term", "promises_kept"} - {"one_vote", "applying"}
_EARLY_FAILURE: Final = Caveat(
    "a server fails even without faults, so only exceptions were looked for", CaveatKind.INCONCLUSIVE
)
_MAJORITY: Final = "commit_on_majority"


class _UninferredVariant(RaftVariant):
    """The inference reads no message, and times the first campaign."""

    timeout_s = 0.0  # until the first campaign, or else that of a follower

    def infer(self, by_clock: Callable[..., Any] | None = None) -> Conventions:
        return super().infer(partial(_ClockedServers, self))._replace(message=lambda _: None)

    @cached_property
    def enabled(self) -> frozenset[str]:
        """Only the clock drives these runs, so they have it in any case."""
        return super().enabled | {"clock"}

    def tick_s(self) -> float:
        """Return the length of an `elapse`. It is short, since it must end before the unknown timeout of an RPC."""
        return max(0.001, round(self.timeout_s / TICKS_PER_TIMEOUT, 6))


class _ClockProbes(Probes):
    """These probes only let time pass."""

    variant: _UninferredVariant

    @cached_property
    def facts(self) -> Facts:
        """The facts, without the probes for greetings."""
        return super().facts if self.variant.arguments.is_pinned else Facts(self.stated_raft())

    @property
    def tick_s(self) -> float:
        return self.variant.tick_s()

    long_tick_s = tick_s

    def validate(self) -> None:
        """Refuse nothing if a server has ended the inference. The search shows that run."""
        if not self.variant.conventions.has_failed:
            super().validate()

    def run_trial(self) -> TrialResult:
        with FORWARD, closing(cast(LiveNodes, self.live(self.facts.original))) as nodes:
            return _ClockTrial(self.facts.stepper, self.features, nodes).result()


class UninferredRaft(RaftAdapter):
    """The attribute `without_inference` of an adapter. `unlearnt` tells a report why it is used."""

    GUIDE = f"{__name__}:ClockGuide"
    VARIANT, PROBES = _UninferredVariant, _ClockProbes
    unlearnt = "without_inference reads only the fields of server="

    @cached_property
    def local_kinds(self) -> tuple[EventKind, ...]:
        """The events of any adapter. No run takes a timeout or a heartbeat, so no report misses them."""
        kinds = super().local_kinds
        return tuple(
            evolve(kind, is_expected=False) if kind.name in ("timeout", "heartbeat") else kind for kind in kinds
        )

    @property
    def _unchecked(self) -> set[str]:
        return super()._unchecked | _NEED_MESSAGES | {_MAJORITY}.intersection(self.probes.trial.doubts)

    @cached_property
    def properties(self) -> tuple[Property, ...]:
        """Raft's properties. If a server has ended the inference, the fields may be misread, so only errors count."""
        return () if self.variant.conventions.has_failed else super().properties

    @cached_property
    def rules(self) -> tuple[StepRule, ...]:
        """The rules that read no message, unless a server has ended the inference."""
        return () if self.variant.conventions.has_failed else super().rules

    def not_explored(self) -> str | None:
        """Also say what was not learnt, and what that costs."""
        cost = "only the clock drove these runs: no core plan or scenario ran, and no rule that reads messages"
        first = Caveat(f"{cost}. {cast(UninferredRaft, self._original).unlearnt}", CaveatKind.WEAKER_SEARCH)
        doubts = (Caveat(text, CaveatKind.WEAKER_SEARCH) for text in self.probes.trial.doubts.values())
        failure = _EARLY_FAILURE if self.variant.conventions.has_failed else None
        return join_caveats([failure, first, *doubts, super().not_explored()])

    def name_in_reports(self) -> str:
        """Return the name of the whole adapter."""
        return self._first.name_in_reports()


class _ClockedServers(UnknownServers):
    """The servers of the inference. The others run at half the speed of the first one, so that it wins."""

    def __init__(self, variant: _UninferredVariant, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._variant, variant.timeout_s, self._may_poll = variant, 0.0, False
        self.is_bootstrapped, self._has_beaten = shows_leader(self.history[0]), False

    def pass_time(self, actor: ActorId, kind: str, number: int) -> bool:
        variant, known = self._variant, len(self.messages)
        if not (self.has_new_term or self._has_beaten):  # until then, each tick is longer than the last
            variant.timeout_s = min(LONGEST_TIMEOUT_S, variant.timeout_s + variant.tick_s())
        for place, other in enumerate(self.system.actors if number % 2 else [actor]):
            self._elapse(place, variant.tick_s()) if kind == TIMER else super().pass_time(other, kind, number)
        self._has_beaten |= self.is_bootstrapped and len(self.messages) > known
        return True

    def time_follower(self) -> None:
        """Take the silence of a follower as the timeout, if the first server has led or campaigned at once."""
        variant, known, first_s = self._variant, len(self.messages), self._variant.timeout_s
        if self.is_bootstrapped or first_s < SHORTEST_TIMEOUT_S:
            variant.timeout_s = 0.0
            while len(self.messages) == known and variant.timeout_s < 2 * LONGEST_TIMEOUT_S:  # it may sleep through one
                variant.timeout_s += variant.tick_s()
                self._elapse(1, variant.tick_s())
            if len(self.messages) == known:  # a run will show that bug
                variant.timeout_s = max(first_s, SHORTEST_TIMEOUT_S)

    def _elapse(self, place: int, left_s: float) -> None:
        for _ in range(MOST_TICKS):
            has_fired = self._run.fire_event(place, TimedEvent(TIMER, shift_s=left_s, due_within_s=left_s))
            if not has_fired or (taken_s := self._run.outputs[-1]) is None:
                return
            left_s = max(0.0, round(left_s - cast(float, taken_s), 6))


class _ClockTrial(Trial):
    """The smoke test, in which time passes in place of each timeout and heartbeat."""

    may_be_bootstrapped = True

    def __init__(self, stepper: Stepper, features: frozenset[str], live: LiveNodes) -> None:
        super().__init__(stepper, features, live)
        self.background, self.reads_messages, self._election_ticks = stepper.untimed_kinds, False, 0

    def result(self) -> TrialResult:
        return evolve(super().result(), election_ticks=self._election_ticks or TICKS_PER_TIMEOUT)

    def check_election(self) -> None:
        """Elect s1, unless it leads. If it asks for no vote, it may be the only member until the others join."""
        self._is_bootstrapped = self.first.role == LEADER
        if not self._is_bootstrapped:
            super().check_election()
        has_asked = any(after.role == CANDIDATE for _, _, after in self.sent)
        if not has_asked and self.first.members is None:
            self.doubts[_MAJORITY] = f"s1 leads without votes, and so may commit alone: {_MAJORITY} needs `members`"

    def check_restart(self) -> None:
        """Only note a server that forgets everything. The search shows the harm."""
        self.try_feature("persistence", super().check_restart)

    def try_failover(self) -> None:
        """Time a follower's timeout too. That of a new server may be much shorter, and no measure for recovery."""
        self.has_read_all, self.isolated, term = True, "s1", self.first.term
        for ticks in range(1, MOST_TICKS):
            self._tick(self.names[1:])
            if any((view.role, view.term) != (FOLLOWER, term) for view in map(self.view, self.names[1:])):
                self._election_ticks = max(self._election_ticks, ticks)
                break
        if self._is_bootstrapped:  # no election has tested `term` yet
            self.take("s2", "timeout")
            view = self.view("s2")
            self.expect(view.role != LEADER or view.term > term, "s2 was elected in the term of s1; check `term`")

    def _error_behind(self, found: Found) -> BaseException:
        """Leave an exception of a server to the search. The inference has refused those of a wrong command line."""
        return RaftRaised()

    def finish_election(self) -> None:
        """Do nothing, since the timeout includes the election."""

    def take(self, name: str, kind: str) -> bool:
        if kind == "heartbeat":
            for _ in range(max(self._election_ticks, TICKS_PER_TIMEOUT)):
                self._tick(self.names)
        elif kind == "timeout":
            term = self.first.term
            for number in range(MOST_TICKS):
                if self.view(name).role == LEADER:
                    break
                self._election_ticks += (self.first.role, self.first.term) == (FOLLOWER, term)
                self._tick(self.names if number % 2 else [name])  # the voters are slower, so that it wins
        return kind in ("heartbeat", "timeout") or super().take(name, kind)

    def _tick(self, names: Sequence[str]) -> None:
        try:
            for name in names:
                self.run.fire_event(self.names.index(name), Local(ELAPSE))
        except Found as found:
            raise self._error_behind(found) from None
        self.settle()


class ClockPortfolio(RunPortfolio):
    """Gives every run to the strategy that only the clock drives, unless a witness waits."""

    has_races = False  # The rival of a race is an election or a heartbeat, whose timers are not known.

    def __init__(self, config: SimulationConfig, guide: ClockGuide, seed: int) -> None:
        super().__init__(config, guide, seed)
        self._witnesses = Witnesses(by_clock=True)

    def on_broken_rule(self, rule: str, variation: Variation, run: Run) -> None:
        """Keep the moves of *run* for a witness."""
        self._witnesses.add(rule, variation, run.moves)

    def on_end(self, recipe: Recipe, events: int) -> None:
        """Do nothing, since no strategy has a share."""

    def next(self, number: int, *, is_audited: bool, needs_recovery: bool = False) -> Recipe:
        """Return the recipe of run *number*."""
        if self._witnesses and not (is_audited or needs_recovery):
            return self._witnesses.next()
        random = Random(f"{self.seed} {number}")
        variation = Variation() if number == 0 or is_audited else self.recent_or(self.choices.draw(random), random)
        return Recipe(TIMED, variation, TimedRaftStrategy)


class ClockGuide(AdapterGuide):
    """The guide of an `UninferredRaft`."""

    portfolio = f"{__name__}:ClockPortfolio"

    def draw_ending(self, random: Random, *, is_last: bool) -> FaultEnding:
        """Return an ending in which all faults end."""
        return super().draw_ending(random, is_last=is_last)._replace(gone=None, keeps_faults=False)

    def recovery_problem(self, run: Run, ending: Any, *, is_hasty: bool = False) -> Stuck | None:
        """Demand that all members commit a new entry."""
        if not self._raft.probes.trial.is_whole:  # it has not timed the election timeout
            raise Inconclusive
        timeouts = HASTY_TIMEOUTS if is_hasty else CALM_TIMEOUTS
        return _ClockRecovery(self, run, ending, timeouts, election_ticks(self._raft)).problem()

    def timed(self, ending: Any, number: int) -> Any:
        """Return None, since the experiments read messages."""

    def unchecked(self, space: StateSpace) -> Mapping[str, str]:
        """Return the parts of the recovery check that are off."""
        return dict.fromkeys(("time", "every demand of recovery but a commit"), "it needs the inference")


class _ClockRecovery(Recovery):
    """Lets so many election *timeouts* of *ticks* pass. In each, the leader gets a command."""

    def __init__(self, guide: ClockGuide, run: Run, ending: FaultEnding, timeouts: int, ticks: int) -> None:
        super().__init__(run, ending)
        self._guide, self._timeouts, self._ticks = guide, timeouts, ticks

    def conditions(self) -> Sequence[Demand]:
        return (self._commit,)

    def probes(self) -> Sequence[Demand]:
        return ()

    def restart(self, node: int) -> None:
        state = self._run.states[node]
        if not self._guide.view(state).is_up or self._guide.has_exited(state):
            self._run.fire(node, "restart")

    def _commit(self) -> None:
        run, guide, first = self._run, self._guide, len(self._run.moves)
        views = [*map(guide.view, run.states)]
        gone = [at for at in self._servers if not views[at].is_up or guide.has_exited(run.states[at])]
        if not guide.can_do_without(run.states, gone):
            raise Inconclusive
        scheduler, goal = RunScheduler(run, guide.background, gone), 1 + max(view.commit for view in views)
        shortest_logs = []
        for number in range(self._timeouts * self._ticks):
            views, (timeout, tick) = [*map(guide.view, run.states)], divmod(number, self._ticks)
            waiting = [at for at in scheduler.servers if views[at].commit < goal]
            leaders = [at for at in scheduler.servers if views[at].role == LEADER]
            if not waiting:
                return
            if len(run.moves) > first + MOST_MOVES:
                raise Inconclusive
            if not tick:
                shortest_logs.append(min((views[at].commit, views[at].log.last_index) for at in waiting))
                scheduler.give_up_calls()
            for leader in leaders if tick == 1 else ():
                run.fire(leader, "command")
            # Equal timeouts could split the vote for ever. So the servers that can win take turns at being faster.
            turn = max(scheduler.servers, key=lambda at: (freshness(views[at]), (at + timeout // 3) % len(views)))
            for server in scheduler.servers if leaders or number % 2 else [turn]:
                run.fire(server, ELAPSE)
            scheduler.settle()
        self._judge(waiting, leaders, first, is_doubtful=bool(gone) or _catches_up(shortest_logs, goal))

    def _judge(self, waiting: Sequence[int], leaders: Sequence[int], end: int, *, is_doubtful: bool) -> None:
        """Raise NotRecovered. Without the messages, nothing tells whom a missing or a removed server holds up."""
        if is_doubtful or not self._guide.knows_voters(self._run):
            raise Inconclusive
        names = [self._guide.reader.names[at] for at in waiting]
        demand, text = LOGS, f"{names[0]} never commits a new entry, although others do"
        if len(waiting) == len(self._servers):
            demand, text = (COMMAND, "no new command is committed") if leaders else (LEADERLESS, "no leader is elected")
        reason = f"even after message loss has stopped, {text}"
        about = {"demand": demand, "waiting": " ".join(names)}
        raise NotRecovered(lambda: Stuck(demand, reason, (end, end), about, is_endless=False))


def _catches_up(progress: Sequence[tuple[int, int]], goal: int) -> bool:
    """Check whether the last server has come nearer to *goal* in the later half of its *progress*."""
    earlier, last = ((commit, min(goal, index)) for commit, index in (progress[len(progress) // 2], progress[-1]))
    return last > earlier
