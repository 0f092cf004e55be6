"""The open calls of a node: those of gRPC, and the waits of its sockets for an answer.

A call of gRPC is a sequence of frames in each direction. Each frame is a message of the search, and has the number of
its call and its place in it. So calls work on every network: a frame that comes early waits for those before it, and a
second copy is ignored. Only a second copy of a finished request runs its handler again, as the retry of a proxy would.
A number is never used twice, not even after a restart, so no late response fits a new call.

A deadline is no timer. A timer would fire before every later one, and so hide each response that comes after those. A
call ends with the event `deadline` instead, which can come at any time, or with the fault `fail_call`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final, Protocol

from attrs import evolve

from checker.model.system import MESSAGE_DISCARDED, ActorId, Send
from checker.objects.ground.choices import Unfinished
from checker.objects.ground.clock import NEVER_S
from checker.objects.memory.awaitables import read_only_attributes
from checker.objects.world.network.fields import Fields
from checker.objects.world.network.packets import CallFrame, CallStatus, Metadata, RpcMessage
from checker.objects.world.node import Node

DEADLINE: Final = "deadline"
FAIL_CALL: Final = "fail_call"
FAILED_CALLS: Final = "failed_calls"  # the budget of `fail_call`
CALL_KINDS: Final = (DEADLINE, FAIL_CALL)
MAX_MESSAGE_BYTES: Final = 4 * 1024 * 1024  # that gRPC receives by default
OK: Final = CallStatus("OK")
EXPIRED: Final = CallStatus("DEADLINE_EXCEEDED", "Deadline Exceeded")
CANCELLED: Final = CallStatus("CANCELLED", "Locally cancelled by application!")
_LOST: Final = CallStatus("UNAVAILABLE", "Socket closed")
_REFUSED: Final = CallStatus("UNAVAILABLE", "failed to connect to all addresses")
_NO_SERVER: Final = -1  # the place of the answer from a port on which nobody listens


class Deadline:
    """A moment on the monotonic clock of a node. All moments in the past are the same state."""

    def __init__(self, node: Node, timeout_s: float) -> None:
        self._node, self._moment = node, node.now + timeout_s

    @property
    def left_s(self) -> float:
        """Return the time until this moment, or 0."""
        return max(0.0, round(self._moment - self._node.now, 6))

    def reach(self) -> None:
        """Advance the clocks to this moment."""
        self._node.now = max(self._node.now, self._moment)


read_only_attributes(Deadline, "left_s")


def deadline_in(node: Node, timeout_s: float | None) -> Deadline | None:
    """Return the moment in *timeout_s* seconds, or None if that is never."""
    return None if timeout_s is None or timeout_s >= NEVER_S else Deadline(node, float(timeout_s))


class SocketWait:
    """The wait of a socket for the node that it connects to. Without a deadline, only `fail_call` can end it early."""

    is_client = True
    has_failed = False

    def __init__(self, name: str, deadline: Deadline | None, is_ready: Callable[[], Any]) -> None:
        self.name, self.deadline, self._is_ready = name, deadline, is_ready

    def is_over(self) -> bool:
        """Check whether the answer has come, or the timeout has passed."""
        return self.has_failed or bool(self._is_ready())

    def fail(self) -> None:
        """Let the timeout pass."""
        if self.deadline is not None:
            self.deadline.reach()
        self.has_failed = True


class CallEnd:
    """One side of a call of gRPC. It is over when it has a `status`.

    `inbox` has the messages that were not read yet. `metadata` is the peer's, and None until that has come. Each of
    `watchers` is called once, at the next change, and each of `on_end` when the call is over.
    """

    is_client: bool
    metadata: Metadata | None = None
    status: CallStatus | None = None
    request: Fields | None = None  # that the responses show
    has_all_messages = False

    def __init__(self, calls: Calls, peer: ActorId, path: str, number: int, timeout_s: float | None) -> None:
        self.calls, self.peer, self.path, self.number = calls, peer, path, number
        self.deadline = deadline_in(calls.node, timeout_s)
        self.max_bytes = MAX_MESSAGE_BYTES
        self.inbox: list[bytes] = []
        self.watchers: list[Callable[[], Any]] = []
        self.on_end: list[Callable[[], Any]] = []
        self.sent = self.received = 0  # frames

    def __repr__(self) -> str:
        return self.name

    @property
    def name(self) -> str:
        """Return the method and the peer: `Pay to bank`."""
        return f"{self.path.rpartition('/')[2] or 'connect'} {'to' if self.is_client else 'from'} {self.peer}"

    @property
    def key(self) -> tuple[ActorId, bool, int]:
        """Return what tells this call from the others of its node."""
        return self.peer, self.is_client, self.number

    def is_over(self) -> bool:
        """Check whether the call has a status."""
        return self.status is not None

    def has_metadata(self) -> bool:
        """Check whether the peer's metadata has come, or never will."""
        return self.metadata is not None or self.status is not None

    def can_read(self) -> bool:
        """Check whether the next message has come, or never will."""
        return bool(self.inbox) or self.has_all_messages or self.status is not None

    def time_remaining(self) -> float | None:
        """Return the seconds until the deadline, or None if there is none."""
        return None if self.deadline is None else self.deadline.left_s

    def send(self, data: bytes, fields: Fields) -> None:
        """Send a message, unless the call is over."""
        self.post(data=data, fields=fields)

    def post(self, **parts: Any) -> CallFrame | None:
        """Send a frame with *parts*, and return it. It joins the frame before it if that is of the same step."""
        if self.status is not None or self.peer is None or self.calls.is_over:
            return None
        sends = self.calls.node.sends
        last = sends[-1].message if sends and sends[-1].target == self.peer else None
        frame = last.rpc_frame if type(last) is RpcMessage else None
        is_own = frame is not None and (frame.number, frame.to_server) == (self.number, self.is_client)
        if frame is not None and is_own and frame.status is None and (frame.data is None or "data" not in parts):
            frame = evolve(frame, **parts)
            sends.pop()
        else:
            frame = CallFrame(self.path, self.number, self.is_client, self.sent, request=self.request, **parts)
            self.sent += 1
        sends.append(Send(self.peer, RpcMessage(frame)))
        return frame

    def take(self, frame: CallFrame) -> None:
        """Handle the next frame of the peer."""
        self.received += 1
        if self.metadata is None:
            self.metadata = frame.metadata or ()
        if frame.data is not None and len(frame.data) > self.max_bytes:
            sizes = f"{len(frame.data)} vs. {self.max_bytes}"
            self.abort(CallStatus("RESOURCE_EXHAUSTED", f"Received message larger than max ({sizes})"))
        elif frame.data is not None:
            self.inbox.append(frame.data)
        if frame.status is not None:
            self._take_status(frame.status)
        self._notify()

    def _take_status(self, status: CallStatus) -> None:
        raise NotImplementedError

    def abort(self, status: CallStatus) -> None:
        """End the call here with *status*, and tell the peer."""
        raise NotImplementedError

    def fail(self) -> None:
        """Let the deadline pass. A call without one loses its connection."""
        if self.deadline is not None:
            self.deadline.reach()
        self.abort(_LOST if self.deadline is None else EXPIRED)

    def end(self, status: CallStatus, *, keeps_inbox: bool = False) -> None:
        """End the call here with *status*, without a word to the peer."""
        if self.status is None and not self.calls.is_over:
            self.status = status
            self.calls.forget(self)
            if not keeps_inbox:
                self.inbox.clear()
            callbacks, self.on_end = self.on_end, []
            for callback in callbacks:
                callback()
            self._notify()

    def _notify(self) -> None:
        watchers, self.watchers = self.watchers, []
        for watcher in watchers:
            watcher()


