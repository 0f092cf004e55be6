"""The interface of the network."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from raftframe.configuration import Configuration
from raftframe.events import LeaveJoint, Reconfigure
from raftframe.messages import Message


@runtime_checkable
class CommsAPI(Protocol):
    """The connection from one server to the others. Messages may be lost, duplicated, delayed and reordered, but not
    invented or changed.

    If messages become bytes, the attribute `codec` holds the `raftframe.comms.wire.Codec`. The server then splits large
    snapshots into parts, and refuses commands that the codec cannot encode or that exceed the attribute
    `message_bytes`.
    """

    def start(self, receive: Callable[[Message], None]) -> None:
        """Pass every message for this server to *receive*, on a thread of the network's own or of the sender.

        *receive* only adds the message to a queue, and returns immediately.
        """

    def send(self, message: Message) -> None:
        """Try to send *message* to its target, and return immediately. The server's thread calls this. Failures are
        counted, not raised.
        """

    def stop(self) -> None:
        """Stop receiving and sending. After this returns, *receive* is not called again. Stopping twice is allowed."""


@runtime_checkable
class SupportsMembership(Protocol):
    """Optional: a network that must know the addresses of members. Only servers with the option `membership` call
    it.
    """

    def use_members(self, configuration: Configuration) -> None:
        """Reach the servers of `configuration.addresses` from now on. The server's thread calls this before `start`,
        and after each batch of steps, so it must be quick if nothing has changed.
        """

    def problem_with_change(self, request: Reconfigure | LeaveJoint, configuration: Configuration) -> str | None:
        """Return why this network cannot serve the members that *request* makes of *configuration*, or None. Any thread
        may call this.
        """


class CommsError(Exception):
    """The network cannot be set up. The message names the server, its address and the obstacle."""
