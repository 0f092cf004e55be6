"""Sends millions of invalid datagrams to a server. None may raise an exception, or make the server use more memory.

    python -m benchmarks.fuzz_wire                      10 million datagrams
    python -m benchmarks.fuzz_wire --count 200000       fewer
    python -m benchmarks.fuzz_wire --seed 7             other datagrams

All datagrams go through `raftframe.comms.peers` in this process, as they do between the socket and the server. Five
kinds take turns:

* *noise*: random bytes;
* *mutated*: a valid datagram with random changes;
* *resummed*: the same with a correct CRC, so that only the tag is wrong;
* *resealed*: a payload of noise or mutated msgpack, with a correct tag;
* *rebuilt*: random numbers, names and fragments in the header, with a correct tag.

Only the last two reach msgpack and the codec.
"""

from __future__ import annotations

import argparse
import random
import struct
import sys
import time
import zlib
from collections import Counter
from collections.abc import Callable, Sequence

from attrs import frozen

from bank_app import Credit, Debit, Query
from raftframe import NOOP, Command, Entry
from raftframe.comms.frames import DropReason, Frame, FrameFormat, FrameKind
from raftframe.comms.keys import ClusterKey
from raftframe.comms.peers import AuthenticatedPeers
from raftframe.comms.wire import Codec
from raftframe.messages import (
    AppendEntries,
    AppendEntriesResponse,
    Message,
    PreVote,
    PreVoteResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
)

COUNT = 10_000_000
MESSAGE_BYTES = 8_192
MOST_WAITING_BYTES = 3 * MESSAGE_BYTES  # twice the largest message, and the fragment that goes beyond it
OPERATIONS = (Credit(5), Debit(2), Query(), ("a", 1, None, True, 0.5, b"x"), 1 << 80)
MESSAGES: tuple[Message, ...] = (
    RequestVote("s2", "s1", 3, 2, 1),
    RequestVoteResponse("s2", "s1", 3, granted=True),
    AppendEntries("s2", "s1", 3, 0, 0, (Entry(1, NOOP), *(Entry(3, Command("c", 1, o)) for o in OPERATIONS)), 1),
    AppendEntries("s2", "s1", 3, 1, 1, (), 1),
    AppendEntriesResponse("s2", "s1", 3, success=True, index=9),
    PreVote("s2", "s1", 4, 2, 1),
    PreVoteResponse("s2", "s1", 4, granted=True),
    RequestVote("s2", "s1", 4, 2, 1, transfer=True),
    TimeoutNow("s2", "s1", 3),
)
NAMES = ("s1", "s3", "s4", "", "s2" * 40)


@frozen
class DatagramTally:
    """The number of datagrams by outcome: a reason to drop them, "received", or "kept" (fragments, handshakes)."""

    count: int
    seconds: float
    outcomes: Counter[str]
    most_waiting_bytes: int


