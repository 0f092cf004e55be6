"""The old words of scenario files. The loader gets a text without them, whose lines keep their numbers."""

from __future__ import annotations

import functools
import re
import warnings
from collections.abc import Callable, Iterator
from typing import Any, Final

from raftframe.deprecated.leftovers import MARKS

OPTIONS_WITHOUT_EFFECT: Final = ("fair", "strategy", "symmetry")
LIMITS_WITHOUT_EFFECT: Final = ("memory", "messages", "partitions")

_LEAVE_OUT: Final = "leave it out, since it has no effect"
_MARK: Final = re.compile(rf'"(?:\\.|[^"\\])*"|\s#.*|^#.*|\b({"|".join(MARKS)})\b')  # strings and comments have none
_ANY: Final = re.compile("|".join([*MARKS, *OPTIONS_WITHOUT_EFFECT, *LIMITS_WITHOUT_EFFECT]))
_WARNED: Final[dict[str, dict[Any, Any]]] = {}  # a registry of `warnings` for each file, which is read several times


def with_old_words(read_layout: Callable[[str, str], object]) -> Callable[[str, str], object]:
    """Return a `read_layout` that accepts the old words in a scenario of the built-in Raft."""

    @functools.wraps(read_layout)
    def read(path: str, text: str) -> object:
        if _ANY.search(text) and not re.search(r"^system\s*:", text, re.MULTILINE):
            text = "\n".join(_current_lines(path, text))
        return read_layout(path, text)

    return read


def _current_lines(path: str, text: str) -> Iterator[str]:
    search_indent = None  # of the `explore` or `reach` that the line belongs to
    for number, line in enumerate(text.split("\n"), 1):
        warn = functools.partial(_warn, path, number)
        words, indent = line.partition("#")[0].split(), len(line) - len(line.lstrip())
        if words and search_indent is not None and indent > search_indent:
            line = _current_option(line, words, warn)
        elif words:
            search_indent = indent if re.match(r"\s*(try\s+)?(explore|reach)\b", line) else None
        if words and words[0] not in ("scenario:", "client"):
            line = _MARK.sub(functools.partial(_current_mark, warn), line)
        yield line


def _current_option(line: str, words: list[str], warn: Callable[[str, str], None]) -> str:
    if words[0] in OPTIONS_WITHOUT_EFFECT:
        warn(f"`{words[0]}`", _LEAVE_OUT)
        return ""
    limits = [limit.split() for limit in " ".join(words[1:]).split(",")] if words[0] == "limit" else []
    old = [limit for limit in limits if limit and limit[0] in LIMITS_WITHOUT_EFFECT]
    for name, *_ in old:
        warn(f"`limit {name}`", _LEAVE_OUT)
    if not old:
        return line
    kept = ", ".join(" ".join(limit) for limit in limits if limit not in old)
    return f"{line[: line.index('limit')]}limit {kept}" if kept else ""


def _current_mark(warn: Callable[[str, str], None], match: re.Match[str]) -> str:
    if match[1] is None:
        return match[0]
    warn(f"the mark {match[1]}", f"use {MARKS[match[1]]}")
    return MARKS[match[1]]


def _warn(path: str, line: int, old: str, advice: str) -> None:
    registry = _WARNED.setdefault(path, {})
    warnings.warn_explicit(f"{old} is deprecated; {advice}", DeprecationWarning, path, line, registry=registry)
