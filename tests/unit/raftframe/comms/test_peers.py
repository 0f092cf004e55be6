"""Frames, greetings, replays and fragments, without a socket."""

from __future__ import annotations

import zlib
from collections.abc import Iterable

import pytest
from attrs import evolve
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from benchmarks.fuzz_wire import fuzz
from raftframe import Command, Entry
from raftframe.comms import pacing
from raftframe.comms.frames import DropReason, Frame, FrameFormat, FrameKind
from raftframe.comms.keys import ClusterKey
from raftframe.comms.peers import (
    HANDSHAKES_AT_ONCE,
    REASSEMBLY_TIMEOUT_S,
    WINDOW,
    AuthenticatedPeers,
    ReceiveResult,
    ReplayWindow,
)
from raftframe.comms.wire import Codec
from raftframe.messages import AppendEntries, AppendEntriesResponse, Message, RequestVoteResponse

from .acquaintance import FRAMES, KEY, Clock, acquainted, exchange, link

VOTE = RequestVoteResponse("s1", "s2", 3, granted=True)
LARGE = AppendEntries("s1", "s2", 1, 0, 0, tuple(Entry(1, Command("c", n, "x" * 500)) for n in range(1, 11)), 0)


def arrivals(receiver: AuthenticatedPeers, datagrams: Iterable[bytes]) -> list[ReceiveResult]:
    """Return what becomes of each."""
    return [receiver.incoming(datagram) for datagram in datagrams]


def test_three_greetings_acquaint() -> None:
    """The server that starts later begins the handshake; then both can send."""
    one, other = link("s1", 10), link("s2", 20)

    assert exchange(one, other, [one.handshakes()["s2"]]) == 3
    assert (one.knows("s2"), other.knows("s1"), one.knows("s3")) == (True, True, False)
    assert other.incoming(*one.outgoing(VOTE).datagrams) == ReceiveResult(VOTE)


def test_greetings_that_cross_end_too() -> None:
    """Both start at once."""
    one, other = link("s1", 10), link("s2", 20)
    hello, ciao = one.handshakes()["s2"], other.handshakes()["s1"]

    assert exchange(one, other, [hello]) + exchange(other, one, [ciao]) < 8
    assert one.knows("s2")
    assert other.knows("s1")


def test_a_message_to_one_who_has_not_greeted_is_lost_but_greets() -> None:
    """It could be for another life."""
    one, other = link("s1", 10), link("s2", 20)

    departure = one.outgoing(VOTE)

    assert departure.drop is DropReason.NO_HANDSHAKE
    exchange(one, other, departure.datagrams)
    assert other.incoming(*one.outgoing(VOTE).datagrams).message == VOTE


def test_a_datagram_is_accepted_once() -> None:
    """The second time it is a replay, however it came to be there."""
    one, other = acquainted()
    datagrams = one.outgoing(VOTE).datagrams

    assert arrivals(other, datagrams * 3) == [
        ReceiveResult(VOTE),
        ReceiveResult(drop=DropReason.REPLAYED),
        ReceiveResult(drop=DropReason.REPLAYED),
    ]


def test_datagrams_may_be_reordered() -> None:
    """Within the window; what is older cannot be told from a replay."""
    one, other = acquainted()
    sent = [*one.outgoing(VOTE).datagrams]
    sent += [datagram for _ in range(WINDOW) for datagram in one.outgoing(VOTE).datagrams]

    latest_first = arrivals(other, reversed(sent))

    assert [arrival.drop for arrival in latest_first] == [None] * WINDOW + [DropReason.REPLAYED]


def test_after_a_restart_of_the_receiver_nothing_from_before_is_accepted() -> None:
    """Although it remembers nothing; a greeting later, what is new is."""
    one, other = acquainted()
    before = one.outgoing(VOTE).datagrams
    other = link("s2", 21)

    assert [arrival.drop for arrival in arrivals(other, before)] == [DropReason.NO_HANDSHAKE]
    lost = one.outgoing(VOTE).datagrams
    exchange(one, other, lost)
    assert other.incoming(*one.outgoing(VOTE).datagrams).message == VOTE
    assert other.incoming(*before).drop is DropReason.NO_HANDSHAKE


def test_after_a_restart_of_the_sender_its_earlier_life_is_over() -> None:
    """A message that it sent before the restart counts as a replay."""
    one, other = acquainted()
    before = one.outgoing(VOTE).datagrams
    one = link("s1", 11)
    exchange(one, other, [one.handshakes()["s2"]])

    assert other.incoming(*one.outgoing(VOTE).datagrams).message == VOTE
    assert other.incoming(*before).drop is DropReason.REPLAYED


def test_a_clock_that_went_back_locks_nobody_out() -> None:
    """A greeting says which later life is known, and the restarted server takes a later one still."""
    _, other = acquainted()
    one = link("s1", 3)

    exchange(one, other, [one.handshakes()["s2"]])

    assert one.incarnation == 11
    exchange(one, other, [one.handshakes()["s2"]])
    assert other.incoming(*one.outgoing(VOTE).datagrams).message == VOTE


