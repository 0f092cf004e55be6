"""Keeps what commands print from being taken for orders, by a terminal or by GitHub's runner, in any encoding."""

from __future__ import annotations

import codecs
import re
import sys
import unicodedata
from typing import Any, Final, TextIO, cast

_CONTROL: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")
_CONTROL_BUT_COLOUR: Final = re.compile(r"(?!\x1b\[[0-9;]*m|\r\n)[\x00-\x08\x0b-\x1f\x7f-\x9f]")
_COMMAND: Final = re.compile(r"([\r\n][^\S\r\n]*+)(?=:(?::|\Z))")  # the runner ignores blanks before `::`
_IN_ASCII: Final = dict(zip("→▶►←◀◄─━│┃·•●✓✔✗✘×…–—≥≤", ">>><<<--||.**vvxxx.--><", strict=True))
_FALLBACK: Final = "raftframe.fallback"


def printable(text: str) -> str:
    """Return *text* as one line, with escapes for the characters that would move the cursor or turn the text round."""
    return _CONTROL.sub(_escape, text)


def _escape(found: re.Match[str]) -> str:
    return found[0].encode("unicode_escape").decode()


def _replace_unknown(error: UnicodeError) -> tuple[str, int]:
    """Replace a character that the encoding lacks: a sign of a diagram by one of the same width, text by its escape."""
    assert isinstance(error, UnicodeEncodeError), "it is used to encode only"
    sign = error.object[error.start]
    is_line = unicodedata.name(sign, "").startswith("BOX DRAWINGS")
    return _IN_ASCII.get(sign) or ("+" if is_line else sign.encode("unicode_escape").decode()), error.start + 1


codecs.register_error(_FALLBACK, _replace_unknown)


class GuardedOutput:
    """A stream of text that takes any character.

    On a terminal, *escapes_controls* lets through only colours. With *escapes_commands*, no line is a workflow command
    for GitHub's runner; `print_command` prints real ones.
    """

    encoding = "utf-8"  # click would write past a stream that claims to be ASCII

    def __init__(self, stream: TextIO, *, escapes_controls: bool, escapes_commands: bool) -> None:
        self.stream = stream
        self._escapes_controls, self._escapes_commands = escapes_controls, escapes_commands
        self._before = "\n"  # the end of what was written, as far as it matters for the next text

    def write(self, text: str, /) -> int:
        """Write *text*, and return its length."""
        if not isinstance(text, str):
            raise TypeError(f"write() takes str, not {type(text).__name__}")
        shown = _CONTROL_BUT_COLOUR.sub(_escape, text) if self._escapes_controls else text
        if self._escapes_commands and shown:
            shown = self._without_commands(shown)
        encoding = self.stream.encoding or "utf-8"
        self.stream.write(shown if shown.isascii() else shown.encode(encoding, _FALLBACK).decode(encoding))
        return len(text)

    def _without_commands(self, text: str) -> str:
        """Escape `::` at the beginning of a line, and the older `##[` anywhere. In JSON, its escape means the same."""
        whole = _COMMAND.sub(r"\1\\", self._before + text).replace("##[", "##\\u005b")
        text = whole[len(self._before) :]
        last_line = whole[max(whole.rfind("\n"), whole.rfind("\r"), 0) :]
        self._before = "\n" if last_line[0] in "\r\n" and last_line.isspace() else last_line[-2:].lstrip("\r\n")
        return text

    def writelines(self, lines: Any, /) -> None:  # Any: texts
        """Write each of *lines*."""
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:  # Any: whatever the stream has
        return getattr(self.stream, name)


def guarded(stream: TextIO, *, escapes_controls: bool = False, escapes_commands: bool = False) -> TextIO:
    """Return *stream* as a `GuardedOutput`."""
    return cast(TextIO, GuardedOutput(stream, escapes_controls=escapes_controls, escapes_commands=escapes_commands))


def _unguarded() -> TextIO:
    stream: Any = sys.stdout
    while isinstance(stream, GuardedOutput):
        stream = stream.stream
    return cast(TextIO, stream)


def print_command(line: str) -> None:
    """Print a workflow command for GitHub's runner, at the beginning of a line."""
    stream = guarded(_unguarded())
    stream.write(f"{line}\n")
    stream.flush()


def print_document(text: str) -> None:
    """Print the content of a file. Unless a terminal shows it, it is written unchanged, as UTF-8."""
    stream = _unguarded()
    if stream.isatty() or not hasattr(stream, "buffer"):
        sys.stdout.write(text)
        return
    stream.flush()
    stream.buffer.write(text.encode(errors="backslashreplace"))
    stream.buffer.flush()
