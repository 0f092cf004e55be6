"""A cluster of real servers, one process each, connected by UDP. Tests can inspect, disturb and kill it.

    with ProcessCluster(3, partial(StandardStateMap, BankingApp()), codec=BANK_CODEC, data=directory) as cluster:
        cluster.start_all()
        leader = cluster.wait_for_leader()
        with cluster.client() as client:
            print(client.ask(Credit(10)))
        cluster.crash(leader)                        # kill -9
        cluster.partition([leader], ["s2", "s3"])    # the other methods are those of `clusters.pausing`
        cluster.restart(leader)                      # from its disk

Theory of operation
-------------------
`clusters.agent` runs in each process: the server, the gates in front of its socket, and the port for clients.
`clusters.control` is the pipe to it. Every method here is a call over that pipe, or a signal. This class also remembers
the cut links, holds and rules, and passes them to each process that starts.

A crash is SIGKILL. The process loses everything in memory, including the messages that waited on its wire, since
messages wait at their target. Synced data is on the disk. A pause closes the gate: the server takes no step, its timers
stop, and resuming causes no timeout. `freeze` is SIGSTOP: the process stops while time goes on, as on a machine that
hangs.

With *data*, logs are SQLite files in that directory. Without it, logs are in memory and end with their process. Such a
server has forgotten its vote, which breaks Raft, so `restart` starts it only with `empty=True`.

`stop_all` ends every process, whatever its state. Leaving the `with` block calls it. If this process dies first, the
servers end by themselves (see `clusters.agent`).
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any, Final, TypeVar, TypeVarTuple

from attrs import define, evolve, field

from raftframe.api.monitor import StateChangeMonitorAPI
from raftframe.client import Client
from raftframe.clusters import agent as on_agent
from raftframe.clusters import calls
from raftframe.clusters.agent import Agent, MessageRule, Paused, ServerSpec, StoreFactory, standard_store
from raftframe.clusters.base import ServerCluster
from raftframe.clusters.calls import Waiting
from raftframe.clusters.control import CALL_TIMEOUT_S, END_TIMEOUT_S, Remote, StartMethod
from raftframe.clusters.gates import GatedServer
from raftframe.clusters.pause_points import PauseTrigger, Scope
from raftframe.comms.keys import ClusterKey
from raftframe.comms.memory import Decision, LinkControl, MemoryNetwork, Predicate, WireMessage
from raftframe.comms.udp import Address, CommsStats, loopback_addresses
from raftframe.comms.wire import Codec
from raftframe.effects import Outcome, Timer
from raftframe.event_log import remove_event_logs
from raftframe.ids import ClientId, ServerId
from raftframe.private_files import make_private_folder
from raftframe.server import Order, ServerError, Timing
from raftframe.server_state import ServerState
from raftframe.server_status import Phase, ServerStatus
from raftframe.states.state_map import StandardStateMap
from raftframe.storage.faulty import DiskTrouble

T = TypeVar("T")
Ts = TypeVarTuple("Ts")

LEADER_TIMEOUT_S: Final = 10.0
TIMING: Final = Timing(election_timeout_s=(0.3, 0.6), heartbeat_s=0.05)
"""Longer timeouts than for threads, because processes may have to wait for a core."""


@define(eq=False)
class RemotePoint:
    """A pause point in a server's process. See `ProcessCluster.pause_on`."""

    text: str
    scope: Scope
    others: tuple[Future[Any], ...] = ()
    paused: Paused | None = None
    _reached: threading.Event = field(factory=threading.Event)

    @property
    def reached(self) -> bool:
        """Return whether the server has reached this point."""
        return self._reached.is_set()

    def reach(self, paused: Paused, others: Iterable[Future[Any]]) -> None:
        """Note that the server has reached this point, and that *others* are about to pause with it."""
        self.paused, self.others = paused, tuple(others)
        self._reached.set()

    def wait(self, timeout_s: float) -> Paused:
        """Return the pause when every server in scope rests. Raise TimeoutError if the server does not get here in
        time.
        """
        if not self._reached.wait(timeout_s) or self.paused is None:
            raise TimeoutError(f"no server reached the pause point {self.text!r} in {timeout_s:g} s")
        for other in self.others:
            other.result(CALL_TIMEOUT_S)
        return self.paused


