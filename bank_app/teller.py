"""The prompt of `bank cluster`: reads a line, executes it, and prints the result."""

from __future__ import annotations

import difflib
from collections.abc import Callable, Mapping
from typing import Final, TextIO

import click

from bank_app.app import parse_operation
from bank_app.client import ask_bank, describe_outcome
from bank_app.members import add_member, describe_change, remove_member
from raftframe.api.comms import CommsError
from raftframe.api.storage import StorageError
from raftframe.client import Client, HistoryFile
from raftframe.clusters.processes import ProcessCluster
from raftframe.ids import ServerId
from raftframe.private_files import FILE_MODE
from raftframe.server import ServerError

HELP: Final = """\
  query | credit N | debit N      use the account
  status                          print the status of every server
  kill sN ... | restart sN ...    kill -9; start again from the disk
  pause sN ... | resume sN ...    pause servers; resume them
  partition s1 s2 | s3            cut every link between the sides
  isolate sN                      cut every link of one server
  heal                            restore all links
  add sN | remove sN              start a new server and add it; remove a member
  help | quit"""


_DISTURBING: Final = {"kill", "restart", "pause", "resume", "partition", "isolate", "heal", "add", "remove"}
_CHANGE_TIMEOUT_S: Final = 10.0


class Mistake(Exception):
    """An invalid line. The message gives the reason and a valid alternative."""


class Teller:
    """Executes typed lines on *cluster*, both as a client and as an operator, and writes them to *history*."""

    def __init__(self, cluster: ProcessCluster, client: Client, history: HistoryFile | None = None) -> None:
        self.cluster, self.client, self.history = cluster, client, history
        self._verbs: Mapping[str, Callable[[str], str]] = {
            "query": self._ask,
            "credit": self._ask,
            "debit": self._ask,
            "status": self._status,
            "kill": lambda rest: self._each(rest, self.cluster.crash, "is dead"),
            "restart": lambda rest: self._each(rest, self.cluster.restart, "runs again"),
            "pause": lambda rest: self._each(rest, self.cluster.pause, "is paused"),
            "resume": lambda rest: self._each(rest, self.cluster.resume, "has resumed"),
            "partition": self._partition,
            "isolate": self._isolate,
            "heal": self._heal,
            "add": self._add,
            "remove": self._remove,
            "help": lambda _: HELP,
        }

    def run(self, lines: TextIO) -> None:
        """Execute *lines* until they end, or until `quit`."""
        interactive = lines.isatty()
        if interactive:
            click.echo("`help` lists the commands")
        while True:
            if interactive:
                click.echo("bank> ", nl=False)
            line = lines.readline()
            if not line or line.strip() in ("quit", "exit"):
                return
            if line.strip():
                click.echo(self.do(line.strip()))

    def do(self, line: str) -> str:
        """Execute *line* and return the result, or the error as text."""
        verb, _, rest = line.partition(" ")
        try:
            if verb not in self._verbs:
                near = difflib.get_close_matches(verb, self._verbs, 1)
                raise Mistake(
                    f"there is no {verb!r}" + (f"; did you mean {near[0]}?" if near else "; `help` lists all")
                )
            if self.history is not None and verb in _DISTURBING:
                self.history.fault(line)
            return self._verbs[verb](line if self._verbs[verb] == self._ask else rest)
        except (Mistake, ServerError, StorageError, CommsError, TimeoutError) as error:
            return f"cannot: {error}"

    def _ask(self, line: str) -> str:
        try:
            operation = parse_operation(line)
        except ValueError as error:
            raise Mistake(str(error)) from error
        return describe_outcome(ask_bank(self.client, operation, self.history))

    def _status(self, rest: str) -> str:
        cut = sorted(f"{source} -> {target}" for source, target in self.cluster.cut_links)
        return self.cluster.describe() + (f"\ncut: {', '.join(cut)}" if cut else "")

    def _each(self, rest: str, act: Callable[[ServerId], None], result: str) -> str:
        results = []
        for name in self._servers(rest):
            act(name)
            results.append(f"{name} {result}")
        return ", ".join(results)

    def _partition(self, rest: str) -> str:
        sides = [self._servers(side) for side in rest.split("|")]
        named = [name for side in sides for name in side]
        others = [name for name in self.cluster.names if name not in named]
        if len(set(named)) != len(named) or (len(sides) < 2 and not others):
            raise Mistake(
                "a partition has at least two sides, and each server is on one of them: `partition s1 s2 | s3`"
            )
        self.cluster.heal()
        self.cluster.partition(*sides, others)
        return "cut: " + " | ".join(" ".join(side) for side in (*sides, others) if side)

    def _isolate(self, rest: str) -> str:
        for name in self._servers(rest):
            self.cluster.partition([name], [other for other in self.cluster.names if other != name])
        return f"every link of {rest.strip()} is cut"

    def _heal(self, rest: str) -> str:
        self.cluster.heal()
        return "every link works"

    def _add(self, rest: str) -> str:
        name, data = rest.strip(), self.cluster.data
        if not (name.isascii() and name.isalnum()):
            raise Mistake("name one new server, with letters and digits: `add s4`")
        if name not in self.cluster.names:
            self.cluster.admit(name)
            if data is not None:
                (data / f"{name}.sqlite-joins").touch(FILE_MODE)
        if not self.cluster.is_up(name):
            self.cluster.start(name)
        address = self.cluster.addresses[name]
        return describe_change(add_member(self.client, name, address, timeout_s=_CHANGE_TIMEOUT_S))

    def _remove(self, rest: str) -> str:
        outcomes = [remove_member(self.client, name, timeout_s=_CHANGE_TIMEOUT_S) for name in self._servers(rest)]
        return "\n".join(map(describe_change, outcomes))

    def _servers(self, text: str) -> list[ServerId]:
        names = text.split()
        for name in names:
            if name not in self.cluster.names:
                raise Mistake(f"there is no server {name!r}; the servers are {', '.join(self.cluster.names)}")
        if not names:
            raise Mistake(f"name a server: {', '.join(self.cluster.names)}")
        return names
