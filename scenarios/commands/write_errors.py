"""Lets a command finish although an output fails, so that a closed pipe or a full disk costs no other output.

The command still saves its other files and prints its verdict. If it would then exit with 0, it exits with 2.
"""

from __future__ import annotations

import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final, TextIO

import click

from checker.errors import UsageError
from scenarios.commands.output import printable

_UNWRITTEN: Final[list[str]] = []  # the reasons, which the command has not printed yet


@contextmanager
def deferring_write_errors() -> Iterator[None]:
    """End the block, and not the command, if a file that the user has asked for cannot be written."""
    try:
        yield
    except UsageError as error:
        _UNWRITTEN.append(str(error))


def print_write_errors() -> bool:
    """Print why outputs are missing, at the end of a command. Return whether any is."""
    sys.stdout.flush()
    reasons = dict.fromkeys(_UNWRITTEN)
    _UNWRITTEN.clear()
    for reason in reasons:
        click.echo(printable(f"error: {reason}"), err=True)
    return bool(reasons)


class _StandardStream(io.FileIO):
    """Discards what cannot be written. A reader that has ended, such as `head`, wants no more, so that is no error."""

    def write(self, data: Any, /) -> int:  # Any: bytes or a buffer
        try:
            return super().write(data)
        except OSError as error:
            if self.fileno() == 1 and not isinstance(error, BrokenPipeError):
                _UNWRITTEN.append(f"the standard output cannot be written: {error.strerror}")
            return len(data)


def unfailing(stream: TextIO) -> TextIO:
    """Return a stream like the standard output or error *stream*, whose writes raise no OSError."""
    if stream.isatty():
        return stream
    buffer = io.BufferedWriter(_StandardStream(stream.fileno(), "wb", closefd=False))
    return io.TextIOWrapper(buffer, stream.encoding, stream.errors, line_buffering=stream.fileno() == 2)
