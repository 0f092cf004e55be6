"""Opens the files that other programs have recorded: plain or compressed, on a disk or from a pipe, within limits.

A file is read twice. The first pass only decodes and counts, so a file that is too large or no text is refused within
seconds, before a reader has built anything from it.
"""

from __future__ import annotations

import bz2
import codecs
import gzip
import io
import json
import lzma
import os
import re
import sys
import tempfile
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any, Final, TextIO

from attrs import frozen

from checker.errors import UsageError
from checker.model.support.activity import ACTIVITY
from checker.model.support.decoding import encoding_of, not_text, preview_of

MOST_BYTES: Final = 1 << 30  # of a file, after decompression
DEEPEST: Final = 100  # brackets inside each other; values are compared and printed by recursion
TOO_DEEP: Final = f"brackets are nested more than {DEEPEST} deep, which is the limit"

_BLOCK: Final = 1 << 20  # bytes
_DECOMPRESSORS: Final[Mapping[bytes, Callable[[IO[bytes]], Any]]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\x00": lzma.open,
}
_ARCHIVES: Final = {b"PK\x03\x04": "a zip archive", b"\x28\xb5\x2f\xfd": "compressed with zstd"}


@frozen
class CountLimit:
    """A limit on the records of a file, which are counted by *words* that each of them has once."""

    most: int
    noun: str
    words: tuple[str, ...]


@contextmanager
def open_recording(
    path: Path, limit: CountLimit | None = None, *, has_other_lines: Callable[[str], bool] | None = None
) -> Iterator[TextIO]:
    """Yield the text of *path*, with `\\n` for every kind of line end. `-` is the standard input.

    Raise UsageError if the file cannot be read, is no text, or exceeds a limit. *has_other_lines* tells from the
    beginning of a file whether other programs write into it too, in any encoding. Then a byte that is not UTF-8 becomes
    a lone surrogate, and the reader must refuse it where it counts.
    """
    with ExitStack() as stack:
        try:
            stream = _decompressed(path, _seekable(path, stack))
            encoding = encoding_of(_first_bytes(stream))
            is_mixed = (
                encoding.startswith("utf-8")
                and has_other_lines
                and has_other_lines(preview_of(_first_bytes(stream, _BLOCK)))
            )
            errors = "surrogateescape" if is_mixed else "strict"
            _scan(path, stream, codecs.getincrementaldecoder(encoding)(errors), limit)
        except (FileNotFoundError, NotADirectoryError):
            raise UsageError(f"there is no file {path}") from None
        except (EOFError, zlib.error, lzma.LZMAError, gzip.BadGzipFile) as error:
            raise UsageError(f"{path} is damaged, and cannot be decompressed: {error}") from error
        except OSError as error:
            raise UsageError(f"{path} cannot be read: {error.strerror or error}") from error
        try:
            yield stack.enter_context(io.TextIOWrapper(stream, encoding, errors))
        except MemoryError:
            raise UsageError(f"{path} does not fit in memory: allow more, or record a shorter run") from None


def _seekable(path: Path, stack: ExitStack) -> IO[bytes]:
    """Open *path*. Copy a pipe into a temporary file."""
    if path.is_dir():
        raise UsageError(f"{path} is a folder: name one file")
    if path.is_file():
        return stack.enter_context(path.open("rb"))
    pipe: Any = sys.stdin.buffer if str(path) == "-" else stack.enter_context(_await_input(path.open, "rb"))
    if pipe.isatty():
        sys.stderr.write("reading from the terminal; end the input with Ctrl-D, or name a file\n")
    copy = stack.enter_context(tempfile.TemporaryFile())  # noqa: SIM115  # the stack closes it
    while block := _await_input(pipe.read1, _BLOCK):
        copy.write(block)
        _check_size(path, copy.tell())
    copy.seek(0)
    return copy


def _await_input(call: Callable[[Any], Any], argument: object) -> Any:
    """Open or read what may be a pipe. `scenarios/stalls.py` limits the time in this function."""
    with ACTIVITY.task("waiting for input"):
        return call(argument)


def _first_bytes(stream: IO[bytes], count: int = 64) -> bytes:
    first = stream.read(count)
    stream.seek(0)
    return first


def _decompressed(path: Path, stream: IO[bytes]) -> IO[bytes]:
    first = _first_bytes(stream)
    for magic, kind in _ARCHIVES.items():
        if first.startswith(magic):
            raise UsageError(f"{path} is {kind}: unpack it, or compress it with gzip, bzip2 or xz")
    return next((decompress(stream) for magic, decompress in _DECOMPRESSORS.items() if first.startswith(magic)), stream)


