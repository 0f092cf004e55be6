"""A cluster of real servers in one process. Tests can pause all of it or a part, inspect it, and change it.

    with PausingCluster(3, StandardStateMap(BankingApp())) as cluster:
        cluster.start_all()
        cluster.wait_until(cluster.leader, timeout_s=5)
        append = AtMessage(MessageStage.BEFORE_HANDLING, MessagePattern(AppendEntries))
        point = cluster.pause_on(append, scope="all")
        outcome = cluster.submit(cluster.leader(), Credit(10), client="c1", serial=1)
        pause = point.wait(timeout_s=5)              # now nothing moves
        print(pause.reason, pause.server, pause.message, cluster.leader())
        cluster.resume_all()
        assert outcome.result(timeout=5) == Done(Balance(10))

Theory of operation
-------------------
Each server is a thread (`GatedServer`) with a second thread for its timers. All are daemon threads and end with
`stop_all`. The servers share the network, the gates and the clock.
`raftframe.clusters.gates` explains how servers pause and what is guaranteed then.

Call the methods of this class from a thread that belongs to no server. `_lifecycle_lock` lets only one thread at a time
start or end servers. No thread holds it while it waits for a pause, because the pause may need a server that is about
to end.

Callbacks, and functions that run on a server's thread, may read everything and may call `pause`, `pause_all`, `resume`
and `resume_all`. There `pause` and `pause_all` return at once, since the server can only rest after the callback has
returned. Callbacks must not start or end servers.

The disk of a server survives the server, and the next server of that name starts from it. `wipe` empties it.

Time is real, or that of a `ManualClock`. With a manual clock, timers fire only when the test advances the clock or
calls `fire`.
"""

from __future__ import annotations

import random
import threading
from collections.abc import Callable, Hashable, Iterable, Sequence
from concurrent.futures import Future, wait
from pathlib import Path
from typing import Protocol, TypeVar

from attrs import define, field

from raftframe.api.monitor import StateChangeMonitorAPI
from raftframe.api.storage import LogStoreAPI
from raftframe.clusters.base import ServerCluster
from raftframe.clusters.gates import GatedServer, Gates
from raftframe.clusters.pause_points import Pause, PausePoint, PauseTrigger, Scope
from raftframe.comms.memory import InterceptorAPI, MemoryNetwork
from raftframe.effects import Outcome, Timer
from raftframe.event_log import EventLog, open_event_log, remove_event_logs
from raftframe.ids import ClientId, ServerId
from raftframe.membership import Change
from raftframe.messages import Message
from raftframe.server import END_TIMEOUT_S, Order, ServerError, Timing
from raftframe.server_state import DurableState, ServerState
from raftframe.server_status import Phase, ServerStatus
from raftframe.states.state_map import StandardStateMap
from raftframe.storage.memory import MemoryLogStore
from raftframe.timers import ClockAPI, PausableTimers

T = TypeVar("T")

PAUSE_TIMEOUT_S = 10.0


class DiskFactory(Protocol):
    """Creates the stores of a cluster's servers."""

    def __call__(self, server: ServerId, before: LogStoreAPI | None, *, losing_unsynced: bool) -> LogStoreAPI:
        """Return a store for *server*, which is about to start, with the content of *before*, its previous store.

        *before* is closed; it is None if the disk is empty. With *losing_unsynced*, writes that were not synced are
        lost.
        """


def memory_stores(server: ServerId, before: LogStoreAPI | None, *, losing_unsynced: bool) -> MemoryLogStore:
    """Create stores in memory. This is a `DiskFactory`."""
    if not isinstance(before, MemoryLogStore):
        return MemoryLogStore()
    return MemoryLogStore(before.synced if losing_unsynced else before.written)


@define(eq=False)
class _ServerSlot:
    """The parts of a server that survive when it goes down."""

    monitors: tuple[StateChangeMonitorAPI, ...]
    server: GatedServer | None = None
    store: LogStoreAPI | None = None
    loses_unsynced: bool = False
    rng: random.Random = field(factory=random.Random)


