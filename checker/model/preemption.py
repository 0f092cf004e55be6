"""Lets a caller of `System.step` do without the outcomes in which a thread is held.

A search wants all of them. A scenario takes one only if its line names it, and each outcome costs a replay of the node.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

HELD: Final = " is held "  # in the `choice` of such an outcome, behind the name of the thread


class Preemption:
    """Says whether steps have these outcomes now. The others, and their states, are the same either way."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self) -> None:
        self.is_on = True

    @contextmanager
    def only_if(self, is_wanted: bool) -> Iterator[None]:
        """Hold no thread within this context, unless that *is_wanted*."""
        was_on, self.is_on = self.is_on, self.is_on and is_wanted
        try:
            yield
        finally:
            self.is_on = was_on


PREEMPTION: Final = Preemption()


def holds_thread(choice: str | None) -> bool:
    """Check whether the outcome with *choice* holds a thread."""
    return choice is not None and HELD in choice
