"""Asks a server how far its election timer has run, with the adapter's function `ticks_left`.

Without that function, the adapter fires the timer ahead and discards the result. A node that cannot be copied then has
to replay all its events.
"""

from __future__ import annotations

from attrs import frozen

from checker.model.description import show
from checker.model.step_runner import describe_error
from checker.model.system import State, System
from checker.raft.adapter.views import AdapterError, Reader, ReadFields


@frozen
class Countdown:
    """`read` returns the number of events `kind` after which a server campaigns, or 0 if its timer is off."""

    read: ReadFields
    kind: str

    @classmethod
    def of(cls, read: ReadFields | None, system: System, timeout: str) -> Countdown | None:
        """Return the countdown in the event `tick` of *system*, or else in its event *timeout*."""
        has_tick = any(kind.name == "tick" and not kind.numbered for kind in system.local_kinds)
        return None if read is None else cls(read, "tick" if has_tick else timeout)

    def ticks_left(self, reader: Reader, state: State) -> int:
        """Return the ticks that are left in *state*. Raise AdapterError if the function returns no such number."""
        try:
            ticks = reader.ask(state, self.read)
        except Exception as error:
            raise AdapterError(f"the adapter's ticks_left= raised {describe_error(error)}") from error
        if not isinstance(ticks, int) or ticks < 0:
            raise AdapterError(f"the adapter's ticks_left= returned {show(ticks)}; return a whole number from 0")
        return ticks