class PausingCluster(ServerCluster):
    """Real servers on threads, connected by a network in memory. See the module's docstring.

    seed: determines the election timeouts. Each server has a random generator of its own.
    stores: creates the disks.
    interceptor: sees each message at all six moments, and may drop, delay, hold or duplicate it.
    monitors: creates the monitors of a server, which are called after each of its steps.
    event_logs: the directory for the `EventLog` of each server; None for none.
    joining, learners: servers that wait to be added, and servers without a vote.
    """

    def __init__(
        self,
        servers: int | Sequence[ServerId],
        states: StandardStateMap,
        *,
        timing: Timing | None = None,
        seed: int = 0,
        clock: ClockAPI | None = None,
        stores: DiskFactory = memory_stores,
        interceptor: InterceptorAPI | None = None,
        monitors: Callable[[ServerId], Iterable[StateChangeMonitorAPI]] = lambda _: (),
        event_logs: Path | None = None,
        joining: Sequence[ServerId] = (),
        learners: Sequence[ServerId] = (),
    ) -> None:
        super().__init__(servers, joining, learners)
        self.states = states
        self.network = MemoryNetwork(clock=clock)
        self.gates = Gates(self.network, interceptor)
        self._timing, self._clock, self._stores = timing, clock, stores
        self._event_logs = event_logs
        remove_event_logs(event_logs, self.names)
        self._lifecycle_lock = threading.Lock()
        self._slots = {
            name: _ServerSlot(tuple(monitors(name)), rng=random.Random(f"{seed} {name}")) for name in self.names
        }

    # Status

    def server(self, name: ServerId) -> GatedServer:
        """Return the current server *name*, or the last one if it is down.

        Raise ServerError if it was never started, and KeyError for an unknown name.
        """
        server = self._slots[name].server
        if server is None:
            raise ServerError(f"{name} was never started: start it first")
        return server

    def phase(self, name: ServerId) -> Phase:
        """Return the phase of *name*."""
        server = self._slots[name].server
        return Phase.NEW if server is None else server.phase

    def status(self, name: ServerId) -> ServerStatus:
        """Return the current status of *name*."""
        return self.server(name).status()

    def statuses(self) -> dict[ServerId, ServerStatus]:
        """Return the status of every server that was ever started."""
        return {name: place.server.status() for name, place in self._slots.items() if place.server is not None}

    # Starting and ending

    def start(self, name: ServerId, *, paused: bool = False) -> None:
        """Start *name* from its disk. If *paused*, it takes no step before it is resumed.

        Raise ServerError if it is up, and any error of its storage.
        """
        with self._lifecycle_lock:
            self._start(name, paused=paused)

    restart = start

    def start_all(self) -> None:
        """Start every server that is down."""
        for name in self.names:
            if not self.phase(name).is_up:
                self.start(name)

    def stop(self, name: ServerId) -> None:
        """Stop *name* in an orderly way. If it is paused, its outbox is lost. A running leader with a real clock hands
        its leadership over first. Raise ServerError if it is not up.
        """
        with self._lifecycle_lock:
            self._up(name, "stop").stop(END_TIMEOUT_S)
            self._slots[name].loses_unsynced = False

    def stop_all(self) -> None:
        """Stop every server that is up, and the network. The cluster may be in any state, and can be started again."""
        failure: Exception | None = None
        for name in self.names:
            server = self._slots[name].server
            if server is not None:
                try:
                    server.stop(END_TIMEOUT_S, hand_over=False)
                except TimeoutError as error:  # raised after the other servers are stopped
                    failure = error
        self.network.close()
        if failure is not None:
            raise failure

    def crash(self, name: ServerId, *, losing_unsynced: bool = False) -> None:
        """Crash *name* and lose its outbox and inbox. With *losing_unsynced*, writes that were not synced are lost too.

        If the server was paused, the messages to it stay on the wire. Raise ServerError if it is not up.
        """
        with self._lifecycle_lock:
            self._crash(name, losing_unsynced=losing_unsynced)

    def regenerate(self, name: ServerId) -> None:
        """Replace *name* by a new server that starts from its disk, as after a crash. It is paused if the old one was
        paused.
        """
        with self._lifecycle_lock:
            phase = self.phase(name)
            if phase.is_up:
                self._crash(name, losing_unsynced=False)
            self._start(name, paused=phase is Phase.PAUSED)

    def wipe(self, name: ServerId) -> None:
        """Empty the disk of *name*. Raise ServerError if it is up."""
        with self._lifecycle_lock:
            if self.phase(name).is_up:
                raise self._phase_error(name, "crash or stop it before its disk is emptied")
            self._slots[name].store = None

    def _start(self, name: ServerId, *, paused: bool) -> None:
        place = self._slots[name]
        if self.phase(name).is_up:
            raise self._phase_error(name, "it cannot be started")
        place.store = self._stores(name, place.store, losing_unsynced=place.loses_unsynced)
        place.loses_unsynced = False
        place.server = GatedServer(
            name,
            self.configuration,
            self.states,
            store=place.store,
            comms=self.network.comms(name),
            timers=PausableTimers(self._clock, name=f"raftframe timers of {name}"),
            gates=self.gates,
            monitors=place.monitors,
            timing=self._timing,
            rng=place.rng,
            event_log=self._open_event_log(name),
        )
        self.gates.add(place.server, paused=paused)
        place.server.start()

    def _open_event_log(self, name: ServerId) -> EventLog | None:
        return open_event_log(self._event_logs, name, self.states.options)

    def _crash(self, name: ServerId, *, losing_unsynced: bool) -> None:
        self._up(name, "crash").crash(END_TIMEOUT_S)
        self._slots[name].loses_unsynced = losing_unsynced

    def _up(self, name: ServerId, verb: str) -> GatedServer:
        if not self.phase(name).is_up:
            raise self._phase_error(name, f"there is nothing to {verb}")
        return self.server(name)

    # Pausing

    def pause(self, name: ServerId, *, timeout_s: float = PAUSE_TIMEOUT_S) -> Pause:
        """Pause *name* and return when it rests. Raise ServerError unless it runs, and TimeoutError if it does not
        rest.
        """
        if self.phase(name) is not Phase.RUNNING:
            raise self._phase_error(name, "only a running server can be paused")
        return self._wait_complete(self.gates.close([name], "pause"), timeout_s)

    def pause_all(self, *, timeout_s: float = PAUSE_TIMEOUT_S) -> Pause:
        """Pause every server that is up and return when all rest. Raise TimeoutError, which names the servers that do
        not.
        """
        return self._wait_complete(self.gates.close(self.names, "pause all"), timeout_s)

    def resume(self, name: ServerId) -> None:
        """Resume *name* with the remaining time of its timers. Raise ServerError unless it is paused."""
        if self.phase(name) is not Phase.PAUSED:
            raise self._phase_error(name, "only a paused server can be resumed")
        self.gates.open([name])

    def resume_all(self) -> tuple[ServerId, ...]:
        """Resume every paused server and return their names."""
        return self.gates.open(self.names)

    def pause_on(
        self, trigger: PauseTrigger, server: ServerId | None = None, *, scope: Scope = "server", text: str | None = None
    ) -> PausePoint:
        """Pause *server* when it reaches *trigger*, once. If *server* is None, the first server that gets there pauses.

        With scope "all" every other server pauses too, before it handles or sends anything else. The `Pause` names the
        server and the message. Raise KeyError for an unknown server.
        """
        if server is not None:
            self._slots[server]
        point = PausePoint(trigger, server, scope, text if text is not None else str(trigger))
        self.gates.arm(point)
        return point

    def points(self) -> tuple[PausePoint, ...]:
        """Return the pause points that no server has reached."""
        return self.gates.points

    def forget_points(self, server: ServerId | None = None) -> tuple[PausePoint, ...]:
        """Disarm and return the pause points of *server* that were not reached. None stands for all points."""
        points = tuple(point for point in self.gates.points if server is None or point.server == server)
        self.gates.disarm(points)
        return points

    def on_pause(self, callback: Callable[[Pause], None]) -> None:
        """Call *callback* whenever a pause is complete, that is, when all its servers rest.

        The callback runs on the thread of the last server that came to rest, or on the pausing thread if the servers
        rested already. An exception in the callback is raised on that thread.
        """
        self.gates.on_pause.append(callback)

    def on_resume(self, callback: Callable[[tuple[ServerId, ...]], None]) -> None:
        """Call *callback* with the names of the servers that are about to resume. It runs on the resuming thread before
        they move.
        """
        self.gates.on_resume.append(callback)

    def _wait_complete(self, pause: Pause, timeout_s: float) -> Pause:
        """Wait for *pause*, except on a server's thread: that server can only rest after this call has returned."""
        threads = {server._thread for place in self._slots.values() if (server := place.server) is not None}
        return pause if threading.current_thread() in threads else pause.wait(timeout_s)

    # Inspecting and changing servers

    def state(self, name: ServerId) -> ServerState:
        """Return the latest state of *name* whose writes are synced."""
        return self.server(name).state

    def disk(self, name: ServerId) -> DurableState | None:
        """Return the content of the disk of *name*, synced or not; None if the store is not in memory."""
        store = self._slots[name].store
        return store.written if isinstance(store, MemoryLogStore) else None

    def set_state(self, name: ServerId, state: ServerState) -> None:
        """Replace the state of *name*, which must be paused. The new state is stored and synced, and timers follow its
        role.

        Raise ServerError unless the server is paused, and ValueError if *state* belongs to another server.
        """
        if self.phase(name) is not Phase.PAUSED:
            raise self._phase_error(name, "pause it before its state is changed")
        self.call(name, lambda server: server.replace_state(state))

    def call(self, name: ServerId, function: Callable[[GatedServer], T], *, timeout_s: float = PAUSE_TIMEOUT_S) -> T:
        """Call *function* with the server *name*, on its thread between two steps, and return the result.

        Raise any error of *function*, ServerError if *name* is not up, and TimeoutError.
        """
        server = self._up(name, "call")
        if server._thread is threading.current_thread():
            return function(server)
        return server.call(lambda: function(server)).result(timeout_s)

    def outbox(self, name: ServerId) -> tuple[Message, ...]:
        """Return the messages that *name* has sent and that have not left it. Empty unless the server is paused."""
        return self.call(name, GatedServer.outbox)

    def inbox(self, name: ServerId) -> tuple[Message, ...]:
        """Return the messages that have arrived at *name* and were not handled."""
        return self.call(name, GatedServer.inbox)

    def left_s(self, name: ServerId, timer: Timer) -> float | None:
        """Return the remaining seconds of *timer* of *name*; None if the timer is not running."""
        return self.server(name).timers.left_s(timer)

    # Driving servers

    def fire(self, name: ServerId, timer: Timer) -> None:
        """Make *timer* of *name* time out now, whether it runs or not. Raise ServerError if *name* is not up."""
        self._up(name, f"let {timer} time out on").fire(timer)

    def order(self, name: ServerId, order: Order) -> None:
        """Pass *order* to *name*. See `Server.order`. Raise ServerError if *name* is not up."""
        self._up(name, "order anything of").order(order)

    def submit(self, name: ServerId, operation: Hashable, *, client: ClientId, serial: int) -> Future[Outcome]:
        """Submit request *serial* of *client* to *name*. See `Server.submit`."""
        return self.server(name).submit(operation, client=client, serial=serial)

    def reconfigure(self, name: ServerId, change: Change, *, client: ClientId, serial: int) -> Future[Outcome]:
        """Ask *name* for *change* of the members. See `Server.reconfigure`."""
        return self.server(name).reconfigure(change, client=client, serial=serial)

    def settle(self, *, timeout_s: float) -> None:
        """Return when nothing moves: running servers have handled everything, and the wire has only messages that
        cannot move.

        Messages cannot move if they are held, or if their target is paused. When a timer fires, servers move again, so
        with running timers the quiet moment is short. Raise TimeoutError.
        """
        self.wait_until(self._is_settled, timeout_s=timeout_s, what="the cluster settles")

    def _is_settled(self) -> bool:
        """Return whether the running servers are idle and took no step while this method visited each thread.

        The counters are compared because a server that was visited first may receive a message from one that is visited
        later.
        """
        running = [self.server(name) for name in self.names if self.phase(name) is Phase.RUNNING]
        before = [server.status().counters for server in running]
        for server in running:
            wait([server.call(lambda: None)], PAUSE_TIMEOUT_S)
        idle = all(server.is_idle for server in running) and not self.network.may_move()
        return idle and [server.status().counters for server in running] == before
