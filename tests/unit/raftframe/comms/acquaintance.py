"""Peers that have exchanged their greetings."""

from __future__ import annotations

from collections.abc import Iterable

from raftframe.comms.frames import FrameFormat
from raftframe.comms.keys import ClusterKey
from raftframe.comms.peers import AuthenticatedPeers
from raftframe.comms.wire import Codec

KEY = ClusterKey(b"sixteen bytes or more")
FRAMES = FrameFormat("bank", KEY)


class Clock:
    """A clock that is moved by hand."""

    def __init__(self) -> None:
        self.now_s = 100.0

    def __call__(self) -> float:
        return self.now_s


def link(identity: str, boot: int, *, clock: Clock | None = None, frames: FrameFormat = FRAMES) -> AuthenticatedPeers:
    """One side of a conversation of s1, s2 and s3, in its life *boot*."""
    return AuthenticatedPeers(
        identity,
        ("s1", "s2", "s3"),
        frames,
        Codec(),
        datagram_bytes=1_000,
        message_bytes=20_000,
        incarnation=boot,
        clock_s=clock or Clock(),
    )


def exchange(one: AuthenticatedPeers, other: AuthenticatedPeers, datagrams: Iterable[bytes]) -> int:
    """Let *datagrams* of *one* arrive at *other*, and every answer to them; how many datagrams that were."""
    waiting, count = [(other, datagram) for datagram in datagrams], 0
    while waiting:
        receiver, datagram = waiting.pop(0)
        answer = receiver.incoming(datagram).reply
        count += 1
        if answer is not None:
            waiting.append((one if receiver is other else other, answer))
    return count


def acquainted(*, clock: Clock | None = None) -> tuple[AuthenticatedPeers, AuthenticatedPeers]:
    """s1 and s2, who have greeted each other."""
    one, other = link("s1", 10, clock=clock), link("s2", 20, clock=clock)
    exchange(one, other, [one.handshakes()["s2"]])
    return one, other
