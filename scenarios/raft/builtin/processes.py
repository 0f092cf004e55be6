"""A cluster of real servers in processes, controlled line by line: the `udp` mode.

Theory of operation
-------------------
A `UdpCluster` keeps the same view as every `Cluster`: messages, timers, pauses, clients, trace, property monitor. As in
`sim` mode, one event happens after the other. The server in a process of a `ProcessCluster` takes each step, and
reports it (`clusters.controlled`).

* **Messages.** A sent message waits in front of its source's socket while the view has it in the outbox. Then it leaves
  as a datagram: encoded, sealed, numbered. It waits behind its target's socket until the scenario lets it be
  handled. A message that is lost in the view is dropped there, too.
* **Messages and crashes.** A process that dies loses the messages behind its socket, and its next incarnation refuses
  datagrams that were sealed for the earlier one. In the view, messages on the wire survive a crash. So the control
  channel puts such a message behind the new socket when it is to be handled.
* **Time.** The logical clock of `processes_time` sets the clocks of the processes, and decides when a timer fires.
* **Crashes.** A crash is SIGKILL, and a restart is a new process that reads the old log. The store commits when a
  server syncs. So every crash loses unsynced writes, whether or not the line says so.
* **Pauses.** A pause closes the gate in the process.

A server that raises, or whose process ends, is down, and that is a violation. Every wait has a time limit, and ends the
run with an error. `close` kills all processes. If this process dies first, the others end by themselves (see
`clusters.agent`), and the next run removes their logs (`scratch`).

If the processes ran freely, the trace would differ from the simulated one. So they never race, and only the mode
`threads` covers races. A relay process could not hold messages back either: a restarted server would refuse them.
"""

from __future__ import annotations

import pickle
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final, Literal

from attrs import evolve

from checker.model.properties import Property
from checker.model.step_runner import describe_raised
from checker.raft.builtin.system import RaftServer, ServerDisk
from raftframe import events as ev
from raftframe import protocol
from raftframe.api.comms import CommsError
from raftframe.clusters import controlled
from raftframe.clusters.agent import Agent, ServerSpec
from raftframe.clusters.control import CALL_TIMEOUT_S
from raftframe.clusters.controlled import ControlledResult
from raftframe.clusters.processes import ProcessCluster
from raftframe.entries import Command
from raftframe.server import ServerError
from raftframe.server_state import DurableState
from raftframe.storage.sqlite import SqliteLogStore
from scenarios.raft.builtin.processes_time import ProcessClock
from scenarios.raft.builtin.real import TIMER_OF, RealCluster
from scenarios.raft.builtin.scratch import ScratchFolder
from scenarios.raft.builtin.setup import RaftParts
from scenarios.raft.setup import RaftSetup
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import StepCause
from scenarios.runner.errors import ActionError, SetupError

GREETING_TIMEOUT_S: Final = 10.0
_MOST_TRIES: Final = 5  # another program may take a port between its choice and its use
_CLUSTER: Final = "scenario"


