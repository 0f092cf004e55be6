"""Clients of a register: each writes a value of its own, and reads after its write has returned.

Stateright tests three services with such clients: `single_copy_register.py`, `quorum_register.py` and `paxos.py`
restate them, and search as many states as Stateright publishes. For equal counts,

* the first writes are under way when the search begins, so it needs `initial=system.start(monitors)`;
* a message that would change nothing is not delivered: `step` returns None, and the message stays in the network;
* the history of the clients is a part of each state. `linearizable` remembers less than that, so `recorder` keeps it.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from enum import StrEnum
from typing import Any

from attrs import evolve, field, frozen

from checker import (
    ActorId,
    Call,
    Deliver,
    Event,
    EventKind,
    GlobalState,
    Monitor,
    MonitorMove,
    Return,
    Send,
    State,
    Step,
    linearizable,
    make_state,
)

Value = str | None  # None until the first write


@frozen(cache_hash=True)
class Put:
    """A client writes `value`."""

    value: str


@frozen(cache_hash=True)
class PutOk:
    """The value is written."""


@frozen(cache_hash=True)
class Get:
    """A client reads."""


@frozen(cache_hash=True)
class GetOk:
    """The response to a read."""

    value: Value


class Client(StrEnum):
    """The states of a client."""

    WRITING = "writing"
    READING = "reading"
    DONE = "done"


Serve = Callable[[int, Any, int, Any], Step | None]


@frozen
class RegisterSystem:
    """The servers 0, 1 ... and the clients after them.

    `new_server(server)` is the state in which a server begins. `serve(server, state, source, message)` handles a
    message; it returns None if the message changes nothing.
    """

    servers: int
    clients: int
    new_server: Callable[[int], State]
    serve: Serve
    local_kinds: tuple[EventKind, ...] = ()
    actors: tuple[int, ...] = field(init=False)

    @actors.default
    def _actors(self) -> tuple[int, ...]:
        return tuple(range(self.servers + self.clients))

    def initial(self, actor: ActorId) -> State:
        """Return a new server, or a client that has sent its write."""
        assert isinstance(actor, int)
        return self.new_server(actor) if actor < self.servers else Client.WRITING

    def start(self, monitors: Iterable[Monitor]) -> GlobalState:
        """Return the state to begin from: each client has sent its write, and *monitors* know of it."""
        clients = self.actors[self.servers :]
        puts = [(client, client % self.servers, Put(chr(ord("A") + place))) for place, client in enumerate(clients)]
        calls = tuple(Call(client, ("write", put.value)) for client, _server, put in puts)
        after = {monitor.name: monitor.advance(monitor.initial, calls).state for monitor in monitors}
        return make_state(self, in_flight=puts, monitors=after)

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Handle a message. Return None if it changes nothing."""
        assert isinstance(actor, int) and isinstance(event, Deliver) and isinstance(event.source, int)
        if actor < self.servers:
            return self.serve(actor, state, event.source, event.message)
        match state, event.message:
            case Client.WRITING, PutOk():
                return Step(Client.READING, (Send((actor + 1) % self.servers, Get()),))
            case Client.READING, GetOk():
                return Step(Client.DONE)
        return None


# --- properties -------------------------------------------------------------------------------------------------------


class Register:
    """The single value that clients should see."""

    value: Value = None

    def write(self, value: str) -> None:
        self.value = value

    def read(self) -> Value:
        return self.value


def history(client: ActorId, event: Any, _outputs: object) -> Iterator[Call | Return]:
    """Yield what a client sees of one step. It reads at once when its write has returned."""
    match event:
        case Deliver(_, PutOk()):
            yield Return(client, None)
            yield Call(client, "read")
        case Deliver(_, GetOk(value)):
            yield Return(client, value)


one_value = linearizable(history, specification=Register)


@frozen(cache_hash=True)
class RecordedCall:
    """A call, with the calls that had returned before it, and the event of its own return."""

    call: Call
    earlier: frozenset[tuple[Hashable, int]]  # clients, and how many of their calls had returned
    returned: Return | None = None


def _observe(actor: ActorId, _before: State, event: Event, _step: Step) -> tuple[Call | Return, ...] | None:
    return tuple(history(actor, event, ())) or None


def _record(calls: frozenset[RecordedCall], events: tuple[Call | Return, ...]) -> MonitorMove:
    for event in events:
        if isinstance(event, Call):
            returned = [done.call.client for done in calls if done.returned is not None]
            calls |= {RecordedCall(event, frozenset((client, returned.count(client)) for client in returned))}
        else:
            (open_call,) = (one for one in calls if one.returned is None and one.call.client == event.client)
            calls = calls - {open_call} | {evolve(open_call, returned=event)}
    return MonitorMove(calls)


recorder = Monitor("recorder", frozenset(), _observe, _record)
