"""Says what a command is working on, for the progress lines that another thread prints."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final


class Activity:
    """The current task of this process. No text may come from the user's files: nothing escapes it."""

    def __init__(self) -> None:
        self.status = "working"  # of the whole command
        self._tasks: list[str] = []

    @property
    def text(self) -> str:
        """The innermost task, or else the status. Any thread may read it."""
        return [self.status, *self._tasks][-1]

    @contextmanager
    def task(self, text: str) -> Iterator[None]:
        """Show *text* in place of the status within this context."""
        self._tasks.append(text)
        try:
            yield
        finally:
            self._tasks.remove(text)


ACTIVITY: Final = Activity()
