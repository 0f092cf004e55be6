"""The alternating bit protocol: each value arrives, although both channels lose messages again and again.

The sender repeats a value with its bit until the receiver has acknowledged this bit. This restates
`MCAlternatingBit.tla` of the TLA+ examples, which publish 240 states for two values and at most two messages in each
channel. A channel loses any of its messages, not only the next one, so the channels are part of the only actor.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from attrs import evolve, frozen

from checker import ActorId, Event, EventKind, EventuallyAlways, LeadsTo, Local, Predicate, State, Step, Strength

VALUES: Final = ("x", "y")
LONGEST: Final = 2  # messages in a channel

FAIRNESS: Final[Mapping[str, Strength]] = {
    "begin": "weak",
    "send": "none",
    "send again": "weak",
    "receive": "strong",
    "acknowledge": "weak",
    "receive acknowledgement": "strong",
    "lose": "none",
}
"""A message that is sent again and again arrives."""


@frozen(cache_hash=True)
class Protocol:
    """The sender's value, bit and last acknowledgement, the receiver's value and bit, and both channels."""

    sent: str
    bit: int
    received: str
    acknowledged: int = 0
    received_bit: int = 0
    messages: tuple[tuple[int, str], ...] = ()
    acknowledgements: tuple[int, ...] = ()


@frozen
class AlternatingBit:
    """The system. Its first event chooses one of the initial states."""

    actors: tuple[str, ...] = ("protocol",)
    local_kinds: tuple[EventKind, ...] = tuple(map(EventKind, FAIRNESS))

    def initial(self, actor: ActorId) -> State:
        """Return the state before the first event."""
        return None

    def step(self, actor: ActorId, state: State, event: Event) -> tuple[Step, ...] | None:
        """Return one step for each possible outcome, or None if there is none."""
        assert isinstance(event, Local)
        if not isinstance(state, Protocol):
            outcomes = list(_initial_states()) if event.kind == "begin" else []
        else:
            outcomes = list(_outcomes(state, event.kind))
        return tuple(Step(after, choice=str(number)) for number, after in enumerate(outcomes)) or None


def _initial_states() -> Iterator[Protocol]:
    return (Protocol(sent, bit, received, bit, bit) for sent in VALUES for bit in (0, 1) for received in VALUES)


def _outcomes(state: Protocol, kind: str) -> Iterator[Protocol]:
    messages, acknowledgements = state.messages, state.acknowledgements
    match kind:
        case "send" if state.acknowledged == state.bit:
            bit = 1 - state.bit
            yield from (evolve(state, sent=new, bit=bit, messages=(*messages, (bit, new))) for new in VALUES)
        case "send again" if state.acknowledged != state.bit:
            yield evolve(state, messages=(*messages, (state.bit, state.sent)))
        case "receive" if messages:
            yield evolve(state, received_bit=messages[0][0], received=messages[0][1], messages=messages[1:])
        case "acknowledge":
            yield evolve(state, acknowledgements=(*acknowledgements, state.received_bit))
        case "receive acknowledgement" if acknowledgements:
            yield evolve(state, acknowledged=acknowledgements[0], acknowledgements=acknowledgements[1:])
        case "lose":
            for place in range(len(messages)):
                yield evolve(state, messages=messages[:place] + messages[place + 1 :])
            for place in range(len(acknowledgements)):
                yield evolve(state, acknowledgements=acknowledgements[:place] + acknowledgements[place + 1 :])


def has_short_channels(_actor: ActorId, state: State) -> bool:
    """Bound the state space: no channel has more than two messages."""
    return not isinstance(state, Protocol) or max(len(state.messages), len(state.acknowledgements)) <= LONGEST


def _is_under_way(value: str) -> Predicate:
    def holds(states: Mapping[ActorId, Any], _history: object) -> bool:
        state = states["protocol"]
        return state is not None and state.sent == value and state.bit != state.acknowledged

    return Predicate(f"{value} is sent", holds)


def _is_received(value: str) -> Predicate:
    def holds(states: Mapping[ActorId, Any], _history: object) -> bool:
        return states["protocol"] is not None and states["protocol"].received == value

    return Predicate(f"{value} is received", holds)


def bits_differ(states: Mapping[ActorId, Any]) -> bool:
    """Check whether the receiver has not seen the sender's bit."""
    return states["protocol"] is not None and states["protocol"].bit != states["protocol"].received_bit


all_arrive = tuple(LeadsTo(_is_under_way(value), _is_received(value)) for value in VALUES)
bits_differ_for_ever = EventuallyAlways(bits_differ)
"""Does not hold: the protocol may rest."""

alternating_bit = AlternatingBit()
