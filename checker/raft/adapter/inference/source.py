"""Holds the guesses and the user's hints, and prints them as Python. Each candidate runs as it will be printed."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, cast

from attrs import define, evolve, field

from checker.errors import UsageError
from checker.raft.adapter.inference.commands import required_parameters
from checker.raft.adapter.inference.guesses import Guess
from checker.raft.adapter.inference.messages import MessageDraft
from checker.raft.adapter.inference.values import literal
from checker.raft.adapter.programs import Conventions, RaftProgram
from checker.raft.view import server_names

_IMPORTS_MODULES: Final = "from importlib import import_module"  # each node may have its own copy of a module
_IMPORTED: Final = ("ObjectSystem", "RaftAdapter", "message_fields", "running_objects")
PARAMETERS: Final = {"server": "s", "message": "m", "files": "names", "decode": "data"}
PROGRAM_HINTS: Final = ("files", "start_wait_s", "ignore")
PASSED_HINTS: Final = (*PROGRAM_HINTS, "message", "decode", "message_aliases")  # arguments of the short form
NO_COMMAND: Final = "lambda s, number: ..., the client call; `raftframe help adapter` has examples"


@define
class AdapterSource:
    """The parts of an adapter.

    namespace: the globals of the user's file, with her hints.
    name: the function that starts a server, or makes a cluster. A command line has a `program` instead.
    handlers: the events, and `on_message`.
    size: the number of servers. If `size_reason` is not empty, no other number works.
    candidates: other calls that may propose a command.
    doubtful_reply: a `reply` that only the user can confirm. It is printed as a comment.
    start_reasons: the guesses about the start of the program, in words.
    """

    namespace: dict[str, Any]
    name: str
    program: RaftProgram | None = None
    size: int = 3
    size_reason: str = ""
    candidates: list[Guess] = field(factory=list)
    doubtful_reply: Guess | None = None
    start_reasons: list[str] = field(factory=list)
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

    def hint(self, name: str) -> Callable[[Any], Any] | None:
        """Return the user's function *name*, or None. Beside her own `start`, its parameter tells if it is a hint."""
        function = self.namespace.get(name)
        if callable(function) and (name == "decode" or self.program):
            return cast(Callable[[Any], Any], function)
        if name == self.name or not inspect.isfunction(function):
            return None
        parameters = [parameter.name for parameter in required_parameters(function)]
        return function if parameters == [PARAMETERS[name]] else None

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
        count = 3 if self.program else len(required_parameters(self.namespace[self.name]))
        if count not in (1, 2, 3):
            raise UsageError(
                f"{self.name} must be a function: start(name, names) or start(name, names, node), which returns a "
                "server, or cluster(names), which returns an ObjectSystem"
            )
        return count

    def cluster(self, size: int) -> Any:
        """Return the system of *size* servers."""
        if self.program is None:
            return self.evaluate(self._cluster_name, self._cluster_lines())(server_names(size))
        events = {name: self.evaluate(guess.code) for name, guess in self.handlers.items() if guess.code}
        return evolve(self.program, events={**self.program.events, **events})(server_names(size))

    def evaluate(self, code: str, lines: Sequence[str] = ()) -> Any:
        """Execute *lines* in the namespace, and return the value of the expression *code* there."""
        text = "\n".join([_IMPORTS_MODULES, f"from checker import {', '.join(_IMPORTED)}", *lines])
        exec(compile(text, "<draft>", "exec"), self.namespace)
        return eval(compile(code, "<draft>", "eval"), self.namespace)

    @property
    def _cluster_name(self) -> str:
        return self.name if self.arguments == 1 else "raft_cluster"

    @property
    def _start_call(self) -> str:
        given = ["name", "names", "node"][: self.arguments]
        if self.arguments == 3:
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
        return [
            *(f"def {self._cluster_name}(names):", "    return ObjectSystem(", "        names,"),
            *_rows(arguments, "        {}="),
            *(
                "        events={",
                *_rows(events, '            "{}": '),
                *self._candidate_rows('            # "command": '),
            ),
            *("        },", "    )", "", ""),
        ]

    def _candidate_rows(self, start: str) -> list[str]:
        return [f"{start}{guess.code},  # {guess.reason}" for guess in self.candidates]

    def _field_rows(self, fields: Mapping[str, Guess]) -> list[str]:
        return [*_rows(fields, '        "{}": '), *["        **server(s),"] * bool(self.hint("server"))]

    def _option_rows(self, options: Mapping[str, Guess]) -> list[str]:
        own = {name: guess for name, guess in options.items() if name not in self.hinted_options}
        doubtful = _rows({"reply": self.doubtful_reply} if self.doubtful_reply else {}, "    # {}=")
        return [*_rows(own, "    {}="), *doubtful, *["    **adapter_options,"] * bool(self.hinted_options), ")"]

    def _short_form(self, lines: Sequence[str]) -> Iterator[str]:
        """Yield the adapter for the command *lines*. It leaves out all that the adapter infers by itself."""
        yield from ("raft = RaftAdapter(", f"    {literal([*lines] if lines[1:] else lines[0])},")
        events = {**self.handlers}
        yield from _rows({"command": events.pop("command", Guess(None, NO_COMMAND))}, "    {}=")
        yield from self._candidate_rows("    # command=")
        places = {
            name: Guess(guess.place, guess.reason if guess.code else "by its name") if guess.place else guess
            for name, guess in self.fields.items()
        }
        yield from ("    server=lambda s: {", *self._field_rows(places), "    },")
        options: dict[str, Guess] = {
            name: Guess(name, "") for name in PASSED_HINTS if name in self.namespace and self.takes(name)
        }
        if self.size_reason and not lines[1:]:
            options["servers"] = Guess(str(self.size), self.size_reason)
        options |= {name: guess for name, guess in self.options.items() if name not in Conventions._fields}
        if events:
            given = options.get("events", Guess("{}", ""))
            own = ", ".join(f'"{name}": {guess.code}' for name, guess in events.items())
            options["events"] = Guess(f"{{{own}}} | {given.code}".removesuffix(" | {}"), given.reason)
        yield from self._option_rows(options)

    def takes(self, name: str) -> bool:
        """Check whether the hint *name* has the type that a program needs."""
        if name == "ignore":
            return isinstance(self.namespace[name], list | tuple)
        return name not in PARAMETERS or self.hint(name) is not None

    def _adapter_lines(self) -> Iterator[str]:
        yield "raft = RaftAdapter("
        if self.size_reason:
            yield f"    {self._cluster_name}({literal(server_names(self.size))}),  # guess: {self.size_reason}"
        else:
            yield f"    {self._cluster_name},"
        yield "    server=raft_fields,"
        if self.messages.lines():
            yield "    message=raft_message,"
        yield from self._option_rows(self.options)

    def text(self) -> str:
        """Return the Python to append to the user's file."""
        notes = [f"# {note}" for note in self.messages.notes]
        if self.program:
            lines = [*notes, *self._short_form(self.program.lines)]
        else:
            fields = ["def raft_fields(s):", "    return {", *self._field_rows(self.fields), "    }", "", ""]
            lines = [*self._cluster_lines(), *fields, *self.messages.lines(), *notes, *self._adapter_lines()]
        used = [name for name in _IMPORTED if any(name in line for line in lines)]
        imports = [_IMPORTS_MODULES, ""] if any("import_module(" in line for line in lines) else []
        return "\n".join(["", "", *imports, f"from checker import {', '.join(used)}", "", "", *lines])

    def missing(self) -> list[str]:
        """Return the names of the parts that the user has to write."""
        fields = {name: guess for name, guess in self.fields.items() if not (self.program and guess.place)}
        return [name for name, guess in (self.handlers | fields).items() if guess.code is None] + self.messages.missing

    def limits(self) -> list[str]:
        """Return a warning for each guess that makes the suite skip scenarios, faults or rules."""
        names = [name for name in ("habits", "events") if name not in self.hinted_options]
        guesses = {name: self.options[name] for name in names if name in self.options}
        guesses |= {name: guess for name, guess in self.fields.items() if guess.code == "None"}
        return [f"the guess {name}={guess.code} tests less: {guess.reason}" for name, guess in guesses.items()]

    def guesses(self) -> str:
        """Return the guesses so far and the hints that replace them, for the end of an error."""
        rows = [f"servers: {self.size}" + (f" ({self.size_reason})" if self.size_reason else "")]
        start = self.namespace.get(self.name)
        if inspect.isclass(start) and len(required_parameters(start)) in (2, 3):
            rows.append(f"start: {self._start_call}; for other arguments, write a function start(name, names, node)")
        rows += self.start_reasons
        for name, guess in (self.handlers | self.fields | self.options).items():
            if guess.reason and name not in self.hinted_options:
                rows.append(f"{name}: {guess.code or (self.program and guess.place) or 'MISSING: ' + guess.reason}")
        rows += [f"messages: {reason}" for reason in self.messages.reasons()]
        rows += self.messages.described_samples()
        return "\n  ".join(["the guesses so far (`raftframe draft --help` lists the hints that replace them):", *rows])


def _rows(guesses: Mapping[str, Guess], start: str) -> Iterator[str]:
    """Yield a line for each guess, which begins with *start*. A missing one is a comment."""
    for name, guess in guesses.items():
        key, reason = start.format(name), " ".join(guess.reason.split())
        if guess.code is None:
            yield f"{key[: len(key) - len(key.lstrip())]}# MISSING: {key.lstrip()}{reason}"
        else:
            yield f"{key}{guess.code},{f'  # guess: {reason}' if reason else ''}"
