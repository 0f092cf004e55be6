"""Asks a server what its timers would do, with the adapter's functions `ticks_left` and `has_timer_work`.

Without them, the adapter fires a timer ahead and discards the result. A node that cannot be copied then has to replay
all its events.
"""

from __future__ import annotations

from collections.abc import Mapping
from operator import itemgetter

from attrs import frozen

from checker.model.describing.description import show
from checker.model.step_runner import describe_error
from checker.model.system import State, System
from checker.pipes.system import PipeState, PipeSystem
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.events import has_plain_event
from checker.raft.adapter.reading.fields import ReadFields
from checker.raft.adapter.reading.reader import Reader


def printed_field(name: str, system: System) -> ReadFields | None:
    """Return a reader of the field *name*, if *system* is a program that prints it."""
    if not isinstance(system, PipeSystem):
        return None
    state = system.initial(system.actors[0])
    fields = state.contents if isinstance(state, PipeState) else None
    return itemgetter(name) if isinstance(fields, Mapping) and name in fields else None


def ask_server(reader: Reader, state: State, name: str, read: ReadFields) -> object:
    """Return the result of the adapter's function *read*, which is its argument *name*. Raise AdapterError for it."""
    try:
        return reader.ask(state, read)
    except Exception as error:
        raise AdapterError(f"the adapter's {name}= raised {describe_error(error)}") from error


@frozen
class Countdown:
    """`read` returns the number of events `kind` after which a server campaigns, or 0 if its timer is off."""

    read: ReadFields
    kind: str

    @classmethod
    def of(cls, read: ReadFields | None, system: System, timeout: str) -> Countdown | None:
        """Return the countdown in the event `tick` of *system*, or else in its event *timeout*."""
        return None if read is None else cls(read, "tick" if has_plain_event(system, "tick") else timeout)

    def ticks_left(self, reader: Reader, state: State) -> int:
        """Return the ticks that are left in *state*. Raise AdapterError if the function returns no such number."""
        ticks = ask_server(reader, state, "ticks_left", self.read)
        if not isinstance(ticks, int) or ticks < 0:
            raise AdapterError(f"the adapter's ticks_left= returned {show(ticks)}; return a whole number from 0")
        return ticks