def test_replays_make_a_server_send_little() -> None:
    """A few greetings a second, whatever is replayed at it; and new acquaintances are still made."""
    clock = Clock()
    one, other = acquainted(clock=clock)
    before = [datagram for _ in range(2000) for datagram in one.outgoing(VOTE).datagrams]
    other = link("s2", 21, clock=clock)

    answers = [arrival.reply for arrival in arrivals(other, before) if arrival.reply]

    assert len(answers) == HANDSHAKES_AT_ONCE
    clock.now_s += 0.11
    assert sum(arrival.reply is not None for arrival in arrivals(other, before)) == 2
    exchange(other, one, [other.handshakes()["s1"]])
    assert other.incoming(*one.outgoing(VOTE).datagrams).message == VOTE


def test_a_large_message_arrives_in_any_order() -> None:
    """Its fragments are put together by number."""
    one, other = acquainted()
    datagrams = one.outgoing(LARGE).datagrams

    assert len(datagrams) > 5
    assert max(map(len, datagrams)) <= 1_000
    messages = [arrival.message for arrival in arrivals(other, reversed(datagrams))]
    assert messages == [None] * (len(datagrams) - 1) + [LARGE]
    assert other.buffered_bytes == 0


def test_fragments_wait_for_a_while_and_for_few_messages(monkeypatch: pytest.MonkeyPatch) -> None:
    """Incomplete messages are discarded and counted."""
    monkeypatch.setattr(pacing, "WINDOW_BYTES", 1 << 30)  # nobody waits for receipts
    clock = Clock()
    one, other = acquainted(clock=clock)
    for _ in range(50):
        arrivals(other, one.outgoing(LARGE).datagrams[:-1])
    assert 0 < other.buffered_bytes <= 2 * 20_000
    assert other.expired_messages == 46

    clock.now_s += REASSEMBLY_TIMEOUT_S + 1
    arrivals(other, one.outgoing(LARGE).datagrams[:1])

    assert 0 < other.buffered_bytes <= 1_000
    assert other.expired_messages == 50


def test_a_message_that_is_too_large_is_not_sent() -> None:
    """Nor put together, if somebody sends it nonetheless."""
    one, other = acquainted()
    entries = tuple(Entry(1, Command("c", number, "x" * 1000)) for number in range(1, 31))

    assert one.outgoing(AppendEntries("s1", "s2", 1, 0, 0, entries, 0)).drop is DropReason.TOO_LARGE
    forged = [Frame(FrameKind.MESSAGE, "s1", "s2", 10, 20, 100 + n, bytes(900), n, 40) for n in range(40)]
    drops = [arrival.drop for arrival in arrivals(other, map(FRAMES.seal, forged))]
    assert DropReason.TOO_LARGE in drops
    assert other.buffered_bytes < 20_000


@pytest.mark.parametrize(
    ("message", "drop"),
    [
        (RequestVoteResponse("s1", "s9", 3, granted=True), DropReason.UNKNOWN_SERVER),
        (RequestVoteResponse("s3", "s2", 3, granted=True), DropReason.MISDIRECTED),
        (AppendEntries("s1", "s2", 1, 0, 0, (Entry(1, Command("c", 1, 1j)),), 0), DropReason.MALFORMED),
    ],
)
def test_an_invalid_message_is_not_sent(message: Message, drop: DropReason) -> None:
    """To nobody, in another's name, or without bytes."""
    one, _ = acquainted()

    assert one.outgoing(message).drop is drop


FRAME = Frame(FrameKind.MESSAGE, "s1", "s2", 10, 20, 500, Codec().encode_message(VOTE))


@pytest.mark.parametrize(
    ("frame", "drop"),
    [
        (FRAME, None),
        (evolve(FRAME, sender="s9"), DropReason.UNKNOWN_SERVER),
        (evolve(FRAME, sender="s2"), DropReason.UNKNOWN_SERVER),
        (evolve(FRAME, receiver="s3"), DropReason.MISDIRECTED),
        (evolve(FRAME, sender="s3", incarnation=30), DropReason.MISDIRECTED),
        (evolve(FRAME, incarnation=0), DropReason.MALFORMED),
        (evolve(FRAME, incarnation=9), DropReason.REPLAYED),
        (evolve(FRAME, receiver_incarnation=19), DropReason.NO_HANDSHAKE),
        (evolve(FRAME, sequence=0), DropReason.MALFORMED),
        (evolve(FRAME, fragments=0), DropReason.MALFORMED),
        (evolve(FRAME, fragment=2, fragments=2), DropReason.MALFORMED),
        (evolve(FRAME, sequence=1, fragment=1, fragments=2), DropReason.MALFORMED),
        (evolve(FRAME, kind=7), DropReason.MALFORMED),
        (evolve(FRAME, kind=FrameKind.HANDSHAKE, payload=b"short"), DropReason.MALFORMED),
        (evolve(FRAME, payload=b""), DropReason.MALFORMED),
        (evolve(FRAME, payload=Codec().encode_message(evolve(VOTE, target="s3"))), DropReason.MISDIRECTED),
        (
            evolve(FRAME, payload=Codec().encode_message(AppendEntriesResponse("s3", "s2", 1, True, 1))),
            DropReason.MISDIRECTED,
        ),
    ],
)
def test_an_invalid_frame_of_a_member_is_refused(frame: Frame, drop: DropReason | None) -> None:
    """The key alone does not make a frame sound."""
    _, other = acquainted()

    assert other.incoming(FRAMES.seal(frame)).drop is drop


