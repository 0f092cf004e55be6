"""Limits in bytes: what a leader sends at once, and when a server takes snapshots. Each rule is broken once, too."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

import pytest
from attrs import evolve, frozen

from raftframe import Command, Configuration, DurableState, Entry, Log, Options, ServerState, StandardStateMap, step
from raftframe.api.app import Applied, RecordingApp
from raftframe.comms.parts import EncodedParts
from raftframe.comms.wire import Codec
from raftframe.completions import ApplyCompleted as Turned
from raftframe.effects import SendMessage
from raftframe.events import ClientRequest, ElectionTimeout, Event, MessageReceived
from raftframe.ids import Index
from raftframe.messages import AppendEntries, Message
from raftframe.protocol import recover
from raftframe.server_state import FollowerProgress
from raftframe.sizes import KIB, entry_bytes
from raftframe.states import BaseState, LeaderState
from raftframe.states.rules.commit import leader_data
from tests.unit.raftframe.states.support import leader, states_of

BATCH_BYTES, INFLIGHT = 500, 3
SIZES = (10, 10, 10, 400, 10, 3000, 3000, 3000, 10, 10, 600, 600, 600, 10, 200, 200, 200)
LARGEST = max(SIZES) + 50


def log_of(*sizes: int) -> Log:
    """A log of term 1 with operations of so many characters."""
    return Log(tuple(Entry(1, Command("c", at, "x" * size)) for at, size in enumerate(sizes, start=1)))


# What is sent at once


@frozen
class Sent:
    """The messages to a follower that began with an empty log."""

    has_all: bool
    largest_message: int  # in bytes, of those with several entries
    most_in_flight: int  # in bytes


def catching_up(mixin: type | None) -> Sent:
    """Elect s1, which has a log, and let s2, which has none, get it: all that is sent arrives, then all answers."""
    options = Options(noop=False, pipelining=True, inflight=INFLIGHT, reject_hint=True, batch_bytes=BATCH_BYTES)
    states = StandardStateMap(RecordingApp(), options, mixin=mixin)
    both = Configuration(("s1", "s2"))
    servers = {
        "s1": recover("s1", both, DurableState(1, None, log_of(*SIZES)), states),
        "s2": recover("s2", both, DurableState(1, None, Log()), states),
    }
    events: deque[tuple[str, Event]] = deque([("s1", ElectionTimeout())])
    messages: list[Message] = []
    most = 0
    for _ in range(200):
        if not events:
            break
        name, event = events.popleft()
        after = step(servers[name], event, states)
        servers[name] = after.state
        sent = [effect.message for effect in after.effects if isinstance(effect, SendMessage)]
        events += [(message.target, MessageReceived(message)) for message in sent]
        messages += sent
        most = max(most, in_flight(servers["s1"]))
    several = [one for one in messages if isinstance(one, AppendEntries) and len(one.entries) > 1]
    largest = max(sum(map(entry_bytes, message.entries)) for message in several)
    return Sent(servers["s2"].log.last_index == len(SIZES), largest, most)


def in_flight(state: ServerState) -> int:
    """The bytes that s1 has sent to s2, and that are not acknowledged."""
    if state.role != "leader" or leader_data(state).of("s2").state is not FollowerProgress.REPLICATE:
        return 0
    progress = leader_data(state).of("s2")
    return sum(map(entry_bytes, state.log.between(progress.match_index + 1, progress.next_index - 1)))


class SendsEverything(LeaderState):
    """Sizes do not matter."""

    def next_batch(self, log: Log, next_index: Index) -> tuple[Entry, ...]:
        return log.between(next_index, log.last_index)


class CountsMessagesOnly(LeaderState):
    """A large message takes no more of the limit than a small one."""

    def share_of_limit(self, message: AppendEntries) -> int:
        return 1


def problems_with(sent: Sent) -> Iterator[str]:
    """Return what is wrong with how a follower caught up."""
    if not sent.has_all:
        yield "entries are missing"
    if sent.largest_message > BATCH_BYTES:
        yield "a message is too large"
    if sent.most_in_flight > INFLIGHT * BATCH_BYTES + LARGEST:
        yield "too much is in flight"


@pytest.mark.parametrize(
    ("mixin", "problem"),
    [
        (None, None),
        (SendsEverything, "a message is too large"),
        (CountsMessagesOnly, "too much is in flight"),
    ],
)
def test_messages_and_what_is_in_flight_are_bounded_by_bytes(mixin: type | None, problem: str | None) -> None:
    """An entry that is too large goes alone. By the rules nothing is wrong, and with each bug something is."""
    found = list(problems_with(catching_up(mixin)))

    assert problem in found if problem else found == []


# Snapshots


class Alone:
    """One server, which commits what it is asked at once."""

    def __init__(self, options: Options, *, mixin: type | None = None, state: str = "") -> None:
        class Constant(RecordingApp):
            def initial_state(self) -> tuple[str, ...]:
                return (state,)

            def apply(self, state: tuple[object, ...], operation: object) -> Applied:
                return Applied(state, None)

        self.states = StandardStateMap(Constant(), options, mixin=mixin)
        self.states.chunker = EncodedParts(Codec(), KIB)
        self.state = recover("s1", Configuration(("s1",)), DurableState(), self.states)
        self.snapshots: list[Index] = []
        self.most_kept = 0
        self.tell(ElectionTimeout())

    def tell(self, event: Event) -> None:
        """One step."""
        before, self.state = self.state.snapshot, step(self.state, event, self.states).state
        if self.state.snapshot is not None and self.state.snapshot is not before:
            self.snapshots.append(self.state.snapshot.last_index)
        self.most_kept = max(self.most_kept, sum(map(entry_bytes, self.state.log)))

    def ask(self, times: int, size: int) -> None:
        """Commands of so many characters."""
        for serial in range(1, times + 1):
            self.tell(ClientRequest(Command("c", serial, "x" * size)))


class CountsEntriesOnly(BaseState):
    """Large entries are as good as small ones."""

    def is_snapshot_due(self, state: ServerState, every: int) -> bool:
        return super().is_snapshot_due(evolve(state, large_kib=0), every)


class KeepsLargeEntries(BaseState):
    """The log keeps so many entries, whatever their size."""

    def last_compacted_index(self, state: ServerState) -> Index:
        return super().last_compacted_index(evolve(state, large_kib=0))


@pytest.mark.parametrize(
    ("mixin", "is_bounded"), [(None, True), (CountsEntriesOnly, False), (KeepsLargeEntries, False)]
)
def test_a_log_of_large_entries_is_short(mixin: type | None, is_bounded: bool) -> None:
    """Between two snapshots come as many KiB as there may be small entries, and as many are kept."""
    server = Alone(Options(noop=False, snapshot_every=50, snapshot_keeps=50), mixin=mixin)

    server.ask(45, size=10 * KIB)

    assert (server.most_kept <= 120 * KIB) is is_bounded


class WritesAllTheTime(BaseState):
    """The size of the snapshot does not matter."""

    def is_snapshot_due(self, state: ServerState, every: int) -> bool:
        return super().is_snapshot_due(evolve(state, durable=evolve(state.durable, snapshot=None)), every)


def test_a_large_state_is_written_less_often() -> None:
    """As much must have come as there is in the last snapshot: here 40 KiB, of which each entry counts one."""
    options = Options(noop=False, snapshot_every=5, batch_bytes=KIB)
    large = "x" * 40 * KIB
    servers = Alone(options), Alone(options, state=large), Alone(options, state=large, mixin=WritesAllTheTime)

    for server in servers:
        server.ask(100, size=1)

    taken, taken_of_large, taken_with_bug = (server.snapshots for server in servers)
    assert len(taken) == 19
    assert taken_of_large == [5, 45, 85]
    assert len(taken_with_bug) > 19


def test_a_follower_that_has_half_a_snapshot_gets_the_rest() -> None:
    """With the leader's next snapshot it would begin anew, and so again and again."""
    state = leader(1, 1, 1, commit=3, progress={"s2": (1, 0)})
    data = leader_data(state)
    halfway = evolve(state, data=data.with_progress(evolve(data.of("s2"), snapshot=1, parts=1)))
    rules = states_of().leader

    assert rules.is_snapshot_due(state, 3)
    assert not rules.is_snapshot_due(halfway, 3)
    assert BaseState.is_snapshot_due(rules, halfway, 3), "the rule of all other servers"


# Applying after a restart


def test_a_long_log_is_applied_a_part_at_a_time() -> None:
    """A leader that is busy for long sends no heartbeats. The driver says when it goes on."""
    states = StandardStateMap(RecordingApp(), Options(noop=True)).for_server()
    count = states.max_applied_per_step
    assert count is not None
    stored = DurableState(1, None, log_of(*[1] * (2 * count)))
    state = recover("s1", Configuration(("s1",)), stored, states)

    applied = []
    for event in (ElectionTimeout(), Turned(count), Turned(2 * count), Turned(3 * count)):
        state = step(state, event, states).state
        applied.append(state.applied_index)

    assert state.commit_index == 2 * count + 1
    assert applied == [0, count, 2 * count, 2 * count + 1]