class Fuzzer:
    """Creates datagrams for the server s1. The same *seed* gives the same ones."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.codec = Codec([Credit, Debit, Query])
        self.frames = FrameFormat("fuzz", ClusterKey(b"a key for fuzzing, known to all"))
        self.incarnation, self.sequence = 1_000, 0
        self.target = self.link("s1", incarnation=500)
        self.payloads = [self.codec.encode_message(message) for message in MESSAGES]
        self.real = [self.sealed(payload) for payload in self.payloads]
        self.kinds: Sequence[Callable[[], bytes]] = (
            self.noise,
            self.mutated,
            self.resummed,
            self.resealed,
            self.rebuilt,
        )

    def link(self, identity: str, incarnation: int) -> AuthenticatedPeers:
        """Return the peers of the server *identity*."""
        return AuthenticatedPeers(
            identity,
            ("s1", "s2", "s3"),
            self.frames,
            self.codec,
            datagram_bytes=1_400,
            message_bytes=MESSAGE_BYTES,
            incarnation=incarnation,
        )

    def sealed(self, payload: bytes) -> bytes:
        """Return a new, valid frame of s2 with *payload*."""
        self.sequence += 1
        return self.frames.seal(Frame(FrameKind.MESSAGE, "s2", "s1", self.incarnation, 500, self.sequence, payload))

    def changed(self, data: bytes) -> bytes:
        """Change *data* at random: bits, bytes, cuts, insertions, repetitions."""
        changed, chooser = bytearray(data), self.random
        for _ in range(chooser.randint(1, 4)):
            at, how = chooser.randrange(len(changed) + 1), chooser.randrange(6)
            if how == 0 and at < len(changed):
                changed[at] ^= 1 << chooser.randrange(8)
            elif how == 1 and at < len(changed):
                changed[at] = chooser.choice((0, 1, 0x7F, 0x80, 0xC1, 0xDD, 0xFF, chooser.randrange(256)))
            elif how == 2:
                del changed[at:]
            elif how == 3:
                changed[at:at] = chooser.randbytes(chooser.randint(1, 8))
            elif how == 4:
                del changed[at : at + chooser.randint(1, 8)]
            else:
                changed[at:at] = changed[at : at + chooser.randint(1, 40)]
        return bytes(changed)

    def noise(self) -> bytes:
        """Return random bytes, half of the time after a valid beginning."""
        data = self.random.randbytes(self.random.randrange(200))
        return self.real[0][: self.random.randint(1, 44)] + data if self.random.random() < 0.5 else data

    def mutated(self) -> bytes:
        """Return a valid datagram with random changes."""
        return self.changed(self.random.choice(self.real))

    def resummed(self) -> bytes:
        """Return a changed datagram with a correct CRC."""
        body = self.changed(self.random.choice(self.real)[:-4])
        return body + struct.pack(">I", zlib.crc32(body))

    def resealed(self) -> bytes:
        """Return an invalid payload with a correct tag."""
        noisy = self.random.random() < 0.1
        return self.sealed(
            self.random.randbytes(self.random.randrange(60))
            if noisy
            else self.changed(self.random.choice(self.payloads))
        )

    def rebuilt(self) -> bytes:
        """Return an invalid header with a correct tag."""
        chooser = self.random
        self.sequence += 1
        fragments = chooser.choice((1, 1, 2, 3, 200, 65535))
        kind = FrameKind.HANDSHAKE if chooser.random() < 0.2 else FrameKind.MESSAGE
        known = struct.pack(">Q", chooser.choice((0, 499, 500, (1 << 64) - 1)))  # nothing that is a reason to rise
        frame = Frame(
            kind,
            "s2" if chooser.random() < 0.9 else chooser.choice(NAMES),
            "s1" if chooser.random() < 0.9 else chooser.choice(NAMES),
            self.incarnation if chooser.random() < 0.9 else chooser.choice((1, 0)),
            500 if chooser.random() < 0.9 else chooser.choice((501, 0, (1 << 64) - 1)),
            max(0, self.sequence - chooser.choice((0, 0, 1, 5, 3000))),
            known
            if kind is FrameKind.HANDSHAKE
            else chooser.choice((b"", known, bytes(1_200), bytes(9_000), *self.payloads)),
            chooser.randrange(fragments + 1) if fragments < 65535 else chooser.randrange(65536),
            fragments,
        )
        return self.frames.seal(frame)


def fuzz(count: int, seed: int) -> DatagramTally:
    """Let *count* datagrams arrive. Raise any exception of the code, and AssertionError if it uses too much memory."""
    fuzzer = Fuzzer(seed)
    outcomes: Counter[str] = Counter()
    most_waiting_bytes, seconds = 0, 0.0
    for first in range(0, count, 10_000):
        made = [fuzzer.kinds[number % len(fuzzer.kinds)]() for number in range(first, min(first + 10_000, count))]
        begun = time.perf_counter()
        arrivals = [fuzzer.target.incoming(datagram) for datagram in made]
        seconds += time.perf_counter() - begun
        for arrival in arrivals:
            outcomes[arrival.drop or ("received" if arrival.message else "kept")] += 1
        most_waiting_bytes = max(most_waiting_bytes, fuzzer.target.buffered_bytes)
        assert most_waiting_bytes <= 2 * MOST_WAITING_BYTES, f"{most_waiting_bytes} bytes wait"
    return DatagramTally(count, seconds, outcomes, most_waiting_bytes)


def main(arguments: Sequence[str]) -> None:
    """Print the outcomes."""
    parser = argparse.ArgumentParser(description="Let millions of wrong datagrams arrive at a server.")
    parser.add_argument("--count", type=int, default=COUNT)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args(arguments)
    begun = time.perf_counter()
    tally = fuzz(options.count, options.seed)
    print(f"{tally.count:,} datagrams, no exception; seed {options.seed}")
    print(f"{tally.seconds:.1f} s in the code under test, {tally.count / tally.seconds:,.0f} datagrams a second")
    print(f"{time.perf_counter() - begun:.1f} s with making them")
    print(f"{tally.most_waiting_bytes:,} bytes of fragments waited at most")
    for outcome, number in tally.outcomes.most_common():
        print(f"{number:>12,}  {outcome}")
    never = [str(drop) for drop in DropReason if drop not in tally.outcomes]
    print(f"never: {', '.join(never)}")


if __name__ == "__main__":
    main(sys.argv[1:])