@define(eq=False)
class _ProcessSlot:
    """The parts of a server that survive when its process ends. `is_new` permits it to create its log: it has never
    run.
    """

    is_new: bool
    remote: Remote | None = None
    phase: Phase = Phase.NEW  # valid while there is no process
    reason: str = ""
    incarnations: int = 0
    last: ServerStatus | None = None


def _unchanged(spec: ServerSpec) -> ServerSpec:
    return spec


class ProcessCluster(ServerCluster, LinkControl):
    """Servers as processes. See the module's docstring.

    states: creates the rules, with the application, in each process; a function of a module, or a `partial` of one.
    codec: knows the application's classes.
    data: the directory for the logs, or None for logs in memory. If it has any log, it must have that of each server.
    store: opens a server's store in its process.
    monitors: creates the monitors of a server in its process. What they pass to `Agent.send_news` arrives at *on_news*,
    with the server's name, on a thread of this cluster.
    addresses, key: by default free ports of the loopback interface, and a random key.
    prepare: changes the specification of each process before it starts.
    event_logs: the directory for the `EventLog` of each server; None for none.
    method: how processes are started. `forkserver` is faster, but its processes cannot use the main module.
    joining, learners: servers that wait to be added, and servers without a vote.
    """

    def __init__(
        self,
        servers: int | Sequence[ServerId],
        states: Callable[[], StandardStateMap],
        *,
        codec: Codec | None = None,
        data: Path | str | None = None,
        timing: Timing = TIMING,
        seed: int = 0,
        cluster: str = "raftframe",
        key: ClusterKey | None = None,
        addresses: Mapping[ServerId, Address] | None = None,
        store: StoreFactory = standard_store,
        monitors: Callable[[Agent], Iterable[StateChangeMonitorAPI]] | None = None,
        on_news: Callable[[ServerId, Any], None] | None = None,
        prepare: Callable[[ServerSpec], ServerSpec] = _unchanged,
        event_logs: Path | None = None,
        method: StartMethod = "spawn",
        joining: Sequence[ServerId] = (),
        learners: Sequence[ServerId] = (),
    ) -> None:
        super().__init__(servers, joining, learners)
        self.addresses = dict(addresses) if addresses is not None else loopback_addresses(self.names)
        self.cluster, self.key = cluster, key or ClusterKey.random()
        self.codec = codec or Codec()
        self.data = None if data is None else Path(data)
        self._seed, self._on_news, self._prepare = seed, on_news, prepare
        self._make_spec = partial(
            ServerSpec, states=states, store=store, timing=timing, monitors=monitors, event_logs=event_logs
        )
        self._method: StartMethod = method
        is_new = self.data is None or not any(self.data.glob("*.sqlite"))
        if is_new:
            remove_event_logs(event_logs, self.names)
        self._slots = {name: _ProcessSlot(is_new) for name in self.names}
        self._cut: frozenset[tuple[ServerId, ServerId]] = frozenset()
        self._holds: dict[str, Predicate] = {}
        self._rules: dict[str, MessageRule] = {}
        self._disks: dict[ServerId, DiskTrouble] = {}
        self._points: dict[int, RemotePoint] = {}
        self._numbers = count(1)
        self._lifecycle_lock = threading.RLock()
        self._starter: ThreadPoolExecutor | None = None

    # Status

    def pid(self, name: ServerId) -> int | None:
        """Return the process id of *name*, or None if it is down."""
        remote = self._slots[name].remote
        return remote.pid if remote is not None and remote.alive else None

    def is_up(self, name: ServerId) -> bool:
        """Return whether *name* has a process, in whatever state."""
        return self.pid(name) is not None

    def phase(self, name: ServerId) -> Phase:
        """Return the phase of *name*. A frozen process counts as paused."""
        return self.status(name).phase

    def status(self, name: ServerId, *, timeout_s: float = CALL_TIMEOUT_S) -> ServerStatus:
        """Return the status of *name*; for a server that is down or frozen, the last known one.

        Raise ServerError if it was never started, and TimeoutError.
        """
        return self._status(name, self._ask_status(name), timeout_s)

    def statuses(self, *, timeout_s: float = CALL_TIMEOUT_S) -> dict[ServerId, ServerStatus]:
        """Return the status of every server that was ever started. The servers are asked at the same time."""
        pending = {name: self._ask_status(name) for name in self.names if self._slots[name].incarnations}
        return {name: self._status(name, future, timeout_s) for name, future in pending.items()}

    def state(self, name: ServerId) -> ServerState:
        """Return the latest state of *name* whose writes are synced. The server must be up."""
        return self.ask(name, calls.state)

    def comms_stats(self, name: ServerId) -> CommsStats:
        """Return the statistics of the socket of *name*, which must be up."""
        return self.ask(name, calls.comms_stats)

    def client(
        self,
        *,
        name: ClientId | None = None,
        repeatable: Callable[[Hashable], bool] = lambda _: False,
        opening: Hashable | None = None,
    ) -> Client:
        """Return a new client of this cluster, which the caller must close. Cut links do not affect clients."""
        return Client(
            self.addresses,
            cluster=self.cluster,
            key=self.key,
            codec=self.codec,
            name=name,
            repeatable=repeatable,
            opening=opening,
        )

    # Starting and ending

    def start(self, name: ServerId, *, paused: bool = False, empty: bool = False) -> None:
        """Start *name* from its disk, or with an *empty* one, and return when it runs.

        If *paused*, it takes no step before it is resumed. Raise ServerError if it is up or has lost its disk, and
        CommsError or StorageError if it cannot start.
        """
        with self._lifecycle_lock:
            self._begin(name, paused=paused, empty=empty)
            self._wait_ready([name])

    restart = start

    def admit(self, name: ServerId) -> Address:
        """Make *name* a joining server, not started, and return its address. The running servers learn that from the
        change which adds it. Raise ServerError if the name is taken.
        """
        with self._lifecycle_lock:
            if name in self.names:
                raise ServerError(f"{name} exists already: choose another name")
            while (address := loopback_addresses([name])[name]) in self.addresses.values():
                pass  # the port of a server that is down
            self.addresses[name], self._slots[name] = address, _ProcessSlot(is_new=True)
            self.joining = (*self.joining, name)
            return address

    def start_all(self, names: Iterable[ServerId] | None = None) -> None:
        """Start every server that is down, or every one among *names*, all at the same time."""
        with self._lifecycle_lock:
            down = [name for name in (self.names if names is None else names) if not self.is_up(name)]
            for name in down:
                self._begin(name, paused=False, empty=False)
            self._wait_ready(down)

    def stop(self, name: ServerId) -> None:
        """Stop *name* in an orderly way. Raise ServerError if it is not up, and TimeoutError if it had to be killed."""
        with self._lifecycle_lock:
            remote = self._up(name, "stop")
            self._slots[name].last = self.status(name)
            if remote.frozen:
                remote.thaw()
            stopping = remote.ask(on_agent.stop, True)
            try:
                stopping.result(END_TIMEOUT_S)
                remote.join()
            finally:
                self._end(name, Phase.STOPPED, "")

    def stop_all(self) -> None:
        """End every process, by SIGKILL if it does not stop in an orderly way. The cluster can be started again."""
        with self._lifecycle_lock:
            remotes = [place.remote for place in self._slots.values() if place.remote is not None]
            try:
                wait([remote.ask(on_agent.stop) for remote in remotes], END_TIMEOUT_S)
            finally:
                self.kill_all()

    def kill_all(self) -> None:
        """End every process at once by SIGKILL. The cluster can be started again from its disks."""
        with self._lifecycle_lock, ExitStack() as last:
            last.callback(self._dismiss_starter)
            for name in self.names:
                if self._slots[name].remote is not None:
                    last.callback(self._end, name, Phase.STOPPED, "")

    def crash(self, name: ServerId) -> None:
        """Kill the process with SIGKILL and return when it has ended. Raise ServerError if it is not up."""
        with self._lifecycle_lock:
            self._up(name, "crash")
            self._end(name, Phase.CRASHED, "killed")

    def freeze(self, name: ServerId) -> None:
        """Stop the process with SIGSTOP, while time goes on. Raise ServerError if it is not up."""
        with self._lifecycle_lock:
            self._slots[name].last = self.status(name)
            self._up(name, "freeze").freeze()

    def thaw(self, name: ServerId) -> None:
        """Continue the process with SIGCONT. Raise ServerError unless *name* is frozen."""
        remote = self._up(name, "thaw")
        if not remote.frozen:
            raise ServerError(f"{name} is not frozen")
        remote.thaw()

    def wipe(self, name: ServerId) -> None:
        """Empty the disk of *name*. Raise ServerError if it is up."""
        with self._lifecycle_lock:
            if self.is_up(name):
                raise self._phase_error(name, "crash or stop it before its disk is emptied")
            self._slots[name].incarnations, self._slots[name].is_new = 0, True
            if self.data is not None:
                for file in sorted(self.data.glob(f"{name}.sqlite*")):
                    file.unlink()

    def set_disk(self, name: ServerId, trouble: DiskTrouble | None) -> None:
        """Give the disk of *name* a fault, or remove it. The fault outlasts restarts.

        Raise ServerError if the server is up and the cluster was created without `store=faulty_store`.
        """
        if self.is_up(name):
            self.ask(name, calls.set_disk, trouble)
        self._disks.pop(name, None)
        if trouble is not None:
            self._disks[name] = trouble

    # Pausing

    def pause(self, name: ServerId) -> None:
        """Pause *name* and return when it rests. Raise ServerError unless it runs."""
        phase = self.phase(name)
        if phase is not Phase.RUNNING:
            raise ServerError(f"{name} is {phase}: only a running server can be paused")
        self.ask(name, calls.pause)

    def pause_all(self) -> None:
        """Pause every server that is up and return when all rest. They do not pause at the same instant."""
        for pending in self._ask_all("pause", calls.pause).values():
            pending.result(CALL_TIMEOUT_S)

    def resume(self, name: ServerId) -> None:
        """Resume *name* with the remaining time of its timers. Raise ServerError unless it is paused."""
        if not self.ask(name, calls.resume):
            raise self._phase_error(name, "only a paused server can be resumed")

    def resume_all(self) -> tuple[ServerId, ...]:
        """Resume every paused server and return their names."""
        pending = self._ask_all("resume", calls.resume)
        return tuple(name for name, going in pending.items() if going.result(CALL_TIMEOUT_S))

    def pause_on(self, trigger: PauseTrigger, server: ServerId, *, scope: Scope = "server") -> RemotePoint:
        """Pause *server*, which must be up, when it reaches *trigger*, once. Predicates in *trigger* are pickled.

        With scope "all" the other servers are paused when this process learns of it. They may take steps until then.
        """
        with self._lifecycle_lock:
            number = next(self._numbers)
            point = self._points[number] = RemotePoint(str(trigger), scope)
        self.ask(server, Agent.arm, number, trigger, str(trigger))
        return point

    # Messages

    def cut_exactly(self, links: Iterable[tuple[ServerId, ServerId]]) -> None:
        """Cut exactly *links*, and no others."""
        self._cut = frozenset(links)
        self._call_all(calls.cut_exactly, self._cut)

    @property
    def cut_links(self) -> frozenset[tuple[ServerId, ServerId]]:
        """Return every cut link."""
        return self._cut

    def hold(self, name: str, matches: Predicate) -> None:
        """Keep the messages that match on the wire until `release`. *matches* is pickled."""
        self._holds[name] = matches
        self._call_all(Agent.hold, name, matches)

    def release(self, name: str) -> None:
        """End the hold *name*. Raise KeyError if there is none."""
        del self._holds[name]
        self._call_all(calls.release, name)

    def rule(self, name: str, matches: Predicate, decision: Decision, *, share: float = 1.0) -> None:
        """Drop, delay or duplicate the messages that match, or a random *share* of them, until `end_rule`. *matches* is
        pickled.
        """
        self._rules[name] = MessageRule(matches, decision, share)
        self._call_all(Agent.set_rule, name, self._rules[name])

    def end_rule(self, name: str) -> None:
        """End the rule *name*. Raise KeyError if there is none."""
        del self._rules[name]
        self._call_all(Agent.set_rule, name, None)

    def wire(self, *servers: ServerId) -> tuple[Waiting, ...]:
        """Return the messages on the wire to *servers*, or to all servers, in the order in which they would arrive."""
        return tuple(each for name in servers or self.names if self.is_up(name) for each in self.ask(name, calls.wire))

    def deliver(self, waiting: Waiting) -> bool:
        """Deliver *waiting* now, even if it is held. Return whether it was still on the wire."""
        return self._change_wire(waiting, MemoryNetwork.deliver)

    def drop(self, waiting: Waiting) -> bool:
        """Lose *waiting*. Return whether it was still on the wire."""
        return self._change_wire(waiting, MemoryNetwork.drop)

    def duplicate(self, waiting: Waiting) -> bool:
        """Put a copy of *waiting* right behind it. Return whether it was still on the wire."""
        return self._change_wire(waiting, MemoryNetwork.duplicate)

    def delay(self, waiting: Waiting, seconds: float) -> bool:
        """Keep *waiting* on the wire for *seconds* from now. Return whether it was still there."""
        return self._change_wire(waiting, partial(MemoryNetwork.delay, seconds=seconds))

    def _change_wire(self, waiting: Waiting, change: Callable[[MemoryNetwork, WireMessage], object]) -> bool:
        return self.ask(waiting.server, calls.change_wire, waiting.number, change)

    # Driving servers

    def submit(self, name: ServerId, operation: Hashable, *, client: ClientId, serial: int) -> Future[Outcome]:
        """Submit request *serial* of *client* to *name*. See `Server.submit`.

        If the process ends first, the future gets a ServerError, and the outcome is unknown.
        """
        return self.begin(name, calls.submit, operation, client, serial)

    def fire(self, name: ServerId, timer: Timer) -> None:
        """Make *timer* of *name* time out now, whether it runs or not."""
        self.ask(name, calls.fire, timer)

    def order(self, name: ServerId, order: Order) -> None:
        """Pass *order* to *name*. See `Server.order`."""
        self.ask(name, calls.order, order)

    def ask(self, name: ServerId, function: Callable[[Agent, *Ts], T], *args: *Ts) -> T:
        """Call *function* with the agent of *name* and *args*, on the main thread of its process, and return the
        result.

        *function* must belong to a module. Raise any error of *function*, ServerError if *name* is not up, and
        TimeoutError.
        """
        return self._up(name, "ask").ask(function, *args).result(CALL_TIMEOUT_S)

    def begin(self, name: ServerId, function: Callable[[Agent, *Ts], Future[T]], *args: *Ts) -> Future[T]:
        """Call a *function* that returns a future, as `ask` does, but do not wait. The returned future gets the same
        result.
        """
        return self._up(name, "ask").ask_for_future(function, *args)

    def call(self, name: ServerId, function: Callable[[GatedServer], T]) -> T:
        """Call *function* with the server *name*, on its thread between two steps, and return the result.

        *function* must belong to a module.
        """
        return self._up(name, "call").ask_for_future(calls.call, function).result(CALL_TIMEOUT_S)

    def wait_for_leader(self, *, timeout_s: float = LEADER_TIMEOUT_S) -> ServerId:
        """Return the running server that leads as soon as there is one. Raise TimeoutError."""
        self.wait_until(lambda: self._leader(Phase.RUNNING), timeout_s=timeout_s, what="a running server leads")
        return self._leader(Phase.RUNNING) or self.wait_for_leader(timeout_s=timeout_s)

    # Internals

    def _begin(self, name: ServerId, *, paused: bool, empty: bool) -> None:
        place = self._slots[name]
        if self.is_up(name):
            raise self._phase_error(name, "it cannot be started")
        self._note_end(name)
        if empty:
            self.wipe(name)
        if self.data is None and place.incarnations:
            raise ServerError(
                f"the log of {name} was in memory and is gone: only start(..., empty=True) lets it forget its vote"
            )
        if self.data is not None:
            make_private_folder(self.data)
        spec = self._prepare(self._spec(name, place, paused))
        place.remote = Remote(spec, self._thread(), partial(self._take_news, name), self._method)

    def _spec(self, name: ServerId, place: _ProcessSlot, paused: bool) -> ServerSpec:
        return self._make_spec(
            identity=name,
            addresses=dict(self.addresses),
            configuration=self.configuration,
            cluster=self.cluster,
            key=self.key,
            codec=self.codec,
            data=self.data,
            create=place.is_new and not (self.data is not None and (self.data / f"{name}.sqlite").exists()),
            seed=f"{self._seed} {name} {place.incarnations}",
            paused=paused,
            cut=self._cut,
            holds=dict(self._holds),
            rules=dict(self._rules),
            disk=self._disks.get(name),
        )

    def _wait_ready(self, names: Sequence[ServerId]) -> None:
        """Return when all of *names* run. If some cannot start, wait for the others and then raise the first error."""
        failure: BaseException | None = None
        for name in names:
            place = self._slots[name]
            assert place.remote is not None
            try:
                place.last = place.remote.wait_ready()
                place.incarnations, place.is_new = place.incarnations + 1, False
            except BaseException as error:
                place.remote, place.phase, place.reason = None, Phase.FAILED, str(error)
                failure = failure or error
        if failure is not None:
            raise failure

    def _thread(self) -> ThreadPoolExecutor:
        """Return the thread that starts processes. When it ends, they are killed; see `clusters.agent`."""
        if self._starter is None:
            self._starter = ThreadPoolExecutor(1, thread_name_prefix="raftframe starter")
        return self._starter

    def _dismiss_starter(self) -> None:
        if self._starter is not None:
            self._starter.shutdown()
            self._starter = None

    def _up(self, name: ServerId, verb: str) -> Remote:
        remote = self._slots[name].remote
        if remote is None or not remote.alive:
            self._note_end(name)
            raise ServerError(f"{name} is {self._slots[name].phase}: there is nothing to {verb}")
        return remote

    def _note_end(self, name: ServerId) -> None:
        """Record it if the process of *name* has ended by itself."""
        place = self._slots[name]
        if place.remote is not None and not place.remote.alive:
            code = place.remote.exit_code
            self._end(name, Phase.CRASHED, f"its process ended with {code}")

    def _end(self, name: ServerId, phase: Phase, reason: str) -> None:
        """Kill the process of *name* if it still exists, and record *phase* and *reason*."""
        place = self._slots[name]
        if place.remote is not None:
            place.remote.kill()
            place.remote = None
        place.phase, place.reason = phase, reason

    def _ask_status(self, name: ServerId) -> Future[ServerStatus] | None:
        remote = self._slots[name].remote
        return None if remote is None or remote.frozen or not remote.alive else remote.ask(calls.status)

    def _status(self, name: ServerId, pending: Future[ServerStatus] | None, timeout_s: float) -> ServerStatus:
        place = self._slots[name]
        if pending is not None:
            try:
                place.last = pending.result(timeout_s)
                return place.last
            except ServerError:  # the process has ended since the call
                pass
        frozen_now = place.remote is not None and place.remote.frozen
        if not frozen_now:
            self._note_end(name)
        if place.last is None:
            raise ServerError(f"{name} was never started: start it first")
        phase, reason = (Phase.PAUSED, "frozen by SIGSTOP") if frozen_now else (place.phase, place.reason)
        return evolve(place.last, phase=phase, reason=reason)

    def _ask_all(self, verb: str, function: Callable[[Agent, *Ts], T], *args: *Ts) -> dict[ServerId, Future[T]]:
        return {name: self._up(name, verb).ask(function, *args) for name in self.names if self.is_up(name)}

    def _call_all(self, function: Callable[[Agent, *Ts], T], *args: *Ts) -> None:
        """Call *function* in every process that is up. Ignore processes that end during the call."""
        for name, future in self._ask_all("tell", function, *args).items():
            try:
                future.result(CALL_TIMEOUT_S)
            except ServerError:
                if self.is_up(name):
                    raise

    def _take_news(self, name: ServerId, news: Any) -> None:
        """Handle news from the agent of *name*. Runs on the reading thread of its `Remote`."""
        if not isinstance(news, Paused):
            if self._on_news is not None:
                self._on_news(name, news)
            return
        point = self._points.pop(news.point, None) if news.point is not None else None
        if point is not None:
            others = [other for other in self.names if other != name and point.scope == "all" and self.is_up(other)]
            point.reach(news, [self._up(other, "pause").ask(calls.pause) for other in others])