class OutgoingCall(CallEnd):
    """The side that has made a call."""

    is_client = True
    is_streaming = False  # in either direction
    unanswered: list[CallFrame] | None = None  # of a call that waits until its server is ready
    has_sent_all = False

    def post(self, **parts: Any) -> CallFrame | None:
        """Send a frame with *parts*, and keep it if it may have to be repeated."""
        frame = super().post(**parts)
        if frame is not None and self.unanswered is not None:
            self.unanswered[frame.place :] = [frame]
        return frame

    def done_writing(self) -> None:
        """Say that no more requests follow."""
        if not self.has_sent_all:
            self.has_sent_all = True
            self.post(status=OK)

    def abort(self, status: CallStatus) -> None:
        """End the call. The server of a single request has a deadline of its own, and needs no word of this one."""
        if self.is_streaming or status is not EXPIRED:
            self.post(status=CallStatus("CANCELLED"))
        self.end(status)

    def cancel(self) -> bool:
        """End the call at the wish of its caller. Return False if it was over."""
        was_open = not self.is_over()
        self.abort(CANCELLED)
        return was_open

    def withdraw(self, status: CallStatus) -> None:
        """End a call that was made just now, so that its server never hears of it."""
        if self.sent:
            self.calls.node.sends.pop()
        self.end(status)

    def take(self, frame: CallFrame) -> None:
        """Handle the next frame of the server."""
        self.unanswered = None
        super().take(frame)

    def refuse(self) -> None:
        """Handle the news that nobody listens on the port."""
        if self.unanswered is not None:
            self.calls.node.sends += [Send(self.peer, RpcMessage(frame)) for frame in self.unanswered]
        elif not self.received:
            self.end(_REFUSED)

    def _take_status(self, status: CallStatus) -> None:
        self.end(status, keeps_inbox=True)


