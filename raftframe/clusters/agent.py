"""Runs one server in its own process, with gates in front of its socket and a control channel to the parent process.

Theory of operation
-------------------
The process runs a `GatedServer` (`clusters.gates`). The server is connected to a private network in memory
(`comms.memory`), the *switchboard*. On this network, the UDP socket takes the place of every other server:

    server ──send──▶ switchboard ──▶ socket ═══ UDP ═══▶ socket ──▶ switchboard ──▶ server
                     (the source's)                                 (the target's)

So tests can do everything to a message that a network in memory can do. Messages wait at their target: holds, delays,
copies and rules of a process apply to the messages *to* its server. Links are cut on both sides. Without interference,
the switchboard costs one dictionary look-up for each message.

The control channel is a pipe. Each `AgentCall` names a function of a module, which the process imports, and its
arguments. The function is called with the `Agent`, and its result or exception is sent back. Calls run one after the
other on the main thread, so they must return quickly. A slow call returns a `Future`, whose result is sent when it is
ready. `Agent.send_news` sends messages that answer no call. The pipe is private to two processes that trust each other,
so it can use pickle.

No orphans
----------
A server's process must never outlive its cluster. Normally the pipe ends when the parent ends, and the process then
exits. A process that is stopped by SIGSTOP cannot notice that, so there are two more mechanisms:

* The process leads its own process group. When POSIX finds a stopped process in an orphaned group, it sends SIGHUP and
  SIGCONT. The separate group also keeps the terminal's Ctrl-C away from the servers.
* On Linux the process asks to be killed when the thread that started it ends. The parent therefore starts processes on
  a thread that lives as long as the cluster.

If Python's fork server started the process, the fork server is the parent, and it exits when no process holds its pipe
any more. This process therefore closes its copy of that pipe.
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import multiprocessing
import os
import random
import signal
import sys
import threading
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import CancelledError, Future
from functools import partial
from multiprocessing import forkserver
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, Final, Protocol

from attrs import field, frozen

from raftframe.api.monitor import StateChangeMonitorAPI
from raftframe.api.storage import LogStoreAPI
from raftframe.client.port import ClientPort
from raftframe.clusters.gates import GatedServer, Gates
from raftframe.clusters.pause_points import Pause, PausePoint, PauseTrigger
from raftframe.comms.keys import ClusterKey
from raftframe.comms.memory import PASS, Decision, MemoryComms, MemoryNetwork, MessageStage, Predicate
from raftframe.comms.udp import Address, UDPComms
from raftframe.comms.wire import Codec
from raftframe.configuration import Configuration
from raftframe.event_log import open_event_log
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import Message
from raftframe.server import Timing
from raftframe.states.state_map import StandardStateMap
from raftframe.storage.faulty import DiskTrouble, FaultyLogStore
from raftframe.storage.memory import MemoryLogStore
from raftframe.storage.sqlite import SqliteLogStore
from raftframe.timers import ClockAPI, MonotonicClock, PausableTimers

COLLECT_AFTER: Final = (50_000, 20, 100)
"""Thresholds of Python's garbage collector. Steps create no reference cycles, and each full collection would traverse
the whole log, which may have a million entries.
"""
SWITCH_INTERVAL_S: Final = 0.001  # so that threads that move bytes wait only briefly for the thread that computes
_KILLED_WITH_PARENT: Final = 1  # prctl's PR_SET_PDEATHSIG
_STOP_TIMEOUT_S: Final = 5.0
READY: Final = 0
NEWS: Final = -1


class StoreFactory(Protocol):
    """Opens the store of a server, in the server's process.

    It must be a function of a module, or a `partial` of one, because it is pickled.
    """

    def __call__(self, spec: ServerSpec, /) -> LogStoreAPI:
        """Return the store of the server that *spec* describes."""


@frozen
class MessageRule:
    """Applies *decision* to a random *share* of the incoming messages that match."""

    matches: Predicate
    decision: Decision
    share: float = 1.0


@frozen(kw_only=True)
class ServerSpec:
    """Everything that a process needs to run one server.

    It is pickled, so functions and classes in it must belong to modules.
    """

    identity: ServerId
    addresses: Mapping[ServerId, Address]
    cluster: str
    key: ClusterKey
    codec: Codec
    states: Callable[[], StandardStateMap]
    store: StoreFactory
    data: Path | None
    create: bool
    timing: Timing
    seed: str
    monitors: Callable[[Agent], Iterable[StateChangeMonitorAPI]] | None = None
    clock: Callable[[], ClockAPI] | None = None  # creates the clock of the timers; None: real time
    rng: random.Random | None = None  # draws the election timeouts; None: a generator seeded with `seed`
    paused: bool = False
    cut: frozenset[tuple[ServerId, ServerId]] = frozenset()
    holds: Mapping[str, Predicate] = field(factory=dict)
    rules: Mapping[str, MessageRule] = field(factory=dict)
    disk: DiskTrouble | None = None  # only `faulty_store` uses it
    event_logs: Path | None = None  # the folder for the server's `EventLog`; None: none
    configuration: Configuration | None = None  # the first one; None: every server of `addresses` votes

    @property
    def file(self) -> Path | None:
        """Return the path of the server's log, or None if the log is in memory."""
        return None if self.data is None else self.data / f"{self.identity}.sqlite"


