"""Parses the command line of a Python program."""

from __future__ import annotations

import re
import shlex
from functools import lru_cache
from typing import Final, NamedTuple

from checker.errors import CannotCheckError

_ASSIGNMENT: Final = re.compile(r"([A-Za-z_]\w*)=(.*)", re.DOTALL)
_PYTHON: Final = re.compile(r"(.*/)?python[\d.]*")
_SHELL: Final = re.compile(r"&&?|\|\|?|;|<|[12&]?>>?(&[12])?")
_FORM: Final = "write `[NAME=VALUE] [python [-u]] SCRIPT ARGUMENTS`, or `-m MODULE` in place of the script"


class ProgramCommand(NamedTuple):
    """A script or a module to run, with its arguments and the environment variables in front of it."""

    target: str
    is_module: bool
    arguments: tuple[str, ...]
    env: tuple[tuple[str, str], ...]


@lru_cache(maxsize=256)
def parse_command(command: str | tuple[str, ...]) -> ProgramCommand:
    """Return the parts of a line, or of its words. Raise CannotCheckError unless it starts one Python program."""
    words, env = _split(command) if isinstance(command, str) else list(command), []
    while words and (assignment := _ASSIGNMENT.fullmatch(words[0])):
        env.append((assignment[1], assignment[2]))
        del words[0]
    if words and _PYTHON.fullmatch(words[0]):
        del words[0]
    while words and words[0] in ("-u", "-B"):
        if words.pop(0) == "-u":
            env.append(("PYTHONUNBUFFERED", "1"))
    is_module = words[:1] == ["-m"]
    if is_module:
        del words[0]
    if not words or not words[0]:
        raise CannotCheckError(f"the command {command!r} names no program: {_FORM}")
    if words[0].startswith("-"):
        raise CannotCheckError(f"Python's option {words[0]} is not supported: {_FORM}")
    return ProgramCommand(words[0], is_module, tuple(words[1:]), tuple(env))


def _split(line: str) -> list[str]:
    try:
        words = shlex.split(line)
    except ValueError as error:
        raise CannotCheckError(f"the command {line!r} cannot be split ({error}): pass a list of words") from None
    for word in filter(_SHELL.fullmatch, words):
        raise CannotCheckError(f"the command {line!r} has {word}, but no shell runs it: {_FORM}")
    return words
