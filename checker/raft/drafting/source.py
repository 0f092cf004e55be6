"""Holds the guesses and the user's hints, and prints them as Python. Each candidate runs as it will be printed."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, cast

from attrs import define, field

from checker.errors import UsageError, did_you_mean
from checker.raft.adapter import RaftAdapter
from checker.raft.drafting.commands import HELPERS, required_parameters
from checker.raft.drafting.guesses import Guess
from checker.raft.drafting.messages import MessageDraft
from checker.raft.drafting.values import literal

_IMPORTED: Final = ("ObjectSystem", "RaftAdapter", "message_fields", "running_objects")
PARAMETERS: Final = {"server": "s", "message": "m", "files": "names", "decode": "data"}
OPTIONS: Final = [*inspect.signature(RaftAdapter).parameters.keys() - {"system", "server", "message"}]


def server_names(count: int) -> tuple[str, ...]:
    """Return s1, s2 and so on."""
    return tuple(f"s{number}" for number in range(1, count + 1))


@define
class AdapterSource:
    """The parts of an adapter.

    namespace: the globals of the user's file, with her hints.
    name: the function that starts a server, or makes a cluster. `start_lines` define it for a command line.
    handlers: the events, and `on_message`.
    size: the number of servers. If `size_reason` is not empty, no other number works.
    doubts_command: the client call is a guess, and a follower does not refuse it.
    """

    namespace: dict[str, Any]
    name: str
    start_lines: list[str] = field(factory=list)
    size: int = 3
    size_reason: str = ""
    doubts_command: bool = False
    files: list[str] = field(factory=list)
    handlers: dict[str, Guess] = field(factory=dict)
    fields: dict[str, Guess] = field(factory=dict)
    options: dict[str, Guess] = field(factory=dict)
    messages: MessageDraft = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.messages = MessageDraft(self.hint("decode"), self.hint("message"), self._table("message_aliases"))
        if not all(isinstance(text, str) for pair in self.messages.hinted_aliases.items() for text in pair):
            raise UsageError('message_aliases must map names to names, as in {"ping": "AppendEntries"}')
        if self.hinted_options.get("first_index", 1) not in (0, 1):
            raise UsageError(f"adapter_options has first_index={self.hinted_options['first_index']!r}; write 0 or 1")
        for name in self.hinted_options:
            if name not in OPTIONS:
                raise UsageError(f"adapter_options has the unknown key {name!r}; {did_you_mean(name, sorted(OPTIONS))}")

    def hint(self, name: str) -> Callable[[Any], Any] | None:
        """Return the user's function *name*, or None. Beside her own `start`, its parameter tells if it is a hint."""
        function = self.namespace.get(name)
        if name == "decode" and callable(function):
            return cast(Callable[[Any], Any], function)
        if name == self.name or not inspect.isfunction(function):
            return None
        parameters = [parameter.name for parameter in required_parameters(function)]
        return function if self.start_lines or parameters == [PARAMETERS[name]] else None

    def _table(self, name: str) -> dict[str, Any]:
        table = self.namespace.get(name, {})
        if not isinstance(table, dict):
            raise UsageError(f"{name} is {table!r}; write a dict")
        return table

    @property
    def hinted_options(self) -> dict[str, Any]:
        """The arguments of the adapter that the user has chosen."""
        return self._table("adapter_options")

    @property
    def arguments(self) -> int:
        """The number of arguments of the function `name`."""
        count = 3 if self.start_lines else len(required_parameters(self.namespace[self.name]))
        if count not in (1, 2, 3):
            raise UsageError(
                f"{self.name} must be a function: start(name, names) or start(name, names, node), which returns a "
                "server, or cluster(names), which returns an ObjectSystem"
            )
        return count

    def cluster(self, size: int) -> Any:
        """Return the system of *size* servers."""
        return self._run(self._cluster_lines())[self._cluster_name](server_names(size))

    def adapter(self) -> RaftAdapter:
        """Return a new adapter, which becomes the variable `raft` of the namespace."""
        adapter: RaftAdapter = self._run(self.text().splitlines())["raft"]
        return adapter

    def field_reader(self) -> Callable[[Any], dict[str, Any]]:
        """Return the function that reads the fields of a server."""
        reader: Callable[[Any], dict[str, Any]] = self._run([*self._field_lines()])["raft_fields"]
        return reader

    def _run(self, lines: list[str]) -> dict[str, Any]:
        text = "\n".join([f"from checker import {', '.join(_IMPORTED)}", *lines])
        exec(compile(text, "<draft>", "exec"), self.namespace)
        return self.namespace

    @property
    def _cluster_name(self) -> str:
        return self.name if self.arguments == 1 else "raft_cluster"

    @property
    def _start_call(self) -> str:
        given = ["name", "names", "node"][: self.arguments]
        if self.arguments == 3 and not self.start_lines:
            last = required_parameters(self.namespace[self.name])[-1].name
            given[-1] = "node.send" if "send" in last.split("_") else "node"
        return f"{self.name}({', '.join(given)})"

    def _cluster_lines(self) -> list[str]:
        if self.arguments == 1:
            return []
        events = {name: guess for name, guess in self.handlers.items() if name != "on_message"}
        arguments = {"make": Guess(f"lambda name, node: {self._start_call}", "")}
        arguments |= {name: guess for name, guess in self.handlers.items() if name not in events}
        if self.hint("files"):
            arguments["files"] = Guess("files(names)", "")
        elif self.files:
            arguments["files"] = Guess(literal(self.files), "the servers read these at their start")
        if isinstance(self.namespace.get("ignore"), list | tuple):
            arguments["ignore"] = Guess("ignore", "")
        calls = " ".join(guess.code or "" for guess in events.values())
        blocks = [self.start_lines, *(text.splitlines() for name, text in HELPERS.items() if f"{name}(" in calls)]
        return [
            *(line for block in blocks if block for line in (*block, "", "")),
            *(f"def {self._cluster_name}(names):", "    return ObjectSystem(", "        names,"),
            *_rows(arguments, "        {}="),
            *("        events={", *_rows(events, '            "{}": '), "        },", "    )", "", ""),
        ]

    def _field_lines(self) -> Iterator[str]:
        rows, search = [*_rows(self.fields, '        "{}": ')], "running_objects(s)"
        yield "def raft_fields(s):"
        if any(search in row for row in rows):
            yield f"    objects = {search}"
        yield "    return {"
        yield from (row.replace(search, "objects") for row in rows)
        if self.hint("server"):
            yield "        **server(s),"
        yield from ("    }", "", "")

    def _adapter_lines(self) -> Iterator[str]:
        yield "raft = RaftAdapter("
        if self.size_reason:
            yield f"    {self._cluster_name}({literal(server_names(self.size))}),  # guess: {self.size_reason}"
        else:
            yield f"    {self._cluster_name},"
        yield "    server=raft_fields,"
        if self.messages.lines():
            yield "    message=raft_message,"
        elif self.start_lines:  # without it, each run would hold one more election to find that out
            yield "    message=message_fields,"
        yield from _rows({k: guess for k, guess in self.options.items() if k not in self.hinted_options}, "    {}=")
        if self.hinted_options:
            yield "    **adapter_options,"
        yield ")"

    def text(self) -> str:
        """Return the Python to append to the user's file."""
        lines = [
            *self._cluster_lines(),
            *self._field_lines(),
            *self.messages.lines(),
            *(f"# {note}" for note in self.messages.notes),
            *self._adapter_lines(),
        ]
        used = [name for name in _IMPORTED if any(name in line for line in lines)]
        return "\n".join(["", "", f"from checker import {', '.join(used)}", "", "", *lines])

    def limits(self) -> list[str]:
        """Return a warning for each guess that makes the suite skip scenarios, faults or rules."""
        names = [name for name in ("habits", "events", "opt_out") if name not in self.hinted_options]
        guesses = {name: self.options[name] for name in names if name in self.options}
        guesses |= {name: guess for name, guess in self.fields.items() if guess.code == "None"}
        return [f"the guess {name}={guess.code} tests less: {guess.reason}" for name, guess in guesses.items()]

    def guesses(self) -> str:
        """Return the guesses so far and the hints that replace them, for the end of an error."""
        rows = [f"servers: {self.size}" + (f" ({self.size_reason})" if self.size_reason else "")]
        start = self.namespace.get(self.name)
        if inspect.isclass(start) and len(required_parameters(start)) in (2, 3):
            rows.append(f"start: {self._start_call}; for other arguments, write a function start(name, names, node)")
        if self.files:
            rows.append(f"files: {', '.join(self.files)}")
        for name, guess in (self.handlers | self.fields | self.options).items():
            if guess.reason and name not in self.hinted_options:
                rows.append(f"{name}: {guess.code or 'MISSING: ' + guess.reason}")
        rows += [f"messages: {reason}" for reason in self.messages.reasons()]
        rows += [f"message read as {sample}" for sample in self.messages.samples]
        return "\n  ".join(["the guesses so far (`raftframe draft --help` lists the hints that replace them):", *rows])


def _rows(guesses: Mapping[str, Guess], start: str) -> Iterator[str]:
    """Yield a line for each guess, which begins with *start*. A missing one is a comment."""
    for name, guess in guesses.items():
        key, reason = start.format(name), " ".join(guess.reason.split())
        if guess.code is None:
            yield f"{key[: len(key) - len(key.lstrip())]}# MISSING: {key.lstrip()}{reason}"
        else:
            yield f"{key}{guess.code},{f'  # guess: {reason}' if reason else ''}"
