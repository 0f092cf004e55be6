"""Puts a server on the simulated network. Its node passes each event on as an `Input`, and keeps only the moment.

A statement outside of a transaction commits in a step of its own, so that other statements can overlap it. The node
sends itself a message for that. A timer would do too, but random runs fire few timers.
"""

from __future__ import annotations

import copy
from collections.abc import Hashable, Mapping
from functools import partial
from typing import Any, Final, Literal

from attrs import frozen

from checker.errors import CannotCheckError
from checker.model.network import SHORT_READ
from checker.model.system import ActorId, Deliver, Disconnected, Event, Local, Send
from checker.objects.ground.choices import Unfinished, option_texts
from checker.objects.ground.redirects import RUNNING, outside
from checker.objects.runtimes.base import LOOP_TURN, TIMER, Action
from checker.objects.servers.lockstep import Input, ServerMoment
from checker.objects.world.guard import GUARD
from checker.objects.world.network.packets import PACKETS, Segment
from checker.objects.world.network.sockets import DELAYED, Sockets, StreamEnd
from checker.objects.world.node import Node

_TIMER: Final = "a waiting request looks at the clock"
AFTER_NEXT: Final = "after the next one"
_LOSSES: Final = ("loses its unsaved writes", "has saved all writes", "loses its last request")


@frozen(repr=False)
class PendingCommit:
    """The commit of a statement outside of a transaction. *client* has sent that statement."""

    STREAM_FIELDS = ("session",)

    session: int
    client: ActorId

    def __repr__(self) -> str:
        return f"COMMIT for {self.client}"


class ServerHandle:
    """The object of a server's node, as properties see it."""

    def query(self, *words: Any, **named: Any) -> Any:
        """Return the result of a statement or a command that only reads. It sees all that is committed."""
        node = RUNNING.node
        with outside(), GUARD.paused():
            return copy.deepcopy(node.servers[node.name]._read(node.memory.server[0], float(node.now), *words, **named))


class AcceptedStream(StreamEnd):
    """The server's side of a connection. It gets a `session` with its first data."""

    session = 0

    @property
    def can_read(self) -> bool:
        return bool(self.backlog)

    def read_or_delay(self, *, may_delay: bool) -> None:
        """Also a connection that the client opens later can overtake a statement."""
        label = self.backlog[-1].label
        may_delay = not label.is_routine if label else may_delay and bool(self.backlog[-1].data)
        if not (may_delay and self.sockets.node.choices.decide(DELAYED, is_pause=True)):
            self.read_delayed()

    def read_delayed(self) -> None:
        segment, process = self.next_segment(), self.sockets.node.memory.runtime
        if segment.kind == "data":
            self.session = self.session or process.moment.depth + 1
            process.give("data", self.session, segment.data)
            self.offer_room()
        elif segment.kind == "end":
            self.has_got_end = True
            self.close()
        else:
            self.fail(segment.kind)
        self.sockets.free_number(self)

    def tell_end(self, error: Exception | None) -> None:
        session, self.session = self.session, 0
        if session:
            self.sockets.node.memory.runtime.give("close", session)


