"""Times a cluster whose faults have ended, while all its clocks advance together.

A cluster without a leader must elect one. Once it has recovered, it must keep its leader, and one experiment follows:

* `failover` cuts the leader off. It times the next election, and the old leader's step-down if the Raft promises that.
* `absence` and `long_absence` take a follower away while the log grows. They time the first message that reaches it
  afterwards, and its repair. A back-off without a cap shows only after a long absence.

If the faults of a minority last, the majority is timed instead: its election, a command, the repair of its followers, a
transfer, and the step-down of each leader outside it.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from checker.model.faults.without import left_out, line_without
from checker.model.lanes import set_urgent
from checker.model.system import Deliver, Event, State, Step
from checker.raft.adapter.live import LiveRaft
from checker.raft.adapter.properties import server_of
from checker.raft.adapter.tick_lengths import election_ticks
from checker.raft.deadlines import (
    CONTACT,
    ELECTION,
    REPAIR,
    STEP_DOWN,
    TRANSFER,
    describe_overrun,
    longest_wait,
)
from checker.raft.operations.control import Link, OperationLimits
from checker.raft.operations.timers import RaftTicks
from checker.raft.simulation.hints import SPLIT_VOTES, RaftHints
from checker.raft.simulation.plans.control import PlanControl, StepAbandoned
from checker.raft.simulation.split_votes import has_equal_timeouts
from checker.raft.view import FOLLOWER, LEADER, VOTE_TYPES, ServerView, has_majority
from checker.runs.run import MOST_MESSAGES, Run
from checker.simulation.guide import Inconclusive, Stuck

if TYPE_CHECKING:
    from checker.raft.adapter import RaftAdapter

FAILOVER, LONG_ABSENCE = "failover", "long_absence"
ABSENCES: Final = {LONG_ABSENCE: (10, 20), "absence": (0.5, 3)}  # in election timeouts
EXPERIMENTS: Final = (FAILOVER, *ABSENCES)
STABLE_LEADER: Final = "stable leader"
SHOWN_SPLITS: Final = 3  # in a counterexample
STABLE_TIMEOUTS: Final = 3  # for which a leader must last; its quorum check has run at least once by then
MISSED_COMMANDS: Final = 3
USUAL_TIMER, LONGEST_TIMER = 2, 30  # in election timeouts; a stalled cluster waits for no longer one
ISOLATED, MUTE, PAUSED, DEAF, BRIDGED = "cut off", "unable to send", "paused", "unable to receive", "cut off from {}"
HARMLESS_FAULTS, DISRUPTIVE_FAULTS = (ISOLATED, MUTE, PAUSED), (DEAF, DEAF, BRIDGED)
"""A server with a disruptive fault deposes the leaders of a Raft that lacks pre-vote or check-quorum (thesis §9.6)."""


def experiment_of(seed: int) -> str | None:
    """Return the experiment that the *seed* of a recovery check selects, or None. So the seed alone repeats a check."""
    return (None, *EXPERIMENTS)[seed % (len(EXPERIMENTS) + 1)]


def untimed_seed(seed: int) -> int:
    """Return a seed near *seed* that selects no experiment."""
    return seed - seed % (len(EXPERIMENTS) + 1)


def timed_seed(seed: int, number: int) -> int:
    """Return a seed near *seed* that selects the experiment for the timed check with this *number*."""
    return untimed_seed(seed) + 1 + -number % len(EXPERIMENTS)  # backwards, so that the long absence comes last


class TimeCheck:
    """Times the servers of *run* in an *experiment*, and counts each time in `run.counts`."""

    def __init__(self, raft: RaftAdapter, guide: RaftHints, run: Run, experiment: str) -> None:
        self._raft, self._guide, self._run, self._experiment = raft, guide, run, experiment
        self._names, self._members = raft.reader.names, [*run.rules.nodes]
        limits, lengths = OperationLimits(messages=4 * MOST_MESSAGES * len(self._names)), guide.traits.tick_lengths()
        assert lengths is not None, "the guide has looked"
        self._control = PlanControl(guide, run, limits, is_eager=False)
        self._clock = RaftTicks(self._control, lengths, self._members)
        self._faulty: Sequence[int] = ()  # their clocks advance too
        self._heard: dict[int, int] = {}  # the latest term in which each server has got a request from a leader
        self._attempts: Counter[object] = Counter()  # such requests by their target, whether or not they have arrived
        self._times: list[tuple[str, float]] = []
        self._problems: list[Stuck] = []

    def _view(self, server: int) -> ServerView:
        return self._guide.view(self._run.states[server])

    def _observe(self, server: int, before: State, event: Event, step: Step) -> None:
        self._control.observe(server, before, event, step)
        read = self._raft.reader.message
        if self._view(server).role == LEADER:
            self._attempts.update(send.target for send in step.sends if read(send.message).type not in VOTE_TYPES)
        if type(event) is Deliver and read(event.message).type not in VOTE_TYPES:
            sender = self._view(self._run.rules.indexes[event.source])
            if sender.role == LEADER:
                self._heard[server] = sender.term

    @contextmanager
    def _timing(self) -> Iterator[None]:
        """End the block if messages never cease, so that no time can pass. The untimed demands judge that cluster."""
        with suppress(StepAbandoned), self._run.observed_by(self._observe):
            yield

    def _cut_off(self, side: Collection[int]) -> None:
        servers = self._control.servers
        self._control.set_cut({(at, to) for at in servers for to in servers if (at in side) != (to in side)})

    def time_election(self) -> None:
        """Time the election, if the faults have left no leader."""
        with self._timing():
            if self._leader() is None:
                self._time_failover("nobody leads", ())

    def run_experiment(self, members: Sequence[int]) -> bool:
        """Check that the recovered *members* keep their leader, and run the experiment.

        Return False if the cluster may be stuck. The caller then judges that without clocks.
        """
        self._members = [*members]
        with self._timing():
            leader = self._stable_leader()
            if leader is not None and self._experiment == FAILOVER:
                self._fail_over(leader)
            elif leader is not None:
                self._lose_follower(leader, self._run.random.uniform(*ABSENCES[self._experiment]))
            if "split_votes" not in left_out(self._raft) and self._raft.probes.shows(has_equal_timeouts):
                self._split_votes()
            return (REPAIR, math.inf) not in self._times
        return bool(self._run.cut) or not all(self._view(server).is_up for server in members)

    def outlast_timers(self, gone: Collection[int]) -> None:
        """Advance the clocks of all servers but the *gone* ones until their timers have fired.

        A long timer that a new server lacks may be a back-off, which can be set again. So all its repetitions count.
        """
        raft, nodes = self._raft, self._run.nodes
        clock, stepper = raft.stepper.clock, nodes.stepper if isinstance(nodes, LiveRaft) else raft.stepper
        timeout_ms = 1000 * clock.length_s() * election_ticks(raft) if clock and clock.length_s else 0
        if not timeout_ms:  # only Python nodes show their timers
            return
        periodic = {name for _, name in raft.stepper.named_timers(raft.initial(self._names[0]).state)}

        def pending() -> list[tuple[float, str]]:
            states = (server_of(self._run.states[server]).state for server in self._members)
            timers = (timer for state in states for timer in stepper.named_timers(state))
            return [(left_ms / timeout_ms, name) for left_ms, name in timers if left_ms <= LONGEST_TIMER * timeout_ms]

        def have_fired() -> bool:
            back_offs.update(name for left, name in pending() if left > USUAL_TIMER and name not in periodic)
            return self._clock.timeouts >= longest and back_offs.isdisjoint(name for _, name in pending())

        self._members = self._members_except(*gone)
        longest, back_offs = max((left for left, _ in pending()), default=0), set[str]()
        with self._timing():
            self._cut_off(gone)
            self._wait(2 * LONGEST_TIMER, have_fired)
            self._wait(1, bool)  # for the leader to reach those that have woken
            return
        if not have_fired() and back_offs:  # a flood of messages has stopped the clocks
            raise Inconclusive

    def conclude(self) -> Stuck | None:
        """Count the times of a cluster that was not stuck. Return its first failure, or else its first warning."""
        self._run.counts.times.update(self._times)
        return min(self._problems, key=lambda problem: problem.is_excused, default=None)

    def _members_except(self, *servers: int) -> list[int]:
        return [server for server in self._members if server not in servers]

    def _leader(self) -> int | None:
        leaders = (server for server in self._members if self._view(server).role == LEADER)
        return max(leaders, key=lambda server: self._view(server).term, default=None)

    def _deposal(self, leader: int) -> Callable[[], bool]:
        """Return a test whether *leader* has lost its present term."""
        term = self._view(leader).term
        return lambda: (self._view(leader).role, self._view(leader).term) != (LEADER, term)

    def _is_quorum(self, servers: Collection[int], leader: int) -> bool:
        return has_majority([self._names[server] for server in servers], self._raft.reader.voters(self._view(leader)))

    # Passing time

    def _wait(self, timeouts: float, until: Callable[[], bool], servers: Sequence[int] = ()) -> bool:
        """Advance the clocks of *servers*, or of all members. Return False if *until* does not hold in time."""
        self._clock.servers = [*(servers or self._members), *self._faulty]
        return self._clock.wait(timeouts, until)

    def _measure(self, goals: Mapping[str, Callable[[], bool]], situation: str, servers: Sequence[int]) -> None:
        """Time each of *goals* from now on."""
        pending, first, deadlines = dict(goals), self._clock.timeouts, self._raft.deadlines

        def is_over() -> bool:
            timeouts = round(self._clock.timeouts - first, 6)
            for metric, is_reached in [*pending.items()]:
                if is_reached() or timeouts >= longest_wait(metric, deadlines):
                    del pending[metric]
                    self._record(metric, timeouts if is_reached() else None, situation, servers)
            return not pending

        self._wait(max((longest_wait(metric, deadlines) for metric in goals), default=0) + 1, is_over)

    def _record(self, metric: str, timeouts: float | None, situation: str, servers: Sequence[int]) -> None:
        deadlines = self._raft.deadlines
        self._times.append((metric, math.inf if timeouts is None else round(timeouts, 2)))
        if metric == STEP_DOWN and timeouts is None:  # that is no delay: the Raft breaks its promise
            wait = longest_wait(metric, deadlines)
            self._add(STEP_DOWN, f"{situation}, and still leads after {wait:g} election timeouts", servers)
        elif overrun := describe_overrun(metric, timeouts, deadlines):
            self._add(f"timely {metric}", f"{situation}, and {overrun}", servers, is_warning=metric not in deadlines)

    def _add(self, demand: str, text: str, servers: Sequence[int], *, is_warning: bool = False) -> None:
        end, waiting = len(self._run.moves), {"waiting": self._names[servers[0]]} if servers else {}
        reason = f"with all clocks at the same speed, {text}"
        self._problems.append(
            Stuck(demand, reason, (end, end), {"demand": demand, **waiting}, is_warning, is_endless=False)
        )

    # Experiments

    def _is_healthy(self) -> bool:
        """Check whether every member follows one leader, and has heard it since the clocks began to advance."""
        leader = self._leader()
        if leader is None:
            return False
        term, others = self._view(leader).term, self._members_except(leader)
        return all(
            self._view(server).role == FOLLOWER and self._view(server).term == term == self._heard.get(server)
            for server in others
        )

    def _await_leader(self) -> int | None:
        return self._leader() if self._wait(longest_wait(ELECTION, {}), self._is_healthy) else None

    def _stable_leader(self, subject: str = "a healthy cluster", *, is_warning: bool = False) -> int | None:
        """Return a leader that has lasted. The first may be lost to a timer or a transfer that the faults have left."""
        self._heard.clear()
        for _ in range(2):
            if (leader := self._await_leader()) is None:
                return None
            if not self._wait(STABLE_TIMEOUTS, self._deposal(leader)):
                return leader
        text = f"{subject} keeps no leader: two in a row lasted less than {STABLE_TIMEOUTS} times the election timeout"
        self._add(STABLE_LEADER, text, (), is_warning=is_warning)
        return None

    def _fail_over(self, leader: int) -> None:
        """Cut the leader off with as many servers as the rest can spare. It must not count them as a quorum."""
        rest = self._members_except(leader)
        for server in self._run.random.sample(rest, len(rest)):
            if self._is_quorum({*rest} - {server}, leader):
                rest.remove(server)
        side = self._members_except(*rest)
        self._cut_off(side)
        goals: dict[str, Callable[[], bool]] = {}
        if self._is_quorum(rest, leader):
            goals[ELECTION] = lambda: self._leader() in rest
        if self._checks_quorum(leader) and not self._is_quorum(side, leader):
            goals[STEP_DOWN] = self._deposal(leader)
        others = " and ".join(self._names[server] for server in side if server != leader)
        self._measure(goals, f"the leader {self._names[leader]} is cut off{f' with {others}' * bool(others)}", [leader])

    def _split_votes(self) -> None:
        """Show the effect of equal election timeouts: the last heartbeat has started all of them at the same time."""
        self._cut_off(())
        if (leader := self._await_leader()) is None:
            return
        rest = self._members_except(leader)
        self._cut_off([leader])
        for _ in range(SHOWN_SPLITS):
            for server in rest:
                self._run.fire(server, "timeout")
            self._wait(0, bool, rest)
        if self._is_quorum(rest, leader) and self._leader() not in rest:
            text = "all servers have the same election timeout, so they keep splitting the vote (§5.2); randomize it"
            text += f", or write {line_without(self._raft, 'split_votes')} if only your adapter pins it"
            self._add(SPLIT_VOTES, text, ())
        self._cut_off(())

    def _checks_quorum(self, leader: int) -> bool:
        """With a commit quorum of its own, a leader may count half of an even number of voters as enough."""
        is_odd = len(self._guide.electorates(self._view(leader))[0]) % 2 == 1
        return self._has("check_quorum") and ("own_commit_quorum" not in self._raft.variant.habits or is_odd)

    def _has(self, feature: str) -> bool:
        return self._raft.settings.get(feature, [feature in self._raft.features])[0] is True

    def _lose_follower(self, leader: int, timeouts: float) -> None:
        """Stop a follower for so many *timeouts*, by a crash or as a frozen machine, and time its return."""
        run = self._run
        spare = [
            server for server in self._members_except(leader) if self._is_quorum(self._members_except(server), leader)
        ]
        if not spare:
            return
        set_urgent(is_urgent=self._experiment == LONG_ABSENCE)  # among many short runs, it would outlast the search
        follower, is_deposed = run.random.choice(spare), self._deposal(leader)
        name, rest = self._names[follower], self._members_except(follower)
        has_crashed = run.random.random() < 0.5 and run.may_spend("restarts") and run.fire(follower, "crash")
        self._cut_off(() if has_crashed else [follower])
        for _ in range(MISSED_COMMANDS):
            run.fire(leader, "command")
            self._wait(timeouts / MISSED_COMMANDS, is_deposed, rest)
        if run.random.random() < 0.5 and run.fire(leader, "compact"):
            self._wait(0, bool, rest)

        def awaits_attempt(most_timeouts: float) -> bool:
            attempts = self._attempts[name]
            return self._wait(most_timeouts, lambda: is_deposed() or self._attempts[name] > attempts, rest)

        # The worst time to return is just after the leader has tried. Two back-offs, one for heartbeats and one for
        # entries, can make their attempts shortly after each other.
        if awaits_attempt(timeouts) and self._experiment == LONG_ABSENCE:
            awaits_attempt(1)
        if is_deposed():
            text = f"{self._names[leader]} loses its leadership while only {name} is away"
            self._add(f"{STABLE_LEADER} of a quorum", text, [leader], is_warning=True)
        self._wait(0, bool, rest)
        self._cut_off(())
        self._heard.clear()
        if has_crashed:
            run.fire(follower, "restart")
        commit = self._view(leader).commit
        goals = {
            CONTACT: lambda: follower in self._heard or self._leader() == follower,
            REPAIR: lambda: self._view(follower).commit >= commit,
        }
        if not is_deposed():
            self._measure(goals, f"{name} returns after at least {timeouts:.1f} election timeouts", [follower])

    # Faults that last

    def time_majority(self, rest: Sequence[int]) -> None:
        """Give the *rest* a lasting fault, unless they are down already, and time the other servers."""
        random, majority = self._run.random, self._members_except(*rest)
        is_resilient = self._has("prevote") and all(map(self._checks_quorum, self._members))
        fault = random.choice((*HARMLESS_FAULTS, *DISRUPTIVE_FAULTS) if is_resilient else HARMLESS_FAULTS)
        self._members, up = majority, [server for server in rest if self._view(server).is_up]
        peer = random.choice(majority) if (leader := self._leader()) is None else leader
        if fault == BRIDGED and not self._is_current(leader):
            fault = ISOLATED
        self._faulty = () if fault == PAUSED else up
        states = {server: fault.format(self._names[peer]) if server in up else "down" for server in rest}
        situation = " and ".join(f"{self._names[server]} stays {state}" for server, state in states.items())
        with self._timing():
            self._control.set_cut(_faulty_links(fault, up, [peer] if fault == BRIDGED else majority))
            self._time_failover(situation, [] if fault == BRIDGED else self._faulty)
            if (leader := self._leader()) is not None:
                self._members = [server for server in majority if server in self._guide.members(self._view(leader))]
                leader = self._stable_leader(f"{situation}, and the majority", is_warning=fault == BRIDGED)
            if leader is not None:
                self._time_requests(leader, situation)
        self._cut_off(rest)

    def _is_current(self, leader: int | None) -> bool:
        return leader is not None and all(
            self._view(at).term <= self._view(leader).term for at in self._control.servers
        )

    def _time_failover(self, situation: str, outside: Sequence[int]) -> None:
        goals: dict[str, Callable[[], bool]] = {}
        stale = [server for server in outside if self._view(server).role == LEADER and self._checks_quorum(server)]
        if deposals := [*map(self._deposal, stale)]:
            goals[STEP_DOWN] = lambda: all(is_deposed() for is_deposed in deposals)
        if self._leader() is None:
            goals[ELECTION] = lambda: self._leader() is not None
        self._measure(goals, situation, stale)

    def _time_requests(self, leader: int, situation: str) -> None:
        run, guide, is_deposed = self._run, self._guide, self._deposal(leader)
        members = [server for server in self._members if server in guide.members(self._view(leader))]
        index = self._view(leader).log.last_index + 1
        if leader not in members or not run.fire(leader, "command"):
            return

        def is_repaired() -> bool:
            return is_deposed() or all(self._view(server).commit >= index for server in members)

        self._measure({REPAIR: is_repaired}, situation, [leader])
        targets = [
            server for server in guide.electorates(self._view(leader))[0] if server in members and server != leader
        ]
        if targets and not is_deposed():
            target = run.random.choice(targets)
            if any(run.fire(leader, kind) for kind in guide.kinds_of("transfer", target)):
                self._measure({TRANSFER: lambda: is_deposed() and self._leader() is not None}, situation, [target])


def _faulty_links(fault: str, faulty: Sequence[int], peers: Sequence[int]) -> list[Link]:
    outward = [(server, peer) for server in faulty for peer in peers]
    inward = [(peer, server) for server, peer in outward]
    return {MUTE: outward, DEAF: inward}.get(fault, outward + inward)
