"""The calls and faults of a history."""

from __future__ import annotations

from array import array
from collections.abc import Hashable, Sequence
from itertools import compress
from typing import Final

from attrs import define, field, frozen

from checker.errors import UsageError
from raftframe.values import key_of

MOST_RECORDS: Final = 2_000_000  # calls and faults of one history
LONGEST_EVENT: Final = 1 << 24  # characters


@frozen
class ClientCall:
    """One operation of a client, from its call to its return, both on the same clock.

    `returned` is None if the outcome is unknown: the operation may take effect at any time after its call, or never.
    `answer` then has no meaning. Operations that certainly had no effect, because they were refused or redirected, do
    not belong in a history.
    """

    client: str
    operation: Hashable
    called: float
    returned: float | None = None
    answer: object = field(default=None, eq=key_of)
    server: str | None = None  # that answered
    object: Hashable = None  # that was called, if there are several

    def __str__(self) -> str:
        answer = "unknown" if self.returned is None else str(self.answer)
        return f"{self.client}: {self.operation} => {answer}"


def without_outcome(call: ClientCall) -> ClientCall:
    """Return *call* as if it had not returned."""
    return ClientCall(call.client, call.operation, call.called, None, None, call.server, call.object)


def history_until(calls: Sequence[ClientCall], end: float) -> list[ClientCall]:
    """Return the history as it was at the time *end*: operations that return later are still open."""
    return [
        call if call.returned is not None and call.returned <= end else without_outcome(call)
        for call in calls
        if call.called <= end
    ]


@frozen
class InjectedFault:
    """Something that disturbed the servers while clients called them."""

    time: float
    text: str


@define
class RecordedHistory:
    """The calls of clients in the order of their beginnings, and faults. `has_times` is False if times only count
    events. `lines` has the line of the file in which each call begins. `unread_keys` are the user's own.
    """

    calls: list[ClientCall] = field(factory=list)
    faults: list[InjectedFault] = field(factory=list)
    has_times: bool = False
    lines: array[int] = field(factory=lambda: array("L"))
    is_jepsen: bool = False
    unread_keys: list[str] = field(factory=list)


class CallRecorder:
    """Joins the beginnings of calls with their ends. Calls that get no end have unknown outcomes."""

    def __init__(self, history: RecordedHistory) -> None:
        self._history = history
        self._open: dict[str, int] = {}  # the number of each client's last call, until it ends
        self._is_kept = bytearray()  # 0 for each call without effect

    def open_call(self, client: str) -> tuple[ClientCall, int] | None:
        """Return the call of *client* that has not ended, and its line."""
        number = self._open.get(client)
        return None if number is None else (self._history.calls[number], self._history.lines[number])

    def begin(self, call: ClientCall, line: int) -> None:
        """Add a call. If the client's last one has not ended, its outcome stays unknown."""
        self._check_room()
        self._open[call.client] = len(self._history.calls)
        self._history.calls.append(call)
        self._history.lines.append(line)
        self._is_kept.append(1)

    def finish(self, client: str, time: float, answer: object, server: str | None = None) -> None:
        """Add the return of the client's call."""
        number = self._open.pop(client, None)
        if number is None:
            raise UsageError(f"{client} gets an answer without a call")
        call = self._history.calls[number]
        self._history.calls[number] = ClientCall(
            call.client, call.operation, call.called, time, answer, server or call.server, call.object
        )

    def cancel(self, client: str) -> None:
        """Remove the client's call, which had no effect."""
        if client not in self._open:
            raise UsageError(f"{client} has no pending call that could have had no effect")
        self._is_kept[self._open.pop(client)] = 0

    def add_fault(self, time: float, text: str) -> None:
        """Add something that disturbed the servers."""
        self._check_room()
        self._history.faults.append(InjectedFault(time, text))

    def complete(self) -> RecordedHistory:
        """Return the history."""
        history = self._history
        history.calls = list(compress(history.calls, self._is_kept))
        history.lines = array("L", compress(history.lines, self._is_kept))
        return history

    def _check_room(self) -> None:
        if len(self._history.calls) + len(self._history.faults) >= MOST_RECORDS:
            raise UsageError(f"the history has more than {MOST_RECORDS:,} calls and faults, which is the limit")
