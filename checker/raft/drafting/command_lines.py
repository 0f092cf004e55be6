"""Turns command lines into the Python of a function that starts one server."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from checker.errors import UsageError, did_you_mean
from checker.raft.drafting.values import literal

START: Final = "raft_start"
LEAST_SERVERS: Final = 3
_EXAMPLE: Final = "'python node.py --id {number} --port 800{number} --peers {peers:localhost:800{number}}'"
_VALUES: Final = {"name": "names[#]", "number": "# + 1", "index": "#", "count": "len(names)"}  # `#` is the position
_LISTS: Final = {"peers": " if j != i", "all": ""}
_PLACEHOLDER: Final = re.compile(r"\{(\w+)(?::((?:[^{}]|\{\w+\})*))?\}|[{}]")


def start_function(commands: Sequence[str]) -> list[str]:
    """Return the lines of the function. *commands* are one line with placeholders, or one for each server."""
    _check(commands)
    lists: list[str] = []
    texts = [_f_string(command, "i", lists) for command in commands]
    body = [f"return node.run_program({texts[0]})"]
    if len(texts) > 1:
        body = ["commands = [", *(f"    {text}," for text in texts), "]", "return node.run_program(commands[i])"]
    return [f"def {START}(name, names, node):", *(f"    {line}" for line in ("i = names.index(name)", *lists, *body))]


def with_wait(lines: Sequence[str], wait: str) -> list[str]:
    """Return the *lines* of the function with the statement *wait* after the program's start."""
    start = lines[-1].replace("return", "program =", 1)
    return ["import time", "", "", *lines[:-1], start, f"    {wait}", "    return program"]


def with_empty_arguments(lines: Sequence[str]) -> list[str]:
    """Return the *lines* of the function, changed so that an empty list of peers is an empty argument."""
    return [f"""{line} or "''\"""" if line.endswith(f"{_LISTS['peers']})") else line for line in lines]


def names_the_cluster(command: str) -> bool:
    """Check whether *command* tells a server how many others there are."""
    return any(match[1] in (*_LISTS, "count") for match in _PLACEHOLDER.finditer(command))


def _check(commands: Sequence[str]) -> None:
    if len(commands) == 1:
        if not any(match[1] for match in _PLACEHOLDER.finditer(commands[0])):
            raise UsageError(
                f"{commands[0]!r} is the same for every server. Write FILE.py:NAME, one command line for each server, "
                f"or one with placeholders: {_EXAMPLE}"
            )
    elif not all(" " in command or command.endswith(".py") for command in commands):
        raise UsageError(f"put each command line in quotes, as in {_EXAMPLE}")
    elif len(commands) < LEAST_SERVERS:
        raise UsageError(f"give command lines for {LEAST_SERVERS} servers or more, or one line such as {_EXAMPLE}")


def _f_string(template: str, position: str, lists: list[str]) -> str:
    """Return the Python for *template* at the server in the variable *position*. Add its assignments to *lists*."""

    def replace(match: re.Match[str]) -> str:
        name, item = match.groups()
        if name is None:
            return match[0] * 2
        if name in _VALUES:
            return "{" + _VALUES[name].replace("#", position) + (f":{item}}}" if item else "}")
        if name not in _LISTS:
            raise UsageError(f"the placeholder {{{name}}} is unknown; {did_you_mean(name, [*_VALUES, *_LISTS])}")
        if not item:
            raise UsageError(f"{{{name}}} needs the text for one server, as in {{{name}:localhost:800{{number}}}}")
        separator = item[-1] if item[-1] in " ;" else ","
        text = _f_string(item.removesuffix(separator), "j", lists)
        variable = f"servers_{len(lists) + 1}" if lists else "servers"
        lists.append(f'{variable} = "{separator}".join({text} for j in range(len(names)){_LISTS[name]})')
        return f"{{{variable}}}"

    text = literal(_PLACEHOLDER.sub(replace, template))
    return f"f{text}" if "{" in text or "}" in text else text
