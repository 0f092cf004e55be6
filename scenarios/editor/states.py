"""Describes the state of a cluster after each line of a run, short enough to stand behind the line."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from checker.model.describing.description import assignments
from checker.raft.builtin.system import RaftServer
from checker.traces.fitting import cut_line
from scenarios.editor.state_fields import fields_of_state
from scenarios.language.tree import Statement
from scenarios.runner.run import AnyRun

LONGEST_HINT: Final = 180  # characters
LONGEST_FIELD: Final = 18  # characters of one value in a hint
LONGEST_DETAIL: Final = 200  # and below the mouse
MOST_DETAILED: Final = 15  # servers

_Fields = Mapping[str, Mapping[str, str]]  # by server, then by name


class LineState(NamedTuple):
    """The cluster at one moment. *stopped* has a word for each server that is down or paused."""

    fields: _Fields
    stopped: Mapping[str, str]
    in_flight: int


class StateRecorder:
    """Keeps the state after each line of the file at *path*. A line that runs again keeps its last state."""

    def __init__(self, path: str) -> None:
        self._path, self._steps = path, 0
        self.first: _Fields = {}
        self._fields: _Fields = {}
        self.states: dict[int, LineState] = {}
        self.message_types: set[str] = set()
        self.state_fields: dict[str, None] = {}  # of the application, in their order

    def __call__(self, run: AnyRun, statement: Statement) -> None:
        """Note the state after *statement*."""
        cluster = run.cluster
        if not self.first:
            self.first = self._fields = cluster.recorder.beginning.before
        for step in cluster.recorder.described(cluster.recorder.steps[self._steps :], self._steps):
            self._fields = {**self._fields, **step.after}
            self.message_types.update(message.text.partition(" ")[0].partition("(")[0] for message in step.sent)
        self._steps = len(cluster.recorder.steps)
        for server in cluster.servers.values():
            if isinstance(server, RaftServer) and server.state is not None:
                self.state_fields |= dict.fromkeys(fields_of_state(server.state.app_state))
        if statement.span.path == self._path:
            stopped = {**dict.fromkeys(cluster.pauses.paused, "paused"), **dict.fromkeys(cluster.down, "down")}
            self.states[statement.span.line] = LineState(self._fields, stopped, len(cluster.messages.live))

    def hint(self, line: int) -> str:
        """Return the state after *line* in few words. Servers in the same state are named together."""
        state, servers = self.states[line], dict[str, list[str]]()
        for name, fields in state.fields.items():
            summary = " ".join(filter(None, (state.stopped.get(name), _summary(fields, self.first.get(name, {})))))
            servers.setdefault("down" if state.stopped.get(name) == "down" else summary, []).append(name)
        text = " · ".join(f"{' '.join(names)}: {summary}" for summary, names in servers.items() if summary)
        messages = f" · {state.in_flight} in flight" if state.in_flight else ""
        return _shortened(text or "as at the start", LONGEST_HINT - len(messages)) + messages

    def details(self, line: int) -> str:
        """Return all fields after *line*, with a row for each server."""
        return "\n".join(
            f"{name}: " + ", ".join(f"{key}={_shortened(value, LONGEST_DETAIL)}" for key, value in fields.items())
            for name, fields in [*self.states[line].fields.items()][:MOST_DETAILED]
        )


def _summary(fields: Mapping[str, str], first: Mapping[str, str]) -> str:
    """Return the fields that differ from the *first* ones. Raft's servers have only their main ones."""
    changed = {key: _shortened(value, LONGEST_FIELD) for key, value in fields.items() if value != first.get(key)}
    if "role" not in fields or "term" not in fields:
        return assignments(changed.items())
    further = (f"{key}={changed[key]}" for key in ("log", "commit", "app") if key in changed)
    return " ".join((fields["role"], f"t{fields['term']}", *further))


def _shortened(text: str, longest: int) -> str:
    return cut_line(" ".join(text.split()), longest)
