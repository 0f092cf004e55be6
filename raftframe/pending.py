"""The requests and calls that wait for a server's thread."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from typing import Generic, TypeAlias, TypeVar

from attrs import define, field

from raftframe.effects import Outcome
from raftframe.entries import Command
from raftframe.events import LeaveJoint, Reconfigure

T = TypeVar("T")

OutcomeCallback: TypeAlias = Callable[[Outcome], None]
"""Called with the outcome of a command."""
Submission: TypeAlias = Command | Reconfigure | LeaveJoint
"""A request that a client and a serial identify, and that gets an outcome."""


@define(eq=False)
class PendingRequest:
    """A request whose client waits for the outcome. Each callback is called once with it."""

    submission: Submission
    callbacks: list[OutcomeCallback] = field(factory=list)
    future: Future[Outcome] | None = None

    def promise(self) -> Future[Outcome]:
        """Return a future for the outcome, always the same one."""
        if self.future is None:
            self.future = Future()
            self.future.set_running_or_notify_cancel()  # a command that is on its way cannot be called back
            self.callbacks.append(self.future.set_result)
        return self.future

    def finish(self, outcome: Outcome) -> None:
        """Call each callback with *outcome*."""
        for callback in self.callbacks:
            callback(outcome)

    def check(self, other: Submission) -> None:
        """Raise ValueError if *other*, which has the same client and serial, is another request."""
        first, second = (one.operation if isinstance(one, Command) else one for one in (self.submission, other))
        if first != second:
            raise ValueError(
                f"request {other.serial} of {other.client} is {first!r:.200} and waits for its answer:"
                f" give {second!r:.200} a serial of its own"
            )


@define(eq=False)
class PendingCall(Generic[T]):
    """A function to run on the server's thread."""

    function: Callable[[], T]
    future: Future[T] = field(factory=Future)

    def run(self) -> None:
        """Call the function, unless the future is cancelled, and give the future its result or its exception."""
        if not self.future.set_running_or_notify_cancel():
            return
        try:
            self.future.set_result(self.function())
        except Exception as error:  # the caller's, not the server's
            self.future.set_exception(error)
