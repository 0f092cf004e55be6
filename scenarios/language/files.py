"""Reads the text of scenario files, and explains why a file cannot be read."""

from __future__ import annotations

import errno
import stat
from pathlib import Path

from checker.model.support.decoding import encoding_of
from scenarios.language.bounds import MOST_FILE_CHARACTERS


def read_text(path: Path) -> str:
    """Return the text of a scenario file, without a byte order mark, and with `\\n` as its line break.

    Raise OSError for a file that is too large or binary, and for devices and pipes: some never end.
    """
    if not stat.S_ISREG(path.stat().st_mode):
        raise OSError(errno.EINVAL, "it is not a regular file")
    with path.open("rb") as start:
        encoding = encoding_of(start.read(4))
    with path.open(encoding=encoding) as file:
        text = file.read(MOST_FILE_CHARACTERS + 1)
    if len(text) > MOST_FILE_CHARACTERS:
        raise OSError(errno.EFBIG, f"it has more than {MOST_FILE_CHARACTERS:,} characters")
    if "\0" in text:
        raise OSError(errno.EINVAL, "it is not text")
    return text


def reading_problem(error: OSError | UnicodeDecodeError) -> str:
    """Return why `read_text` failed, in words."""
    reason = str(error.strerror) if isinstance(error, OSError) else "it is not UTF-8 text; save it as UTF-8"
    return reason[:1].lower() + reason[1:]
