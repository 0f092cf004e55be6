"""Tells a system that the caller of `System.step` follows one run, as a scenario does.

The next step of an actor then begins in its newest state. So a system whose nodes cannot be copied keeps each node
running, and repeats only a sample of its steps to test their determinism. The steps are the same either way.
"""

from __future__ import annotations

from typing import Final


class ForwardRun:
    """A context in which steps belong to one run. It may be nested."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self) -> None:
        self._depth = 0

    def __enter__(self) -> None:
        self._depth += 1

    def __exit__(self, *_error: object) -> None:
        self._depth -= 1

    @property
    def is_on(self) -> bool:
        """True within the context."""
        return self._depth > 0


FORWARD: Final = ForwardRun()
EXACT_TIMES: Final = ForwardRun()
"""In this context, a step never ends in a state with another time, even if a periodic timer makes endless states."""
LAZY_LOOKUPS: Final = ForwardRun()
"""In this context, the result of `running_objects` is used at once, so it may search only as far as it is read."""
