"""The effects that a step asks its driver to carry out, in the order of `StepResult.effects`."""

from __future__ import annotations

from enum import StrEnum
from typing import TypeAlias

from attrs import astuple, field, frozen

from raftframe.completions import ApplyCompleted, StorageCompleted
from raftframe.entries import Entry
from raftframe.fast_evolve import fast_evolve
from raftframe.ids import ClientId, Index, ServerId, Term
from raftframe.log import Log
from raftframe.messages import Message
from raftframe.server_state import DurableState, OwnFields, Snapshot
from raftframe.values import key_of, text_of


@frozen
class WriteTermAndVote:
    """Store term and vote in one write. A crash between two writes could forget the vote (Raft figure 2, persistent
    state).
    """

    term: Term
    voted_for: ServerId | None


@frozen
class WriteOwnFields:
    """Replace the stored fields of the state map by *values*. Only a state map with such fields causes this write (see
    `raftframe.own_fields`).
    """

    values: OwnFields


@frozen
class TruncateLog:
    """Remove the entries behind *last_index* from storage."""

    last_index: Index


@frozen
class AppendToLog:
    """Store *entries*, the first at *first_index*."""

    first_index: Index
    entries: tuple[Entry, ...]


@frozen
class StoreSnapshot:
    """Replace the stored snapshot by *snapshot*. If the log lacks the snapshot's last entry, also replace the log by an
    empty one that continues behind the snapshot. Both changes must be atomic (Raft §7).
    """

    snapshot: Snapshot


@frozen
class CompactLog:
    """Remove the entries up to *index* from the beginning of the log. The stored snapshot covers them."""

    index: Index


@frozen
class Sync:
    """Make everything written so far survive a power failure before the next effect is carried out."""


@frozen
class SendMessage:
    """Hand *message* to the network, which may lose it."""

    message: Message


@frozen
class Apply:
    """Entry *index* was applied. `answer` is the result from the application, None for a no-op."""

    index: Index
    entry: Entry
    answer: object = field(eq=key_of)


@frozen
class Done:
    """The command was committed and applied. *answer* comes from the application, and may be a refusal of its own."""

    answer: object = field(eq=key_of)


@frozen
class Refused:
    """The command did not enter the log. *reason* says why."""

    reason: str


@frozen
class Redirected:
    """This server does not lead, and names the leader that it knows.

    None means that no leader is known; the client should try again later.
    """

    leader: ServerId | None


@frozen
class Unknown:
    """The leader lost its leadership before the command was committed. The command may or may not take effect."""


@frozen
class Expired:
    """The servers no longer know whether they have applied this command (dissertation §6.3). They have evicted the
    client's session, or their record of the command. It is not applied now, and may have been applied before.
    """


@frozen
class AnswerLost(Unknown):
    """The command was handled, but its answer cannot reach the client. *reason* says why, such as its size. Sending the
    command again does not help.
    """

    reason: str


Outcome: TypeAlias = Done | Refused | Redirected | Unknown | Expired


@frozen
class Reply:
    """Answer request *serial* of *client*."""

    client: ClientId
    serial: int
    outcome: Outcome

    def __str__(self) -> str:
        """The reply as traces show it, with the outcome in the words of a scenario: `c1#2 ok 10`."""
        outcome = self.outcome
        details = (str(value) for value in astuple(outcome, recurse=False) if value is not None)
        words = (
            words_of_answer(outcome.answer) if isinstance(outcome, Done) else (type(outcome).__name__.lower(), *details)
        )
        return " ".join((f"{self.client}#{self.serial}", *filter(None, words)))


def words_of_answer(answer: object) -> tuple[str, str]:
    """Split an application's answer into outcome and text: `ok 10` is ok, `refused: too little` is refused, 7 is ok."""
    text = text_of(answer)
    first, _, rest = text.partition(" ")
    word = first.rstrip(":")
    return (word, rest) if word in ("ok", "refused", "failed") else ("ok", text)


class Timer(StrEnum):
    """The timers of a server. The lease timer belongs to a follower: it sticks to its leader until the timer fires."""

    ELECTION = "election"
    HEARTBEAT = "heartbeat"
    LEASE = "lease"


@frozen
class StartTimer:
    """Start or restart *timer*.

    An election timer runs for a new random time (Raft §5.2). With *longest* it runs for the longest: a leader needs no
    random time, because it has no rival. A lease timer runs for the shortest election timeout (dissertation §4.2.3).
    """

    timer: Timer
    longest: bool = False


@frozen
class StopTimer:
    """Stop *timer*. Stopping an idle timer does nothing."""

    timer: Timer


Write: TypeAlias = WriteTermAndVote | StoreSnapshot | CompactLog | TruncateLog | AppendToLog | WriteOwnFields


@frozen
class DeferredWrite:
    """Carry out *writes* and a sync in the background, after all earlier `DeferredWrite` effects. Then send *messages*,
    and handle *completion* as an event. Without writes, the effect only waits for the earlier ones, so it may be merged
    into the last of them, whose completion is the same. Only with the option `async_storage`.
    """

    writes: tuple[Write, ...]
    messages: tuple[Message, ...]
    completion: StorageCompleted


@frozen
class DeferredApply:
    """Handle *completion* as an event when the application can take more entries, after all earlier `DeferredApply`
    effects. Only with the option `async_storage`.
    """

    completion: ApplyCompleted


Effect: TypeAlias = Write | Sync | SendMessage | Apply | Reply | StartTimer | StopTimer | DeferredWrite | DeferredApply


def written(durable: DurableState, write: Write) -> DurableState:
    """Return the content of storage after *write*. This defines the writes, for every store and model."""
    match write:
        case WriteTermAndVote():
            return DurableState(write.term, write.voted_for, durable.log, durable.snapshot, durable.own_fields)
        case WriteOwnFields():
            return fast_evolve(durable, own_fields=write.values)
        case TruncateLog():
            return fast_evolve(durable, log=durable.log.up_to(write.last_index))
        case AppendToLog():
            if write.first_index != durable.log.last_index + 1:
                raise ValueError(f"entries at {write.first_index} do not follow the stored {durable.log.last_index}")
            log = durable.log.followed_by(write.entries)
            return DurableState(durable.term, durable.voted_for, log, durable.snapshot, durable.own_fields)
        case StoreSnapshot(snapshot):
            return fast_evolve(durable, snapshot=snapshot, log=log_behind(durable.log, snapshot))
        case CompactLog():
            covered = 0 if durable.snapshot is None else durable.snapshot.last_index
            if write.index > covered:
                raise ValueError(f"no stored snapshot covers the entries up to {write.index}, only those to {covered}")
            return fast_evolve(durable, log=durable.log.behind(write.index))


def log_behind(log: Log, snapshot: Snapshot) -> Log:
    """Return *log* if it contains the last entry of *snapshot*, otherwise an empty log that continues behind it
    (§7).
    """
    if log.has(snapshot.last_index, snapshot.last_term):
        return log
    return Log((), snapshot.last_index, snapshot.last_term)
