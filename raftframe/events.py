"""The events that a server handles. Time, the network and clients reach the protocol only through them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, TypeAlias

from attrs import frozen

from raftframe.completions import ApplyCompleted, StorageCompleted
from raftframe.effects import Timer, Write
from raftframe.entries import Command
from raftframe.ids import ClientId, Index, ServerId
from raftframe.membership import Change, ChangeStyle
from raftframe.messages import Message


@frozen
class MessageReceived:
    """A message from another server arrived."""

    message: Message


@frozen
class ElectionTimeout:
    """The election timer fired: no message from a leader, or no majority of votes, for one election timeout.

    A leader has this timer only to check its quorum (option `check_quorum`), and during a leadership transfer.
    """


@frozen
class LeaseTimeout:
    """A follower has not heard from its leader for the shortest election timeout (dissertation §4.2.3). Only with the
    option `check_quorum`.
    """


@frozen
class HeartbeatTimeout:
    """The heartbeat timer fired: the leader must send heartbeats."""


@frozen
class ClientRequest:
    """A client sends a command."""

    command: Command


@frozen
class ClientRequests:
    """Several commands that were waiting. They are handled like one `ClientRequest` each, in this order, but sent to
    the followers together.
    """

    commands: tuple[Command, ...]


@frozen
class ClientRead:
    """A client sends a command that only reads. With the option `linearizable_reads` it needs no log entry
    (dissertation §6.4); otherwise it is a command like any other.
    """

    command: Command


@frozen
class TransferLeadership:
    """An operator tells a leader to make *successor* the leader, or with None a server of its choice (dissertation
    §3.10).
    """

    successor: ServerId | None = None


@frozen
class ForgetLeader:
    """An operator tells a follower that its leader is gone."""


@frozen
class ReportUnreachable:
    """The network layer or an operator tells a leader that messages to *follower* do not arrive, or that sending a
    snapshot has failed.
    """

    follower: ServerId


@frozen
class TakeSnapshot:
    """An operator or the driver tells a server to take a snapshot, and to remove the entries up to *compact_to* from
    its log; None removes all that the snapshot covers (Raft §7).
    """

    compact_to: Index | None = None


@frozen
class SendSnapshot:
    """An operator tells a leader to take a snapshot and to send it to *follower*, even if the follower does not need
    it.
    """

    follower: ServerId


@frozen
class Reconfigure:
    """An operator asks for a change of the configuration (dissertation §4). *client* and *serial* identify the request,
    as they do for a command. The answer comes when the change is committed.
    """

    client: ClientId
    serial: int
    change: Change
    transition: ChangeStyle = ChangeStyle.AUTO


@frozen
class LeaveJoint:
    """An operator asks to end a joint configuration that does not end automatically (dissertation §4.3)."""

    client: ClientId
    serial: int


@frozen
class WriteFailed:
    """The disk of a simulated server has failed, and has stored none of *writes*. The messages that waited for them are
    lost.

    With `async_storage`, *writes* are all that were pending, and the server's state still has their changes. Otherwise
    they are those of one step, which is undone.
    """

    writes: tuple[Write, ...]
    reason: str


Event: TypeAlias = (
    MessageReceived
    | ElectionTimeout
    | LeaseTimeout
    | HeartbeatTimeout
    | ClientRequest
    | ClientRequests
    | ClientRead
    | TransferLeadership
    | ForgetLeader
    | ReportUnreachable
    | TakeSnapshot
    | SendSnapshot
    | Reconfigure
    | LeaveJoint
    | StorageCompleted
    | ApplyCompleted
    | WriteFailed
)

TIMEOUTS: Final[Mapping[Timer, Event]] = {
    Timer.ELECTION: ElectionTimeout(),
    Timer.HEARTBEAT: HeartbeatTimeout(),
    Timer.LEASE: LeaseTimeout(),
}
"""The event for each timer that fires."""