def standard_store(spec: ServerSpec) -> LogStoreAPI:
    """Open an SQLite store if the cluster has a data directory, else a store in memory. This is a `StoreFactory`."""
    if spec.file is None:
        return MemoryLogStore()
    return SqliteLogStore(spec.file, cluster=spec.cluster, identity=spec.identity, codec=spec.codec, create=spec.create)


def faulty_store(spec: ServerSpec, /, *, store: StoreFactory = standard_store) -> LogStoreAPI:
    """Open *store* on a disk that can have faults. This is a `StoreFactory`; see `ProcessCluster.set_disk`."""
    return FaultyLogStore(store(spec), trouble=spec.disk)


@frozen
class AgentCall:
    """A call to an agent. `number` starts at 1."""

    number: int
    function: Callable[..., Any]
    arguments: tuple[Any, ...]


@frozen
class AgentReport:
    """A message from an agent.

    `number` is that of the call whose result or exception `value` is. It is READY for the result of starting, and NEWS
    for messages that answer no call.
    """

    number: int
    value: Any
    failed: bool = False


class Switchboard:
    """Connects the server to *network*, and *network* to the socket *outside*. Implements
    `raftframe.api.comms.CommsAPI`.
    """

    def __init__(
        self, identity: ServerId, servers: Iterable[ServerId], network: MemoryNetwork, outside: UDPComms
    ) -> None:
        self._identity, self._servers = identity, tuple(servers)
        self._network, self._outside = network, outside
        self.codec, self.message_bytes = outside.codec, outside.message_bytes
        self._inside = network.comms(identity)
        self._peers: dict[ServerId, MemoryComms] = {}
        self.send: Callable[[Message], None] = network.send
        self.problem_with_change = outside.problem_with_change

    def start(self, receive: Callable[[Message], None]) -> None:
        """Connect the server, then the socket, so that no message arrives before the server is there."""
        self._inside.start(receive)
        for server in self._servers:
            self._connect(server)
        self._outside.start(self._arrive)

    def use_members(self, configuration: Configuration) -> None:
        """Let the socket take the place of the members that were added, too."""
        self._outside.use_members(configuration)
        for server, _address in configuration.addresses:
            self._connect(server)

    def stop(self) -> None:
        """Close the socket, then disconnect the server."""
        self._outside.stop()
        for comms in (self._inside, *self._peers.values()):
            comms.stop()

    def _arrive(self, message: Message) -> None:
        self._connect(message.source)  # it may be a stranger, which gets a response
        self._network.send(message)

    def _connect(self, server: ServerId) -> None:
        if server not in self._peers and server != self._identity:
            self._peers[server] = self._network.comms(server)
            self._peers[server].start(self._outside.send)