class UdpCluster(RealCluster):
    """Real servers in processes, and the messages between them. The caller closes it at the end of the run.

    Raise SetupError if the rules or the application cannot be sent to another process.
    """

    mode = "udp"
    clock: ProcessClock

    def __init__(
        self, setup: RaftSetup, parts: RaftParts, *, title: str = "", properties: Iterable[Property] | None = None
    ) -> None:
        clock = ProcessClock(parts.seed, timing=parts.timing, ask=self._ask_if_up)
        super().__init__(setup, parts, clock, title=title, properties=properties)
        self._codec = parts.codec
        self._incarnations = dict.fromkeys(self.names, 0)
        self._behind_socket: dict[int, int] = {}  # the incarnation of its target in which a message waits there
        self._folder = ScratchFolder()
        try:
            self.raft = self._start_processes(parts)
            self._begin(parts.servers)
        except BaseException:
            self.close()
            raise

    def _start_processes(self, parts: RaftParts) -> ProcessCluster:
        """Start the processes. If another program has taken a port, choose all ports again."""
        for _ in range(_MOST_TRIES):
            self.raft = ProcessCluster(
                parts.servers,
                _rules_of(parts),
                codec=self._codec,
                data=self._folder.path,
                timing=controlled.ControlledTiming(parts.timing.election_ms, parts.timing.heartbeat_ms),
                cluster=_CLUSTER,
                monitors=controlled.step_collectors,
                prepare=self._with_stopped_clock,
                event_logs=parts.event_logs,
                method="forkserver",
                joining=parts.joining,
                learners=parts.learners,
            )
            try:
                with self._as_action_errors():
                    self.raft.start_all(parts.servers)
            except CommsError:
                self.raft.kill_all()
            else:
                return self.raft
        raise ActionError(f"in {_MOST_TRIES} tries some port was always taken by another program")

    def _with_stopped_clock(self, spec: ServerSpec) -> ServerSpec:
        """Return *spec* with a clock that stands still, and with the random generator of the logical clock."""
        now = partial(controlled.clock_at, float(self.clock.now))
        return evolve(spec, clock=now, rng=self.clock.generator(spec.identity))

    def close(self) -> None:
        """Kill every process, and remove the logs. Killing is safe, because nobody reads the logs again."""
        raft = getattr(self, "raft", None)
        try:
            if raft is not None:
                raft.kill_all()
        finally:
            self._folder.cleanup()

    # Calls to processes

    def _ask(self, name: str, function: Callable[..., Any], *args: object) -> Any:  # Any: what the function returns
        """Call *function* with the agent of *name*, in its process, and return the result."""
        with self._as_action_errors():
            return self.raft.ask(name, function, *args)

    def _ask_if_up(self, name: str, function: Callable[..., None], *args: object) -> None:
        if self.is_up(name):
            self._ask(name, function, self.clock.now, *args)

    def _step_of(self, name: str, asking: Callable[[], ControlledResult]) -> ControlledResult | None:
        """Return the result of *asking*, or None if the process of *name* has ended."""
        with self._as_action_errors():
            try:
                return asking()
            except ServerError:
                if self.raft.is_up(name):
                    raise
                return None

    # Steps

    def _take(self, name: str, event: ev.Event, cause: StepCause) -> tuple[str, ...]:
        if self._waits_already(name, event):
            return ()  # the server takes no step: one answer ends both attempts
        after = self._step_of(name, partial(self._send_event, name, event, cause.envelope))
        if after is None or after.failed:
            self._record_server_failure(name, after, cause.label, cause.envelope)
            return ()
        step = self._only_step(name, event, after)
        server = RaftServer(step.state, self.servers[name].disk.after(*step.effects))
        fresh, replies = self._record_protocol_step(name, event, server, step, cause)
        if self.is_up(name):
            self.clock.compare(name, after.timers)
        self._forward(name, fresh if cause.send_at_once else [], self._resolve_replies(name, replies))
        return tuple(map(str, step.marks))

    def _send_event(self, name: str, event: ev.Event, envelope: Envelope | None) -> ControlledResult:
        """Let *name* handle *event*, and return what it did.

        Raise its exception, or ServerError if the process ended.
        """
        now, raft = self.clock.now, self.raft
        match event:
            case ev.MessageReceived(message):
                if envelope is None or self._behind_socket.pop(envelope.number, None) != self._incarnations[name]:
                    raft.ask(name, controlled.inject, message)
                return raft.ask(name, controlled.handle, now, message)
            case ev.ClientRequest(command) | ev.ClientRead(command):
                self._check_bytes(command)
                promise = raft.begin(name, controlled.submit, now, command)
                self._promises[name, command.client, command.serial] = promise
                return raft.ask(name, controlled.wait_for_steps)
        timer = TIMER_OF.get(type(event))
        if timer is not None:
            return raft.ask(name, controlled.fire, now, timer, self.clock.last_was_due)
        return raft.ask(name, controlled.order, now, event)  # type: ignore[arg-type]  # all that is left is an order

    def _waits_already(self, name: str, event: ev.Event) -> bool:
        """Return whether *event* repeats a request that is still waiting for its answer at *name*."""
        if not isinstance(event, ev.ClientRequest | ev.ClientRead):
            return False
        return (name, event.command.client, event.command.serial) in self._promises

    def _check_bytes(self, command: Command) -> None:
        problem = self._codec.problem_with(command)
        if problem is not None:
            raise ActionError(f"{command.operation!r} cannot be sent from process to process: {problem}")

    @staticmethod
    def _only_step(name: str, event: ev.Event, after: ControlledResult) -> Any:
        """Return the single step in *after*. Raise ActionError unless it handles *event*."""
        if [type(each) for each, _ in after.steps] != [type(event)]:
            raise ActionError(f"{name} was to take a step on {event}, and took {after.steps} (please report this)")
        return after.steps[0][1]

    def _record_server_failure(
        self, name: str, after: ControlledResult | None, label: str, envelope: Envelope | None
    ) -> None:
        """Record that *name* failed during a step: by an exception, or because its process ended."""
        reason = f"ended: {self.raft.status(name).reason}" if after is None else self._ask(name, _describe_server_error)
        self._record_failure(name, reason, label, envelope)

    # Messages

    def _enter_wire(self, envelope: Envelope) -> None:
        """Send *envelope* through the socket.

        If the source of a copy is down, the copy is made later, at the target.
        """
        source, target = envelope.source, envelope.target
        if not self.is_up(source):
            return  # a copy: it is put behind the socket when it is handled
        if envelope.first == envelope.number:
            self._ask(source, controlled.release, (envelope.message,))
        else:
            self._ask(source, controlled.send_again, envelope.message)
        if self.is_up(target):
            self._behind_socket[envelope.number] = self._incarnations[target]

    def drop(self, envelope: Envelope) -> None:
        holder = envelope.source if envelope.stage == "sent" else envelope.target
        is_at_server = (
            envelope.stage == "sent" or self._behind_socket.pop(envelope.number, None) == self._incarnations[holder]
        )
        super().drop(envelope)
        if is_at_server and self.is_up(holder):
            self._ask(holder, controlled.drop, envelope.message)

    # Pauses, crashes and restarts

    def pause(self, name: str, why: str = "") -> None:
        """Close the gate of the running *name*."""
        super().pause(name, why)
        self._ask(name, controlled.pause, self.clock.now)

    def resume(self, name: str) -> None:
        """Open the gate of the paused *name*."""
        super().resume(name)
        self.clock.compare(name, self._ask(name, controlled.resume, self.clock.now).timers)

    def _end_server(self, name: str, how: Literal["crashed", "stopped"], *, losing_unsynced: bool) -> RaftServer:
        if self.raft.is_up(name):
            end = self.raft.stop if how == "stopped" else self.raft.crash
            end(name)
        return RaftServer.down_with(self.servers[name].disk.synced)

    def _start_server(self, name: str, disk: ServerDisk) -> RaftServer:
        self.raft.start(name)
        self._begin([name])
        return RaftServer(self.raft.state(name), disk)

    def _begin(self, names: Sequence[str]) -> None:
        """Stop the clocks of the new processes *names*, and wait until all servers can reach each other."""
        for name in names:
            self._incarnations[name] += 1
            result: ControlledResult = self._ask(name, controlled.hold_messages)
            for timer in protocol.first_timers(self.raft.state(name)):
                self.clock.carry_out(name, timer)
            self.clock.compare(name, result.timers)
        end_s = time.monotonic() + GREETING_TIMEOUT_S
        while not self._are_acquainted():
            if time.monotonic() > end_s:
                raise ActionError(f"not all servers have heard of each other in {GREETING_TIMEOUT_S:g} s")
            time.sleep(0.001)

    def _are_acquainted(self) -> bool:
        """Return whether all running servers have completed their handshakes, so that they accept datagrams."""
        up = [name for name in self.names if self.raft.is_up(name)]
        own, known = {}, {}
        for name in up:
            own[name], known[name] = self._ask(name, controlled.known_incarnations)
        return all(known[name][peer] == own[peer] for name in up for peer in up if peer != name)

    def _empty_disk(self, name: str) -> None:
        self.raft.wipe(name)

    def inject(self, name: str, server: RaftServer, text: str) -> None:
        """Replace the state of *name* on its own thread, or its log if it is down."""
        if server.state is None:
            with self._as_action_errors():
                self._write_log(name, server.disk.written)
            super().inject(name, server, text)
            return
        with self._as_action_errors():
            replacement = self.raft.begin(name, controlled.replace_state, self.clock.now, server.state)
            after = replacement.result(CALL_TIMEOUT_S)
        super().inject(name, server, text)
        self.clock.compare(name, after.timers)

    def _write_log(self, name: str, durable: DurableState) -> None:
        """Replace the log file of *name*, which is down, by one that contains *durable*."""
        self.raft.wipe(name)
        path = self._folder.path / f"{name}.sqlite"
        store = SqliteLogStore(path, cluster=_CLUSTER, identity=name, codec=self._codec, create=True)
        new = protocol.start(name, self.system.configuration, self.parts.states)
        try:
            for write in self.parts.states.rules(new).writes(new, evolve(new, durable=durable)):
                store.write(write)
            store.sync()
        finally:
            store.close()


def _describe_server_error(agent: Agent) -> str:
    """Return the exception that ended the server. Runs in its process."""
    error = agent.server.error
    return "raised nothing" if error is None else describe_raised(error)


def _rules_of(parts: RaftParts) -> Callable[[], Any]:
    """Return the function that makes the rules in a process. Raise SetupError if it cannot be pickled."""
    if parts.make_states is None:
        raise SetupError("mode udp: these rules were made by a program, and no other process can make them again")
    try:
        pickle.dumps(parts.make_states)
    except Exception as error:  # pickle raises what it likes
        raise SetupError(f"mode udp: the application cannot be sent to another process: {error}") from error
    return parts.make_states