@pytest.mark.parametrize(
    ("frames", "drop"),
    [
        (FrameFormat("bank", ClusterKey(b"another key of that size")), DropReason.UNAUTHENTICATED),
        (FrameFormat("shop", KEY), DropReason.OTHER_CLUSTER),
    ],
)
def test_other_keys_and_clusters(frames: FrameFormat, drop: DropReason) -> None:
    """Each is told apart, for the counters."""
    _, other = acquainted()

    assert other.incoming(frames.seal(FRAME)).drop is drop


def test_every_changed_bit_is_noticed() -> None:
    """Wherever in the datagram it is."""
    _, other = acquainted()
    datagram = FRAMES.seal(FRAME)

    for bit in range(8 * len(datagram)):
        changed = bytearray(datagram)
        changed[bit // 8] ^= 1 << bit % 8
        arrival = other.incoming(bytes(changed))
        assert arrival.message is None
        assert arrival.drop is not None
    assert other.incoming(datagram).message == VOTE


def test_the_bytes_of_a_frame_are_pinned() -> None:
    """A change of them is a change of the version."""
    sealed = FRAMES.seal(evolve(FRAME, payload=b"payload"))

    key = KEY.derived(f"raftframe frames 2 {sealed[13:29].hex()} bank")
    body = ChaCha20Poly1305(key).decrypt(bytes(11) + b"\1", sealed[29:-4], sealed[:29])
    assert sealed[:13].hex() == "5246524d02" + FRAMES._cluster.hex()
    assert body.hex() == "02000000000000000a000000000000001403000000000001f4000000010202" + b"s1s2payload".hex()


def test_a_frame_shows_neither_its_payload_nor_that_it_repeats_another() -> None:
    """A server whose clock was set back repeats its incarnation and its sequence numbers."""
    frame = evolve(FRAME, payload=b"the door code")

    first, second = (FrameFormat("bank", KEY).seal(frame) for _ in range(2))

    assert b"door code" not in first
    assert first[29:45] != second[29:45]
    assert FRAMES.open(first) == FRAMES.open(second) == frame


def test_a_changed_byte_is_refused_although_the_crc_fits() -> None:
    checked = FRAMES.seal(FRAME)[:-4]

    for at in range(13, len(checked)):
        changed = checked[:at] + bytes([checked[at] ^ 1]) + checked[at + 1 :]
        assert FRAMES.open(changed + zlib.crc32(changed).to_bytes(4, "big")) is DropReason.UNAUTHENTICATED


def test_a_window_is_a_set_of_what_was_seen() -> None:
    """The slow twin: a set, with the window's edge."""
    window, seen, highest = ReplayWindow(), set[int](), 0
    numbers = [(n * 7919) % 3000 + 1 + n // 4 for n in range(12_000)]

    for number in numbers:
        new = number not in seen and number > highest - WINDOW
        assert window.accept(number) == new
        seen.add(number)
        highest = max(highest, number)


def test_two_hundred_thousand_wrong_datagrams() -> None:
    """The short form of `benchmarks/fuzz_wire.py`."""
    tally = fuzz(200_000, seed=4)

    assert sum(tally.outcomes.values()) == 200_000
    assert {"received", "kept", DropReason.MALFORMED, DropReason.CORRUPTED, DropReason.UNAUTHENTICATED} <= set(
        tally.outcomes
    )


def test_a_link_and_its_frames_tell_nothing() -> None:
    """No `repr` has the key in it."""
    for thing in (KEY, FRAMES, link("s1", 1)):
        assert "sixteen" not in f"{thing} {thing!r}"
        assert b"sixteen".hex() not in f"{thing!r}"


@pytest.mark.parametrize("room", [1, 2, 5])
def test_a_message_passes_a_socket_that_holds_a_few_fragments(room: int) -> None:
    """Fragments that do not fit into the buffer are lost. The sender repeats the message until it arrives, as the
    protocol does.
    """
    clock = Clock()
    one, other = acquainted(clock=clock)
    message = evolve(LARGE, entries=LARGE.entries * 2)

    for _ in range(200):
        clock.now_s += 0.05
        coming = list(one.outgoing(message).datagrams)
        while coming:
            arrived = arrivals(other, coming[:room])
            if message in [arrival.message for arrival in arrived]:
                return
            receipts = [arrival.reply for arrival in arrived if arrival.reply is not None]
            coming = [datagram for arrival in arrivals(one, receipts) for datagram in arrival.fragments]
    raise AssertionError("it never arrives")


def test_a_starting_peer_is_answered_after_many_messages_to_it():
    clock = Clock()
    one = link("s1", 11, clock=clock)
    for _ in range(2 * HANDSHAKES_AT_ONCE):
        one.outgoing(VOTE)

    assert one.incoming(link("s2", 21, clock=clock).handshakes()["s1"]).reply is not None
