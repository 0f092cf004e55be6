"""Discards what the user's code prints and logs in its steps, which a search repeats thousands of times."""

from __future__ import annotations

import io
import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from checker.model.debugging import DEBUGGING


class _Nowhere(io.TextIOBase):
    """Accepts any text."""

    IS_TOOL = True  # it belongs to the real process, as the streams that it replaces do

    def write(self, text: str, /) -> int:
        return len(text)


class StepOutput:
    """Standard output and standard error of all steps."""

    IS_TOOL = True

    def __init__(self) -> None:
        self._nowhere: Any = _Nowhere()
        self._is_discarded = False
        self._outside: tuple[Any, Any] = (sys.stdout, sys.stderr)  # both streams, as they were before the step
        self._depth = 0  # steps can be nested: a state may be read while another one is

    def begin_step(self) -> None:
        """Take the streams away, if output is discarded."""
        if self._is_discarded or DEBUGGING.is_on:
            if not self._depth:
                self._outside = sys.stdout, sys.stderr
            sys.stdout = sys.stderr = self._nowhere
        self._depth += 1

    def end_step(self) -> None:
        """Bring the streams back after the outermost step."""
        self._depth -= 1
        if (self._is_discarded or DEBUGGING.is_on) and not self._depth:
            sys.stdout, sys.stderr = self._outside

    @property
    def real_streams(self) -> tuple[Any, Any]:
        """Return standard output and standard error as they were before the step."""
        return self._outside

    @contextmanager
    def discarded(self) -> Iterator[None]:
        """Discard the output of all steps, and whatever is logged, until the context ends."""
        before = logging.root.manager.disable
        streams, was_discarded = (sys.stdout, sys.stderr), self._is_discarded
        self._is_discarded, self._depth = True, 0
        logging.disable()
        try:
            yield
        finally:
            sys.stdout, sys.stderr = streams  # a step that was interrupted has not brought them back
            self._is_discarded = was_discarded
            logging.disable(before)


OUTPUT = StepOutput()