class ServerProcess:
    """One life of a server on its *node*. This is the `Listener` of its port, and `node.memory.runtime`."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.sockets: Sockets = node.memory.sockets
        self.pending: list[PendingCommit] = []
        self.clients: dict[int, ActorId] = {}  # of the open sessions
        self.sockets.servers[self.sockets.bind_streams("0.0.0.0", node.servers[node.name]._port)[1]] = self
        self.sockets.keep_alive()

    @property
    def moment(self) -> ServerMoment:
        """The state of the server."""
        moment: ServerMoment = self.node.memory.server[0]
        return moment

    def is_serving(self) -> bool:
        return True

    def is_full(self) -> bool:
        return False

    def new_connection(self, source: ActorId, segment: Segment) -> AcceptedStream:
        return AcceptedStream(self.sockets, source, segment.number, False)

    def take(self, connection: AcceptedStream) -> None:
        """Do nothing: both protocols let the client speak first."""

    def handle(self, event: Event) -> bool:
        """Handle any event but a crash. Return False if it does not concern a server."""
        match event:
            case Deliver(source=source, message=message) if type(message) in PACKETS:
                self.sockets.receive(source, message)  # type: ignore[arg-type]  # it is a packet
            case Deliver(message=PendingCommit() as commit):
                self._commit(commit)
            case Deliver(source=source):
                raise CannotCheckError(f"{source} sends {self.node.name} a message: a server takes only connections")
            case Disconnected(peer=peer):
                return self.sockets.lose_peer(peer)
            case Local(kind=SHORT_READ.name):
                return self.sockets.shorten_next_read()
            case Local(kind=kind) if kind in (pending := self.pending_events()):
                pending[kind]()
            case _:
                return False
        return True

    def _commit(self, commit: PendingCommit) -> None:
        """Commit, or let a later statement do so first. A crash leaves the message in flight, but without effect."""
        if commit in self.pending[:-1] and self.node.choices.decide(AFTER_NEXT):
            self.pending.append(self.pending.pop(self.pending.index(commit)))
            self.node.sends.append(Send(self.node.name, commit))
        elif commit in self.pending:
            self.pending.remove(commit)
            self.give("commit", commit.session)

    def give(self, kind: Literal["data", "close", "commit", "time"], session: int = 0, data: bytes = b"") -> None:
        """Give the server an input, and carry out its outputs."""
        node, connections = self.node, self.sockets.connections.values()
        streams = {one.session: one for one in connections if isinstance(one, AcceptedStream) and one.session}
        if kind == "data":
            self.clients[session] = streams[session].peer
        _move(node, self.moment, Input(float(node.now), kind, session, data))
        for output in self.moment.outputs:
            if output.kind == "commit":
                self.pending.append(PendingCommit(output.session, self.clients[output.session]))
                node.sends.append(Send(node.name, self.pending[-1]))
                continue
            if output.kind == "close":
                del self.clients[output.session]
            if (stream := streams.get(output.session)) is None:
                continue
            if output.kind == "close":
                stream.session = 0
                stream.close()
            else:
                node.sends.append(
                    Send(stream.peer, Segment("data", stream.number, False, output.data, label=output.label))
                )

    def pending_events(self) -> Mapping[str, Action]:
        """Return `timer` if a request waits, and `loop_turn` if data is unread."""
        work = {
            TIMER: [Unfinished(_TIMER, self._fire)] * len(self.deadlines()),
            LOOP_TURN: [*self.sockets.unfinished()],
        }
        return {kind: partial(self._finish, options) for kind, options in work.items() if options}

    def _finish(self, options: list[Unfinished]) -> None:
        self.node.choices.pick(options).finish()

    def _fire(self) -> None:
        self.node.sleep_until(*self.deadlines())
        self.give("time")

    def deadlines(self) -> list[float]:
        """Return the monotonic time of the timer, if there is one."""
        return [] if self.moment.deadline is None else [self.moment.deadline - self.node.lead_s]

    def timer_names(self) -> tuple[str, ...]:
        """Return the name of the timer, if there is one."""
        return (_TIMER,) * len(self.deadlines())

    def next_timer_choice(self) -> str:
        """Return the `choice` that fires the timer."""
        return option_texts([Unfinished(_TIMER, self._fire)])[0]


class ServerRuntime:
    """The `Runtime` of the nodes that are servers."""

    kinds = (TIMER, LOOP_TURN)
    has_sockets = True

    def start(self, node: Node, make: Action) -> ServerHandle:
        """Listen on the server's port. The user's *make* is for the other nodes."""
        memory, first = node.memory, node.servers[node.name]._first
        memory.server, memory.has_exact_clock = memory.server or (first, first.digest), True
        memory.runtime = ServerProcess(node)
        return ServerHandle()

    def handle(self, node: Node, act: Action, name: str | None, sender: Hashable = None) -> Any:
        """Call *act*."""
        return act()

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return those of the process."""
        events: Mapping[str, Action] = node.memory.runtime.pending_events()
        return events

    def crash(self, node: Node) -> bool:
        """Do nothing: no code waits."""
        return False


def recover(node: Node, *, loses_power: bool) -> None:
    """Take a server that has crashed to a moment that its configuration lets it have saved."""
    moment: ServerMoment = node.memory.server[0]
    since, cuts = node.now - node.servers[node.name]._unsaved_s(loses_power=loses_power), [moment]
    while moment.before is not None and moment.given.kind != "crash" and moment.given.now > since:
        if any(one.label and not one.label.is_routine for one in moment.outputs):
            cuts.append(moment.before)
        moment = moment.before
    kept = [*dict.fromkeys((cuts[-1], *cuts[:2]))]
    place = node.choices.select([*_LOSSES[: len(kept)]]) if kept[1:] else 0
    _move(node, kept[place], Input(float(node.now), "crash"))


def _move(node: Node, before: ServerMoment, given: Input) -> None:
    with outside(), GUARD.paused():
        moment = node.servers[node.name]._after(before, given)
    node.memory.server = moment, moment.digest
