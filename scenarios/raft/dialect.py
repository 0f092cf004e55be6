"""The dialect of any Raft: its verbs, selectors and conditions, and what `show` prints."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Sequence
from typing import Any, ClassVar, cast

from checker.model.system import State
from raftframe import Command, Configuration
from raftframe import effects as fx
from raftframe.effects import Timer
from raftframe.entries import Noop
from raftframe.values import text_of
from scenarios.language.terms import Condition, Contains, Word
from scenarios.raft import verbs
from scenarios.raft.clients import Clients, Operation
from scenarios.raft.cluster import RaftCluster
from scenarios.raft.conditions import RaftConditions, RaftResolver
from scenarios.raft.control import ScenarioControl
from scenarios.raft.replay import RaftReplayer
from scenarios.raft.setup import RaftSetup
from scenarios.raft.tree import Has, OutcomeIs
from scenarios.raft.unstarted import warn_of_unstarted
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.counterexamples.replay import Replayer
from scenarios.runner.dialect import Dialect, Handlers


class RaftDialect(RaftSetup, Dialect):
    """A Raft in scenarios. A subclass says how its servers and messages are read, and makes its `RaftCluster`."""

    handlers: ClassVar[Handlers] = verbs.HANDLERS
    resolver_class = RaftResolver
    conditions_class = RaftConditions
    replayer_class: ClassVar[type[Replayer]] = RaftReplayer
    changing_classes: ClassVar[tuple[type, ...]] = (Clients, Operation, ScenarioControl)

    def finish(self, run: Any) -> None:
        warn_of_unstarted(run, self.operations_in)

    def operations_in(self, atom: Condition) -> Iterator[tuple[str, bool]]:
        if isinstance(atom, OutcomeIs):
            yield atom.operation, atom.negated
        elif isinstance(atom, Contains) and isinstance(atom.value, Word):
            yield atom.value.text, False
        elif isinstance(atom, Has):
            yield from ((name, atom.stage == "lacking") for name in atom.operations)

    def describe_output(self, output: Hashable) -> str:
        if not isinstance(output, fx.Reply):
            return super().describe_output(output)
        outcome = output.outcome
        text = text_of(outcome.answer) if isinstance(outcome, fx.Done) else type(outcome).__name__.lower()
        return f"answers {output.client}: {text}"

    def show(self, cluster: Cluster, names: Sequence[str], facets: Collection[str]) -> Iterator[str]:
        yield from super().show(cluster, names, facets)
        for operation in cast(RaftCluster, cluster).clients.operations.values() if "clients" in facets else ():
            result = f"{operation.outcome} {operation.answer_text}".rstrip()
            yield f"{operation.name}: {operation.client} {operation.text} => {result}"

    def _facet(self, cluster: Cluster, name: str, facet: str) -> Iterator[str]:
        yield from super()._facet(cluster, name, facet)
        if facet == "log":
            yield f"{name} log " + ("; ".join(self._entry_texts(name, cluster.servers[name])) or "empty")
        for timer in Timer if facet == "timers" else ():
            left = cluster.clock.left(name, timer)
            yield f"{name} {timer} timer " + ("stopped" if left is None else f"{left} ms")

    def _entry_texts(self, name: str, state: State) -> list[str]:
        log = self.field(name, state, "log")
        return [f"{index}:{one.term} {_command(one.command)}" for index, one in enumerate(log, log.base_index + 1)]

    def client_lines(self, cluster: Cluster) -> Sequence[str]:
        operations = cast(RaftCluster, cluster).clients.operations.values()
        return [f"{one.client} {one.text}: {one.outcome} {one.answer_text}".rstrip() for one in operations]


def _command(command: Command | Noop | Configuration) -> str:
    match command:
        case Command(client=client, operation=operation):
            return f"{client} {operation}"
        case Configuration():
            return f"members {command}"
    return command.value
