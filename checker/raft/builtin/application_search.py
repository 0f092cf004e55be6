"""Searches the application of the built-in Raft alone, and turns what it finds into a run of the cluster.

1. The cluster elects a leader and comes to rest. The state of its application is the start.
2. `application_contract.py` compares replicas, snapshots and replays. The cluster only shows the commands of a breach.
   Snapshots count even if no server of the search takes one, because real servers do.
3. The commands are applied in every order, breadth first over distinct states. If these do not end, random sequences
   get the second half of the time.
4. An exception is a finding. So is a state that violates one of the user's invariants, when all servers have it.
5. The cluster carries out the commands of a finding, and that run is minimised. Only such a run is reported. An
   invariant that the cluster does not violate then reads more than the application, and is left to the other searches.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Final, TypeAlias

from attrs import evolve

from checker.engine.discoveries import Discovery
from checker.errors import USER_ERRORS
from checker.model.abilities import abilities_of
from checker.model.properties import Invariant, as_given
from checker.model.real_types import without_real_types
from checker.model.state_space import Action, GlobalState, LocalEvent, StateSpace, check_invariant
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.support.own_code import origin_of
from checker.model.system import ActorId, Bounds
from checker.raft import CONTRACT
from checker.raft.builtin import application
from checker.raft.builtin.application_contract import TRIALS, ContractBreach, ContractCheck
from checker.raft.builtin.properties import server_of
from checker.raft.builtin.system import APPLY, RECEIPT, STORE, RaftServer, RaftSystem
from checker.runs.moves import Packet
from checker.runs.nodes import SavedNodes
from checker.runs.replaying import repeat_move
from checker.runs.rules import RunGuide, RunRules
from checker.runs.run import Found, Run
from checker.search.confirm import CounterexampleReplay
from checker.search.facts import ApplicationCoverage
from checker.search.problem import SearchProblem
from checker.search.report import Counterexample
from checker.simulation.application import Findings
from checker.simulation.ledger import TimeShare
from checker.traces.minimise import minimise
from checker.traces.replay import Properties, replay_in_space
from checker.traces.trace import Violation
from raftframe import Role
from raftframe import messages as msg
from raftframe.fast_evolve import fast_evolve
from raftframe.values import key_of

LONGEST: Final = 200  # commands in a sequence; the cluster's run for more would take long to minimise and to read
MOST_STATES: Final = 200_000  # that are kept, so that a long search does not fill the memory
MOST_EVENTS_TO_REST: Final = 10_000  # planted bugs may send messages for ever
MINIMISING_S: Final = 5.0

Commands: TypeAlias = tuple[str, ...]  # by the kinds of their events


def search_application(problem: SearchProblem, seed: int, progress: Callable[[int], float]) -> Findings | None:
    """Return the runs to violations, and what was covered.

    Return None if neither application nor invariants are the user's, or if the cluster takes no commands.
    """
    system = problem.space.system
    assert isinstance(system, RaftSystem)
    invariants = [one for one in problem.properties.invariants if _is_own(one)]
    if not invariants and not abilities_of(system)._has_own_application:
        return None
    cluster = _FaultFreeCluster(evolve(problem.space, monitors=(), step_rules=()))
    if not cluster.elect():
        return None
    search = _CommandSearch(problem, cluster, invariants, progress)
    if not search.operations:
        return None
    search.check_contract(Random(seed))
    search.breadth_first()
    search.at_random(Random(seed))
    search.compare_processes(Random(seed))
    return tuple(search.found.values()), search.coverage


def _is_own(invariant: Invariant) -> bool:
    """Check whether the user wrote *invariant*, and whether it can be judged without a history."""
    check = without_real_types(invariant.check)
    module = getattr(getattr(check, "func", check), "__module__", None)
    is_plain_function = as_given(invariant) is not invariant
    return invariant.monitor is None and (
        is_plain_function or module == application.__name__ or origin_of(module) == "foreign"
    )


class _CommandSearch:
    """The search of the application alone. `found` has a run of the cluster for each violated property."""

    def __init__(
        self,
        problem: SearchProblem,
        cluster: _FaultFreeCluster,
        invariants: Sequence[Invariant],
        progress: Callable[[int], float],
    ) -> None:
        self._problem, self._cluster, self._progress = problem, cluster, progress
        self._app = cluster.system.states.app
        self._start = cluster.application_state()
        self._invariants = {one.name: one for one in invariants}
        self._open = {NO_HANDLER_ERROR, *self._invariants}  # the properties that are still looked for
        self._longest = min(LONGEST, cluster.space.bounds.of("commands"))
        self.operations = dict(self._valid_operations())
        self._kinds = {cluster.system.requests[kind].text: kind for kind in self.operations}
        self.found: dict[str, Counterexample] = {}
        self._applied = self._steps = self._states = self._depth = self._sequences = 0
        self._is_complete = False

    def _valid_operations(self) -> Iterator[tuple[str, Hashable]]:
        for kind, request in self._cluster.system.requests.items() if self._longest else ():
            with suppress(Exception, SystemExit):  # the first command of any run shows it
                is_allowed = self._cluster.space.allow.allows(kind, self._cluster.leader)
                if request.budget == "commands" and is_allowed and self._app.problem_with(request.operation) is None:
                    yield kind, request.operation

    @property
    def coverage(self) -> ApplicationCoverage:
        """The coverage so far."""
        return ApplicationCoverage(
            states=self._states,
            depth=self._depth,
            complete=self._is_complete,
            sequences=self._sequences,
            steps=self._steps,
            has_found=bool(self.found),
        )

    def _is_over(self, part: float) -> bool:
        return (bool(self.found) and self._problem.stop_at_first) or self._progress(self._applied) >= part

    def check_contract(self, random: Random) -> None:
        """Look for a breach of the contract that a `CheckedApp` does not see. It raises for the others, in any run."""

        def find(check: ContractCheck) -> ContractBreach | None:
            return check.find_breach(TRIALS, random, partial(self._is_over, TimeShare.CONTRACT))

        self._report(self._breach(find))

    def compare_processes(self, random: Random) -> None:
        """Compare replicas in new processes. This comes last, because their start would use up the time of the rest."""
        is_decided = CONTRACT in self.found or (self.found and self._problem.stop_at_first)
        if not is_decided and self._problem.watch.check_time() is None:
            self._report(self._breach(lambda check: check.compare_processes(random)))

    def _breach(self, find: Callable[[ContractCheck], ContractBreach | None]) -> ContractBreach | None:
        operations = {text: self.operations[kind] for text, kind in self._kinds.items()}
        try:
            return find(ContractCheck(self._app, operations))
        except USER_ERRORS:  # the other searches find an exception, with a run that a scenario repeats
            return None

    def _report(self, breach: ContractBreach | None) -> None:
        if breach is None:
            return
        commands = tuple(self._kinds[text] for text in (*breach.trial.before, *breach.trial.after))
        if self._first_failure(commands, {NO_HANDLER_ERROR}, bool) is None:
            self.found[CONTRACT] = self._cluster.showing(commands, CONTRACT, breach.reason)

    def breadth_first(self) -> None:
        """Apply every command to every state, the nearest first, for half of the time."""
        seen, waiting = {key_of(self._start)}, deque[tuple[object, Commands]]([(self._start, ())])
        self._states = 1
        while waiting:
            state, commands = waiting.popleft()
            self._depth = len(commands)
            if self._depth >= self._longest or self._states > MOST_STATES:
                return
            for kind in self.operations:
                if self._is_over(0.5):
                    return
                after = self._after(state, kind)
                self._steps += 1
                if after is None:
                    self._confirm(NO_HANDLER_ERROR, (*commands, kind))
                elif (key := key_of(after[0])) not in seen:
                    seen.add(key)
                    self._states += 1
                    waiting.append((after[0], (*commands, kind)))
                    for name in self._violated(after[0]):
                        self._confirm(name, (*commands, kind))
        self._is_complete = True

    def at_random(self, random: Random) -> None:
        """Apply random sequences. Each prefers other commands, since many bugs need one command again and again."""
        kinds = list(self.operations)
        while not self._is_complete and self._depth < self._longest and not self._is_over(1.0):
            weights = [random.random() ** 3 + 1e-9 for _ in kinds]
            length = min(self._longest, round(random.choice((0.1, 0.25, 1.0)) * LONGEST))
            commands = tuple(random.choices(kinds, weights, k=length))
            self._sequences += 1
            failure = self._first_failure(commands, self._open, lambda: self._is_over(1.0))
            if failure is not None:
                self._confirm(failure[0], self._fewest(*failure))

    def _after(self, state: object, kind: str) -> tuple[object] | None:
        """Return the state after the command *kind*, in a tuple, or None if the application raises."""
        self._applied += 1
        try:
            return (self._app.apply(state, self.operations[kind]).state,)
        except USER_ERRORS:
            return None

    def _violated(self, state: object) -> list[str]:
        checked = [one for name, one in self._invariants.items() if name in self._open]
        if not checked:
            return []
        servers = self._cluster.with_application(state)
        return [one.name for one in checked if check_invariant(self._cluster.system, one, servers) is not None]

    def _first_failure(
        self, commands: Sequence[str], names: set[str], stop: Callable[[], bool]
    ) -> tuple[str, Commands] | None:
        """Return the first of the properties *names* that *commands* violate, and the commands up to there."""
        state = self._start
        for count, kind in enumerate(commands, start=1):
            after = None if stop() else self._after(state, kind)
            violated = [NO_HANDLER_ERROR] * (not stop()) if after is None else self._violated(after[0])
            name = next((name for name in violated if name in names), None)
            if name is not None or after is None:
                return None if name is None else (name, tuple(commands[:count]))
            (state,) = after
        return None

    def _fewest(self, name: str, commands: Commands) -> Commands:
        def attempt(fewer: Sequence[str]) -> Commands | None:
            failure = self._first_failure(fewer, {name}, lambda: False)
            return None if failure is None else failure[1]

        try:
            return minimise(commands, attempt, self._deadline()).events
        except ValueError:  # the application is not deterministic, which the cluster reports
            return commands

    def _deadline(self) -> Callable[[], bool]:
        watch = self._problem.watch
        end_s = watch.clock.cpu() + MINIMISING_S
        return lambda: watch.clock.cpu() > end_s or watch.check_time() is not None

    def _confirm(self, name: str, commands: Commands) -> None:
        """Let the cluster carry out *commands*, and keep the run if it violates the property *name*."""
        if name not in self._open or (self.found and self._problem.stop_at_first):
            return
        self._open.remove(name)
        invariant = self._invariants.get(name)
        actions = self._cluster.run_to(invariant, commands)
        if actions is not None:
            properties = Properties(invariants=() if invariant is None else (invariant,))
            replay = partial(_replay_of, self._cluster.space, properties)
            failure = replay(actions).failure(Discovery(name, 0, None, None, depth=1), actions)
            if failure.property == name:
                shortest = replay(actions).shorter(failure, self._deadline()).schedule
                failure = replay(shortest).failure(Discovery(name, 0, None, None, depth=1), shortest)
            self.found[name] = failure


def _replay_of(space: StateSpace, properties: Properties, actions: Sequence[Action]) -> CounterexampleReplay:
    """Return the replay for the smallest bounds that allow *actions*."""
    budgets = {kind.name: kind.budget for kind in space.system.local_kinds}
    spent = Counter(budgets[one.kind] for one in actions if isinstance(one, LocalEvent))
    return CounterexampleReplay(
        evolve(space, bounds=Bounds({name: n for name, n in spent.items() if name})), properties
    )


class _FaultFreeCluster:
    """A run without faults. Each sequence of commands continues a copy of it, or a new run with the same moves."""

    def __init__(self, space: StateSpace) -> None:
        assert isinstance(space.system, RaftSystem)
        self.space, self.system = space, space.system
        self._rules, self._nodes = RunRules.within(space, RunGuide()), SavedNodes.of(space)
        self._run = Run.on(self._nodes, self._rules)
        self.leader: ActorId = None

    def _server(self, name: ActorId, run: Run | None = None) -> RaftServer:
        return server_of((run or self._run).states[self._rules.indexes[name]])

    def elect(self) -> bool:
        """Bring the cluster to rest under a leader. Return False if that fails."""
        run = self._run
        with suppress(Found):
            _settle(run)
            for candidate in (None, *range(len(run.states))):
                if candidate is not None and run.fire(candidate, "timeout"):
                    _settle(run)
                running = [server.state for server in map(self._server, self.system.actors) if server.state is not None]
                newest = max(running, key=lambda state: (state.term, state.role is Role.LEADER), default=None)
                if newest is not None and newest.role is Role.LEADER:
                    self.leader = newest.identity
                    self._take_in_turn(run, ("heartbeat",))
                    return True
        return False

    def application_state(self) -> object:
        """Return the state of the leader's application."""
        state = self._server(self.leader).state
        assert state is not None, "a leader is running"
        return state.app_state

    def with_application(self, app_state: object) -> GlobalState:
        """Return the cluster with *app_state* at each server that has applied as much as the leader."""
        leader = self._server(self.leader).state
        servers = [
            fast_evolve(one, state=fast_evolve(one.state, app_state=app_state))
            if one.state is not None and leader is not None and one.state.applied_index == leader.applied_index
            else one
            for one in map(self._server, self.system.actors)
        ]
        return GlobalState(tuple(servers))

    def run_to(self, invariant: Invariant | None, commands: Commands) -> list[Action] | None:
        """Return a run with *commands* that violates *invariant*, or else raises. The cluster stays as it is.

        A short run sends all commands first, and lets only a majority hear of them. A read has to wait, though.
        """
        for take in self._take_at_once, self._take_in_turn:
            run = Run.on(self._nodes, self._rules, [] if invariant is None else [invariant])
            if invariant is not None:
                run.checks.tolerated = (NO_HANDLER_ERROR,)
            try:
                for move in self._run.moves:
                    repeat_move(run, move)
                take(run, commands)
                self._take_in_turn(run, ("heartbeat",))
            except Found:
                return run.actions()
        return None

    def showing(self, commands: Commands, name: str, reason: str) -> Counterexample:
        """Return a run that commits *commands*, as a violation of *name*. The cluster stays as it is."""
        longer = self._run.fork()
        with suppress(Found):
            self._take_in_turn(longer, commands)
        actions = longer.actions()
        space = _replay_of(self.space, Properties(), actions).space
        run = evolve(replay_in_space(space, Properties(), actions), violation=Violation(name, reason, len(actions)))
        return Counterexample(name, reason, run.schedule, run.trace(f"{name}: {reason}"), space, None)

    def _take_in_turn(self, run: Run, kinds: Commands) -> None:
        for kind in kinds:
            run.fire(self._rules.indexes[self.leader], kind)
            _settle(run)

    def _take_at_once(self, run: Run, commands: Commands) -> None:
        """Bring *commands* to the fewest followers that commit them, with the fewest messages, and then to all."""
        for kind in commands:
            run.fire(self._rules.indexes[self.leader], kind)
        leader = self._server(self.leader, run).state
        members = () if leader is None else leader.configuration.members
        others = [name for name in members if name != self.leader and self._server(name, run).is_up]
        for follower in others[: len(members) // 2]:
            run.settle(MOST_EVENTS_TO_REST, deliver=partial(self._deliver_furthest, run, follower))
        _settle(run)

    def _deliver_furthest(self, run: Run, follower: ActorId) -> bool:
        """Deliver the message that extends the log of *follower* most, or else its answer about its whole log."""
        last, gains, answer = self._server(follower, run).durable.log.last_index, dict[Packet, int](), None
        for packet in run.flight:
            match None if run.ahead_of(packet) else packet.message:
                case msg.AppendEntries() as sent if sent.target == follower:
                    gains[packet] = sent.previous_index + len(sent.entries) - last if sent.previous_index <= last else 0
                case msg.AppendEntriesResponse(success=True) as sent if (sent.source, sent.index) == (follower, last):
                    answer = packet
        best = max(gains, key=gains.__getitem__, default=None)
        chosen = best if best is not None and gains[best] > 0 else answer
        return chosen is not None and run.deliver(chosen)


def _settle(run: Run) -> None:
    """Deliver messages and complete deferred work, until none is left."""
    events = [(server, kind) for kind in (STORE, RECEIPT, APPLY) for server in range(len(run.states))]
    run.settle(MOST_EVENTS_TO_REST, work=lambda: any(run.fire(*event) for event in events))