class MessageRules:
    """Applies rules to the messages to *identity*. Implements `raftframe.comms.memory.InterceptorAPI`.

    The first rule that matches decides. Rules run when a message enters the switchboard, which happens once. At the
    later moments the same message may be seen several times, and a share of 10 % would then drop more than that.
    """

    def __init__(self, identity: ServerId, rules: Mapping[str, MessageRule], seed: str) -> None:
        self._identity = identity
        self._rng = random.Random(seed)
        self.rules = dict(rules)

    def intercept(self, moment: MessageStage, message: Message) -> Decision:
        """Return the decision of the first rule that applies to *message*."""
        if moment is MessageStage.BEFORE_SENDING and message.target == self._identity:
            for rule in tuple(self.rules.values()):
                if rule.matches(message) and self._rng.random() < rule.share:
                    return rule.decision
        return PASS


class Agent:
    """The server of this process and everything around it. Functions called over the control channel get it as an
    argument.

    *send_news* accepts any value that can be pickled. Raise CommsError and StorageError as the parts do.
    """

    def __init__(self, spec: ServerSpec, tell: Callable[[Any], None]) -> None:
        self.spec = spec
        self.send_news = tell
        self.points: dict[int, PausePoint] = {}  # those that were not reached yet
        self.network = MemoryNetwork()
        self.network.cut_exactly(spec.cut)
        self.gates = Gates(self.network)
        self.rules = MessageRules(spec.identity, spec.rules, spec.seed)
        self.clock = MonotonicClock() if spec.clock is None else spec.clock()
        self.monitors = () if spec.monitors is None else tuple(spec.monitors(self))
        identity, addresses = spec.identity, spec.addresses
        self.store = spec.store(spec)
        self.outside = UDPComms(identity, addresses, cluster=spec.cluster, key=spec.key, codec=spec.codec)
        states = spec.states()
        self.server = GatedServer(
            identity,
            spec.configuration or Configuration(addresses),
            states,
            store=self.store,
            comms=Switchboard(identity, addresses, self.network, self.outside),
            timers=PausableTimers(self.clock, name=f"timers of {identity}"),
            gates=self.gates,
            monitors=self.monitors,
            timing=spec.timing,
            rng=spec.rng or random.Random(spec.seed),
            event_log=open_event_log(spec.event_logs, identity, states.options),
        )
        self.port = ClientPort(self.server, addresses[identity], cluster=spec.cluster, key=spec.key, codec=spec.codec)

    def start(self) -> None:
        """Start the server, then its port for clients."""
        for name, matches in self.spec.holds.items():
            self.hold(name, matches)
        self._update_interceptor()
        self.gates.on_pause.append(self._report_pause)
        self.gates.add(self.server, paused=self.spec.paused)
        self.server.start()
        self.port.start()

    def stop(self, hand_over: bool = False) -> None:
        """Stop the server, then the port for clients, which sends the last outcomes."""
        try:
            self.server.stop(_STOP_TIMEOUT_S, hand_over=hand_over)
        finally:
            self.port.stop()
        self.network.close()

    def hold(self, name: str, matches: Predicate) -> None:
        """Hold the messages to this server that match, from now on."""
        # Messages to other servers must leave through the socket, since they are held at their targets.
        self.network.hold(name, lambda message: message.target == self.spec.identity and matches(message))

    def set_rule(self, name: str, rule: MessageRule | None) -> None:
        """Set the rule *name*, or remove it if *rule* is None."""
        self.rules.rules.pop(name, None)
        if rule is not None:
            self.rules.rules[name] = rule
        self._update_interceptor()

    def _update_interceptor(self) -> None:
        self.gates.set_interceptor(self.rules if self.rules.rules else None)

    def arm(self, number: int, trigger: PauseTrigger, text: str) -> None:
        """Pause at *trigger*, once, and report it with *number*."""
        self.points[number] = PausePoint(trigger, self.spec.identity, "server", text)
        self.gates.arm(self.points[number])

    def _report_pause(self, pause: Pause) -> None:
        point = next((number for number, armed in self.points.items() if armed is pause.point), None)
        if point is not None:
            del self.points[point]
        self.send_news(Paused(self.spec.identity, pause.reason, point, pause.message, pause.marks))