def _scan(path: Path, stream: IO[bytes], decoder: codecs.IncrementalDecoder, limit: CountLimit | None) -> None:
    """Read all of *stream* to check its encoding and its limits, and go back to its beginning."""
    size, line, count = 0, 1, 0
    while True:
        block = stream.read(_BLOCK)
        size += len(block)
        _check_size(path, size)
        try:
            text = decoder.decode(block, final=not block)
        except UnicodeDecodeError as error:
            raise not_text(path, error, line) from error
        line += text.count("\n")
        if limit is not None:
            count += sum(map(text.count, limit.words))
            if count > limit.most:
                raise UsageError(f"{path} has more than {limit.most:,} {limit.noun}, which is the limit")
        if not block:
            stream.seek(0)
            return


def _check_size(path: Path, size: int) -> None:
    if size > MOST_BYTES:
        raise UsageError(f"{path} has more than {MOST_BYTES >> 20:,} MiB, which is the limit")


def read_limited(path: Path, most_bytes: int, kind: str) -> bytes:
    """Return the content of *path*, which is *kind*, such as "a baseline". Raise UsageError if it is too large."""
    with _await_input(path.open, "rb") as file:
        size, blocks = os.fstat(file.fileno()).st_size, []
        if size <= most_bytes:
            size = 0  # a pipe or a device has no size in advance
            while size <= most_bytes and (block := _await_input(file.read1, _BLOCK)):
                blocks.append(block)
                size += len(block)
    if size > most_bytes:
        raise UsageError(f"{path} has more than {most_bytes >> 20:,} MiB, which is the limit for {kind}")
    return b"".join(blocks)


def too_long(what: str, longest: int) -> str:
    """Return the message for *what* if it has more than *longest* characters."""
    return f"{what} has more than {longest:,} characters, which is the limit"


def numbered_lines(stream: TextIO, longest: int) -> Iterator[tuple[int, str]]:
    """Yield the lines that are not blank, each with its number. Raise UsageError for one that is too long."""
    number = 0
    while line := stream.readline(longest + 1):
        number += 1
        if len(line) > longest and not line.endswith("\n"):
            raise UsageError(too_long(f"line {number}", longest))
        if not line.isspace():
            yield number, line


class TextWindow:
    """The part of a stream that a parser looks at. After `advance`, it has more than *longest* characters from `place`
    on, or all up to the end. So a parser never needs to continue a value of a legal size in another block.
    """

    def __init__(self, stream: TextIO, longest: int) -> None:
        self._stream, self.longest = stream, longest
        self.text, self.place, self.is_last = "", 0, False
        self._line = 1  # of `place`
        self.advance(0)

    def advance(self, place: int) -> int:
        """Go on to *place*, and return the number of its line. `text` and `place` may change."""
        self._line += self.text.count("\n", self.place, place)
        self.place = place
        if not self.is_last and len(self.text) - place <= self.longest:
            wanted = 2 * self.longest + 1 - (len(self.text) - place)
            more = self._stream.read(wanted)
            self.text, self.place, self.is_last = self.text[place:] + more, 0, len(more) < wanted
        return self._line

    def error(self, place: int, problem: str) -> UsageError:
        """Return the error for a *problem* at *place*, with the number of its line."""
        line = self._line + self.text.count("\n", self.place, place)
        return UsageError(f"line {line}: {problem}")


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    plain = dict(pairs)
    if len(plain) < len(pairs):
        seen = set[str]()
        for key, _ in pairs:
            if key in seen:
                raise ValueError(f"the key {key!r:.40} appears twice in one object")
            seen.add(key)
    return plain


def _constant(name: str) -> object:
    return name if name == "NaN" else float(name)  # as a number, NaN would differ from itself


_DECODER: Final = json.JSONDecoder(object_pairs_hook=_without_duplicates, parse_constant=_constant)


def _depth(beginning: str) -> int:
    """Return how many brackets are open after the *beginning* of a JSON value."""
    bare = re.sub(r'"(?>(?:[^"\\]|\\.)*)"?', "", beginning)
    return bare.count("[") + bare.count("{") - bare.count("]") - bare.count("}")


def json_at(text: str, place: int = 0) -> tuple[Any, int]:  # Any: JSON
    """Return the JSON value that begins at *place*, and its end. Raise ValueError if there is none, if it is nested too
    deep, or if an object has a key twice.
    """
    try:
        value, end = _DECODER.raw_decode(text, place)
    except RecursionError:
        raise ValueError(TOO_DEEP) from None
    except json.JSONDecodeError as error:  # how deep the decoder goes depends on the version of Python
        if _depth(text[place : error.pos]) > DEEPEST:
            raise ValueError(TOO_DEEP) from None
        raise
    if end - place > 2 * DEEPEST and text.count("[", place, end) + text.count("{", place, end) > DEEPEST:
        level = [value] if isinstance(value, list | dict) else []
        for _ in range(DEEPEST):
            inner = (part for one in level for part in (one.values() if isinstance(one, dict) else one))
            level = [part for part in inner if isinstance(part, list | dict)]
        if level:
            raise ValueError(TOO_DEEP)
    return value, end
