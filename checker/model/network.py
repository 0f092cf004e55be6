"""The rules of each network. Searches, scenarios and traces all follow them.

A *channel* leads from one actor to another. All channels of a run are of the same kind:

* `unordered`: a bag. Any message in it can arrive next. Equal messages in a bag are one choice.
* `fifo`: a queue. Only its head can arrive next.
* `ever-sent`: a set that only grows. Any message that was ever sent can arrive at any time, any number of times, or
  never. This includes loss, duplication and reordering, so this network has no budgets for them.
* `tcp`: a queue. Every two actors have a connection, which can be lost as a whole. Single messages are never lost or
  duplicated.

If a connection is lost, the messages on it are gone in both directions, and both channels begin with the notice
`Disconnected`. An actor is told when the notice arrives, before anything else from this peer. What it sends to the peer
before that goes to the old connection and is lost. What it sends later goes to a new connection.

In a crash, some messages of the crashed actor stay ahead of the notice:

* Its acceptances of simulated sockets stay, because a real client is connected before its server accepts. The client
  sees a reset instead of a refusal.
* A `FinalSend` stays, with all that is ahead of it: a stream has no holes. A crash between two steps needs no such
  rule, since the search also tries the order in which the messages arrive before that crash.
* Messages that have outlasted an earlier crash stay. Its notice is behind them.

The notice refuses each `connect` that is still open. Linux would not refuse two kinds, so the network puts an *answer*
ahead of the notice. Like the notice, an answer passes a cut link:

* `retry` answers a `connect` that was sent after the reset. The client repeats it on the new connection.
* `accepted` replaces an acceptance that a disconnect has lost.

In a replay, a notice can overtake its answers, which are then lost. Random runs leave out a `retry` while the peer may
still be down, and the runs that older releases have saved have no answers at all.

A crash with the mark `CHANNELS_KEPT` loses no message and sends no notice. The simulated sockets then tell the peers
what a real kernel would.

The kernels compute the same faster, and `tests/differential` compares them.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Any, Final, Literal, NamedTuple, TypeAlias, TypeVar

from attrs import evolve, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.channels import Bag, Content, EverSent, Fifo
from checker.model.system import ActorId, Disconnected, EventKind, FinalSend, Message, Step, System

T = TypeVar("T")
Network: TypeAlias = Literal["unordered", "fifo", "ever-sent", "tcp"]
DROPS: Final = "drops"
DUPLICATES: Final = "duplicates"
DISCONNECTS: Final = "disconnects"
FAULT_EVENTS: Final = {DROPS: "drop", DUPLICATES: "duplicate", DISCONNECTS: "disconnect"}
SHORT_READ: Final = EventKind("short_read", "short_reads", is_expected=False)
SIGTERM: Final = EventKind("sigterm", "graceful_stops", is_expected=False)
STREAMS_END: Final = "its streams end"  # the choice of a crash in which the kernel closes the sockets
PEERS_HEAR_NOTHING: Final = "its peers hear nothing"  # the choice of a power failure that leaves them half-open
CHANNELS_KEPT: Final = "messages_kept"
PARTLY_READ: Final = "only a piece is read"  # the mark of the step on which `SHORT_READ` has its effect
BUFFER_FULL: Final = "a buffer of 64 KiB is full"  # the mark of a step after which data waits in a send buffer
QUEUE_FULL: Final = "the listen queue is full"  # the mark of a step after which a `connect` waits at its server
RETRY, ACCEPTED = "retry", "accepted"  # the kinds of the answers
_KEPT: Final = ("accept", RETRY, ACCEPTED)  # in a crash


def resets_channels(step: Step) -> bool:
    """Check whether *step* is a crash that loses the messages in flight, and sends notices."""
    return step.disconnects and CHANNELS_KEPT not in step.marks


def avoids_reset(choice: str) -> bool:
    """Check whether *choice* names an outcome of a crash that keeps the channels."""
    return STREAMS_END in choice or PEERS_HEAR_NOTHING in choice


def segment_kind(message: Message) -> str | None:
    """Return the kind of a segment of a simulated TCP connection, such as `connect`, or None for any other message."""
    return getattr(message, "kind", None) if hasattr(type(message), "IS_SEGMENT") else None


def stream_of(message: Message) -> Hashable:
    """Return a key for the connection of *message* within its channel, or None if it belongs to the whole channel."""
    names: Sequence[str] = getattr(type(message), "STREAM_FIELDS", ())
    return tuple(getattr(message, name) for name in names) if names and not is_answer(message) else None


def is_acceptance(message: Message) -> bool:
    """Check whether *message* tells a client that the server has accepted its connection."""
    return segment_kind(message) == "accept"


def is_answer(message: Message) -> bool:
    """Check whether *message* keeps the notice behind it from refusing a `connect`."""
    return segment_kind(message) in (RETRY, ACCEPTED)


def answer_to(segment: Any) -> Any:
    """Return the answer for a lost *segment*, which is a `connect` or an acceptance."""
    return evolve(segment, kind=RETRY if segment.kind == "connect" else ACCEPTED, to_server=False)


def answers_in_disconnect(messages: Iterable[Message]) -> list[Message]:
    """Return the answers that replace *messages* if their connection is lost."""
    return [answer_to(one) for one in messages if segment_kind(one) in ("accept", ACCEPTED)]


def has_answers(system: System) -> bool:
    """Check whether *system* needs answers. A Raft must survive a refusal at any time, as from a firewall."""
    return abilities_of(system).stepper is None


def ahead_of_notice(queue: Sequence[T], item: T, is_notice: Callable[[T], bool]) -> tuple[T, ...]:
    """Return *queue* with *item* ahead of its first notice, or else at its end."""
    place = next((at for at, one in enumerate(queue) if is_notice(one)), len(queue))
    return *queue[:place], item, *queue[place:]


def kept_in_crash(queue: Sequence[T], message_of: Callable[[T], Message]) -> list[T]:
    """Return the part of *queue* that stays in flight when its source crashes without a `FinalSend`."""
    notice = max((at for at, one in enumerate(queue) if isinstance(message_of(one), Disconnected)), default=0)
    return [one for at, one in enumerate(queue) if at < notice or segment_kind(message_of(one)) in _KEPT]


class Posting(NamedTuple):
    """A message enters its channel. One that `is_lost` goes to a connection that no longer exists."""

    source: ActorId
    target: ActorId
    message: Message
    is_lost: bool = False


class Traffic(NamedTuple):
    """The effect of an action on the channels: the `broken` connections lose their messages, then `postings` enter."""

    broken: tuple[tuple[ActorId, ActorId], ...] = ()
    postings: tuple[Posting, ...] = ()
    is_crash: bool = False  # of the first actor in each broken connection
    drained: frozenset[ActorId] = frozenset()  # the targets of its `FinalSend`s

    def kept(self, peer: ActorId, queue: Sequence[T], message_of: Callable[[T], Message]) -> Sequence[T]:
        """Return the part of the *queue* to *peer*, the second actor of a broken connection, that stays in flight."""
        if peer in self.drained:
            return queue
        return kept_in_crash(queue, message_of) if self.is_crash else ()


@frozen
class NetworkRules:
    """One network. `empty` is a channel before anything was sent, and `faults` are the budgets of its faults."""

    name: str
    empty: Content
    faults: tuple[str, ...]

    @property
    def is_ordered(self) -> bool:
        """True if only the oldest message of a channel can arrive."""
        return isinstance(self.empty, Fifo)

    @property
    def keeps_messages(self) -> bool:
        """True if a message that has arrived can arrive again."""
        return isinstance(self.empty, EverSent)

    @property
    def has_connections(self) -> bool:
        """True if messages are lost only together with their connection."""
        return DISCONNECTS in self.faults

    def traffic_of_step(
        self,
        system: System,
        actors: Iterable[ActorId],
        actor: ActorId,
        step: Step,
        awaits_notice: Callable[[ActorId], bool],
    ) -> Traffic:
        """Return what *step* of *actor* does to the channels.

        awaits_notice(peer) says whether a `Disconnected` from *peer* was on its way to *actor* before the step.
        """
        breaks = self.has_connections and resets_channels(step)
        peers = [peer for peer in actors if peer != actor] if breaks else []
        early = [one for one in step.sends if type(one) is FinalSend] if breaks else step.sends
        postings = [
            Posting(actor, one.target, one.message, self.has_connections and awaits_notice(one.target)) for one in early
        ]
        if not breaks:
            connects = [one for one in postings if one.is_lost and segment_kind(one.message) == "connect"]
            postings += [Posting(one.target, actor, answer_to(one.message)) for one in connects if has_answers(system)]
            return Traffic((), tuple(postings))
        late = [Posting(actor, peer, Disconnected(actor)) for peer in peers]
        late += [Posting(actor, one.target, one.message) for one in step.sends[len(early) :]]  # on new connections
        late.sort(key=lambda posting: not is_acceptance(posting.message))  # a crash point can follow `accept`
        broken = tuple([(actor, peer) for peer in peers])
        return Traffic(broken, (*postings, *late), True, frozenset(one.target for one in early))


def traffic_of_disconnect(
    system: System, first: ActorId, second: ActorId, in_flight: Callable[[ActorId, ActorId], Iterable[Message]]
) -> Traffic:
    """Return what the loss of the connection between two actors does to the channels.

    in_flight(source, target) returns the messages of a channel.
    """
    postings = []
    for source, target in (first, second), (second, first):
        answers = [one for one in answers_in_disconnect(in_flight(source, target)) if has_answers(system)]
        postings += [Posting(source, target, message) for message in (*answers, Disconnected(source))]
    return Traffic(((first, second),), tuple(postings))


_RULES: Final[Mapping[str, NetworkRules]] = {
    rules.name: rules
    for rules in (
        NetworkRules("unordered", Bag(), (DROPS, DUPLICATES)),
        NetworkRules("fifo", Fifo(), (DROPS, DUPLICATES)),
        NetworkRules("ever-sent", EverSent(), ()),
        NetworkRules("tcp", Fifo(), (DISCONNECTS,)),
    )
}
NETWORKS: Final = tuple(_RULES)
FAULTS: Final[Mapping[str, tuple[str, ...]]] = {name: rules.faults for name, rules in _RULES.items()}


def rules_of(network: str) -> NetworkRules:
    """Return the rules of *network*. Raise UsageError if there is no such network."""
    if network not in NETWORKS:
        raise UsageError(f"network is {network!r}; {did_you_mean(network, NETWORKS)}")
    return _RULES[network]