@frozen
class Paused:
    """News: *server* has paused. If it reached a pause point, *point* is the number of that point.

    *message* and *marks* are those of its `Pause`.
    """

    server: ServerId
    reason: str
    point: int | None
    message: Message | None = None
    marks: tuple[Mark, ...] = ()


class _Channel:
    """The agent's end of the control channel. Any thread may report."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._sending = threading.Lock()

    def report(self, number: int, value: object, *, failed: bool = False) -> None:
        """Send a report. A value that cannot be pickled is replaced by an error with its text. If the parent is gone,
        do nothing.
        """
        with self._sending, contextlib.suppress(OSError):
            try:
                self._connection.send(AgentReport(number, value, failed))
            except OSError:
                raise
            except Exception as error:  # pickle raises many types of errors
                problem = RuntimeError(f"{value!r:.500} cannot be sent to another process: {error!r:.500}")
                self._connection.send(AgentReport(number, problem, failed=True))

    def calls(self) -> Iterable[AgentCall]:
        """Yield each call until the other end of the pipe is gone."""
        with contextlib.suppress(EOFError, OSError):
            while True:
                yield self._connection.recv()


def main(spec: ServerSpec, connection: Connection) -> None:
    """Run the server of *spec* until the parent calls `stop` or ends. This is the main function of the process."""
    _die_with_parent()
    os.dup2(2, 1)  # standard output is the parent's, who may write JSON to it
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    gc.set_threshold(*COLLECT_AFTER)
    channel = _Channel(connection)
    try:
        agent = Agent(spec, partial(channel.report, NEWS))
        agent.start()
    except BaseException as error:
        channel.report(READY, error, failed=True)
        _exit(1)
    channel.report(READY, agent.server.status())
    for call in channel.calls():
        _execute(call, agent, channel)
    _exit(1)


def stop(agent: Agent, hand_over: bool = False) -> None:
    """Stop the server in an orderly way. The process exits after it has reported the result."""
    agent.stop(hand_over)


def _execute(call: AgentCall, agent: Agent, channel: _Channel) -> None:
    try:
        value = call.function(agent, *call.arguments)
    except Exception as error:  # raised again in the parent
        channel.report(call.number, error, failed=True)
    else:
        if isinstance(value, Future):
            value.add_done_callback(partial(_report_future, call.number, channel))
        else:
            channel.report(call.number, value)
    if call.function is stop:
        _exit(0)


def _report_future(number: int, channel: _Channel, future: Future[Any]) -> None:
    try:
        channel.report(number, future.result())
    except (Exception, CancelledError) as error:
        channel.report(number, error, failed=True)


def _die_with_parent() -> None:
    """Set up the mechanisms of "No orphans" above, and exit if the parent has already ended."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    with contextlib.suppress(OSError):
        os.setpgid(0, 0)
    if sys.platform == "linux":
        with contextlib.suppress(OSError, AttributeError):
            ctypes.CDLL(None).prctl(_KILLED_WITH_PARENT, signal.SIGKILL)
    held = getattr(forkserver._forkserver, "_forkserver_alive_fd", None)
    if held is not None:
        os.close(held)
    parent = multiprocessing.parent_process()
    if parent is None or not parent.is_alive():
        _exit(1)


def _exit(code: int) -> None:
    """Exit at once. Threads that are stuck must not keep the process alive."""
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)
