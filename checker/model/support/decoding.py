"""Turns the bytes of a user's file into text. All readers use it, so that all accept and refuse the same files."""

from __future__ import annotations

import io
import json
from pathlib import Path

from checker.errors import UsageError


def encoding_of(start: bytes) -> str:
    """Return the encoding of a file that begins with *start*: UTF-8, or the UTF-16 or UTF-32 that it announces."""
    return json.detect_encoding(start)


def decode_text(data: bytes, file: Path | str) -> str:
    """Return the text of *file*, without a byte order mark, and with `\\n` for each line end. Raise UsageError."""
    try:
        return io.TextIOWrapper(io.BytesIO(data), encoding_of(data)).read()
    except UnicodeDecodeError as error:
        raise not_text(file, error) from error


def preview_of(start: bytes) -> str:
    """Return the readable characters of *start*. They only tell what kind of file it is, and are never its content."""
    return start.decode(encoding_of(start), "replace")


def not_text(file: Path | str, error: UnicodeDecodeError, first_line: int = 1) -> UsageError:
    """Return the error for *file*, of which the part from *first_line* on has raised *error*."""
    line = first_line + error.object[: error.start].count(b"\n")
    name = error.encoding.upper().removesuffix("-LE").removesuffix("-BE")
    byte = error.object[error.start]
    return UsageError(f"{file} is not {name} text: line {line} has the byte {byte:#04x}; save the file as UTF-8")