class IncomingCall(CallEnd):
    """The side that handles a call. `first_request` has the fields of its first message."""

    is_client = False
    was_cancelled = False  # it has ended before its handler has
    first_request: Fields | None = None

    def take(self, frame: CallFrame) -> None:
        """Handle the next frame of the client."""
        if frame.data is not None and self.first_request is None:
            self.first_request = frame.fields
        super().take(frame)

    def finish(self, status: CallStatus) -> None:
        """Send the status that the handler has set."""
        self.post(status=status)
        self.end(status)

    def abort(self, status: CallStatus) -> None:
        """End the call although its handler may still run."""
        self.was_cancelled |= self.status is None
        self.finish(status)

    def lose(self) -> None:
        """End the call, because its client has gone."""
        self.was_cancelled |= self.status is None
        self.end(CallStatus("CANCELLED"))

    def _take_status(self, status: CallStatus) -> None:
        if status.code == "OK":
            self.has_all_messages = True
        else:
            self.lose()


class RpcListener(Protocol):
    """The part of a runtime that handles the calls to one port."""

    is_serving: bool
    max_bytes: int

    def accept(self, call: IncomingCall) -> None:
        """Start the handler of a new call. This must not wait."""


class Calls:
    """All open calls and servers of gRPC of one node."""

    is_over = False  # the process has ended

    def __init__(self, node: Node) -> None:
        self.node = node
        self.servers: dict[int, RpcListener] = {}
        self.waits: list[SocketWait] = []
        self._open: dict[tuple[ActorId, bool, int], CallEnd] = {}
        self._early: dict[tuple[ActorId, bool, int, int], CallFrame] = {}  # by the key of the call, and the place
        self._counts: dict[ActorId, int] = {}  # of the calls to each peer, in all processes of the node

    def after_crash(self) -> Calls:
        """Return the calls of the next process. Tell the peers that the open ones are over, as their sockets would."""
        calls = Calls(self.node)
        calls._counts = dict(self._counts)
        for call in self._open.values():
            status = CallStatus("CANCELLED") if call.is_client else _LOST
            frame = CallFrame(call.path, call.number, call.is_client, call.sent, status=status)
            self.node.sends += [] if call.peer is None else [Send(call.peer, RpcMessage(frame))]
        return calls

    def new_call(self, peer: ActorId, path: str, timeout_s: float | None) -> OutgoingCall:
        """Return a call to *peer* that has sent nothing. If no time is left, it has failed already."""
        number = self._counts.get(peer, 0)
        self._counts = dict(sorted({**self._counts, peer: number + 1}.items(), key=repr))
        call = OutgoingCall(self, peer, path, number, timeout_s)
        self._add(call)
        if timeout_s is not None and timeout_s <= 0:
            call.end(EXPIRED)
        return call

    def receive(self, source: ActorId, frame: CallFrame) -> None:
        """Handle a frame from the node *source*, and those that have waited for it."""
        key = source, not frame.to_server, frame.number
        call = self._open.get(key)
        if call is None and frame.to_server and frame.place == 0:
            self._accept(source, frame)
        elif isinstance(call, OutgoingCall) and frame.place == _NO_SERVER:
            call.refuse()
        elif call is not None and frame.place == call.received:
            self._take(call, frame)
        elif frame.to_server if call is None else frame.place > call.received:
            frame = evolve(frame, fields=Fields(dict(frame.fields.rpc_items)))  # a snapshot would notice shared ones
            self._early = dict(
                sorted({**self._early, (*key, frame.place): frame}.items(), key=lambda item: repr(item[0]))
            )
        else:
            self.node.mark(MESSAGE_DISCARDED)

    def lose_peer(self, peer: ActorId) -> bool:
        """End the calls with *peer*, to which the connection was lost. Return False if there are none."""
        lost = [call for call in self._open.values() if call.peer == peer]
        for call in lost:
            call.lose() if isinstance(call, IncomingCall) else call.end(_LOST)
        return bool(lost)

    def forget(self, call: CallEnd) -> None:
        """Forget a call that is over."""
        del self._open[call.key]
        if self._early:
            self._early = {key: frame for key, frame in self._early.items() if key[:3] != call.key}

    def pending_events(self, *, spares_connects: bool = False) -> Mapping[str, Callable[[], None]]:
        """Return `deadline` if an open call has one, and `fail_call` if the node has made a call that is open.

        With *spares_connects*, no `connect` is refused: see `checker/model/faults/searched_events.py`.
        """
        if not self._open and not self.waits:
            return {}
        waits = (one for one in self.waits if not one.is_over() and not (spares_connects and one.deadline is None))
        calls: list[CallEnd | SocketWait] = [*self._open.values(), *waits]
        options = {
            DEADLINE: [call for call in calls if call.deadline is not None],
            FAIL_CALL: [call for call in calls if call.is_client],
        }
        return {kind: partial(self._fail_one, calls) for kind, calls in options.items() if calls}

    def with_deadline(self) -> list[tuple[str, float, bool]]:
        """Return the options of the event `deadline`: the name, the seconds that are left, and if a socket waits."""
        calls: list[CallEnd | SocketWait] = [*self._open.values(), *(wait for wait in self.waits if not wait.is_over())]
        return [(one.name, one.deadline.left_s, type(one) is SocketWait) for one in calls if one.deadline is not None]

    def _fail_one(self, calls: list[CallEnd | SocketWait]) -> None:
        self.node.choices.pick([Unfinished(call.name, call.fail) for call in calls]).finish()

    def _accept(self, source: ActorId, frame: CallFrame) -> None:
        server = self.servers.get(frame.port)
        if server is None or not server.is_serving:
            refusal = CallFrame(frame.path, frame.number, False, _NO_SERVER, status=_REFUSED)
            self.node.sends.append(Send(source, RpcMessage(refusal)))
            self.node.mark(MESSAGE_DISCARDED)
            return
        call = IncomingCall(self, source, frame.path, frame.number, frame.timeout_s)
        call.max_bytes = server.max_bytes
        self._add(call)
        self._take(call, frame)
        if not frame.path:  # a channel asks whether the server is ready
            call.finish(OK)
        elif not call.is_over():
            server.accept(call)

    def _take(self, call: CallEnd, first: CallFrame) -> None:
        frame: CallFrame | None = first
        while frame is not None and not call.is_over():
            call.take(frame)
            frame = self._early.pop((*call.key, call.received), None)

    def _add(self, call: CallEnd) -> None:
        """Add *call*. The order must not depend on which one was there first."""
        self._open[call.key] = call
        self._open = dict(sorted(self._open.items(), key=lambda item: (repr(item[0][:2]), item[0][2])))
