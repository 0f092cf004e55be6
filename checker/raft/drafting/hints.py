"""Finds the names in the user's file that look like hints, and have no effect."""

from __future__ import annotations

import inspect
import linecache
import re
from collections import Counter
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from checker.errors import UsageError, did_you_mean
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.inference.source import PARAMETERS, PASSED_HINTS, AdapterSource
from checker.raft.adapter.reading.fields import SERVER_FIELDS

OPTIONS: Final = [*inspect.signature(RaftAdapter).parameters.keys() - {"system", "server", "command", *PASSED_HINTS}]
_HANDLERS: Final = ("command", "on_message", "tick", "timeout", "heartbeat")
_HINTS: Final = (*PARAMETERS, *_HANDLERS, "servers", "ignore", "start_wait_s", "message_aliases", "adapter_options")


def check_options(source: AdapterSource) -> None:
    """Raise UsageError if the hint `adapter_options` has a key that is no argument of `RaftAdapter`."""
    for name in source.hinted_options:
        if name not in OPTIONS:
            raise UsageError(f"adapter_options has the unknown key {name!r}; {did_you_mean(name, sorted(OPTIONS))}")


def unused_hints(source: AdapterSource) -> Iterator[str]:
    """Yield a warning for each such name. A name that the file itself uses is no misspelled hint."""
    words = Counter(re.findall(r"\w+", "".join(linecache.getlines(source.namespace.get("__file__") or ""))))
    for name, value in source.namespace.items():
        if name in (source.name, "raft", "annotations") or name.startswith("_") or inspect.ismodule(value):
            continue
        if name in _HINTS:
            reason = _reason_of_hint(source, name)
        else:
            reason = _reason_of_other(source, name) if words[name] == 1 and not inspect.isclass(value) else ""
        if reason:
            yield f"{name} is not used as a hint; {reason}"


def _reason_of_hint(source: AdapterSource, name: str) -> str:
    value = source.namespace[name]
    if source.arguments == 1 and name in (*_HANDLERS, "files", "ignore"):
        return f"{source.name}(names) makes the whole system"
    if name in ("decode", "message_aliases") and source.hint("message"):
        return "message(m) replaces it"
    if name in PARAMETERS and not source.hint(name):
        return f"for that, define it as {name}({PARAMETERS[name]})"
    if name in _HANDLERS and not inspect.isfunction(value):
        return "for that, define it as a function"
    if name == "ignore" and not isinstance(value, list | tuple):
        return "for that, write a list"
    if name == "servers" and type(value) is not int:
        return "for that, write a number"
    if name == "on_message" and source.program:
        return "a program gets its messages from its sockets"
    return f"wait in {source.name} instead" if name == "start_wait_s" and not source.program else ""


def _reason_of_other(source: AdapterSource, name: str) -> str:
    if name in OPTIONS:
        return f"write adapter_options = dict({name}=...)"
    if name in SERVER_FIELDS:
        return f"write def server(s): return dict({name}=...)"
    is_suspect = source.program or get_close_matches(name, _HINTS, cutoff=0.8)  # else the file may be a whole Raft
    return did_you_mean(name, _HINTS, listed_in="`raftframe draft --help`") if is_suspect else ""
