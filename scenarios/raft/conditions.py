"""Raft's selectors and conditions.

* `leader`: the leader with the highest term among the servers that are up, paused or not. Without a leader, or with two
  in one term, the line fails.
* `follower`, `candidate`: the one with the lowest number that is up. `followers`, `candidates`: all of them.
* `others`: if the line names no other server, all but the leader.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum
from itertools import combinations, pairwise
from typing import Final, cast

from attrs import frozen

from raftframe import NOOP, Command, Configuration, Log
from raftframe.server_state import LeaderData
from raftframe.values import text_of
from scenarios.language import terms
from scenarios.language.terms import Selectors
from scenarios.raft import tree as raft
from scenarios.raft.cluster import RaftCluster
from scenarios.raft.setup import shown_value
from scenarios.raft.store import contents
from scenarios.raft.unstarted import why_not_started
from scenarios.runner.cluster.values import Plain, compares, contains, starts
from scenarios.runner.cluster_state import ClusterState
from scenarios.runner.conditions import Conditions, ServerLabel, describe_expected
from scenarios.runner.errors import NeedsRun, NotReached, Unresolved
from scenarios.runner.resolving import Resolver

_ROLE_VALUES: Final = ("leader", "follower", "candidate", "precandidate", "crashed", "stopped", "not started")


def has_role(state: ClusterState, name: str, role: str) -> bool:
    """Check whether *name* is up and has *role*. A learner is one in its own configuration."""
    if name in state.down:
        return False
    return bool(state.read(name, "role") == role or (role == "learner" and name in state.read(name, "learners")))


def _describe_conflict(log: Log, other: Log) -> str:
    """Name the first index with equal terms and different commands. A printed log shows only its terms."""
    for index, entry in enumerate(log, log.base_index + 1):
        if index in other and other.at(index).term == entry.term and other.at(index) != entry:
            return f"; their commands differ at index {index}"
    return ""


@frozen
class RaftResolver(Resolver):
    """Resolves roles and configurations too."""

    def _role(self, name: str) -> tuple[str, ...]:
        role = name.removesuffix("s")
        names = tuple(each for each in self.state.names if has_role(self.state, each, role))
        if not names:
            raise Unresolved(f"there is no {role}")
        if name != "leader":
            return names if name.endswith("s") else names[:1]
        highest = max(self.state.read(each, "term") for each in names)
        latest = tuple(each for each in names if self.state.read(each, "term") == highest)
        if len(latest) > 1:
            raise Unresolved(f"{' and '.join(latest)} both lead term {highest}")
        return latest

    def _usual_exceptions(self) -> Collection[str]:
        return self._role("leader")

    def value(self, node: terms.Value) -> Plain:
        if not isinstance(node, raft.Voters):
            return super().value(node)
        incoming = tuple(sorted(node.incoming))
        return incoming if node.outgoing is None else (incoming, tuple(sorted(node.outgoing)))

    def read(self, name: str, ref: terms.FieldRef) -> Plain:
        if ref.name == "role" and name in self.state.down:
            return self.state.down[name]
        if ref.name == "state" and ref.path and name in self.state.down:
            raise Unresolved(f"{name} is {self.state.down[name]}, and has no application state")
        cluster, state = cast(RaftCluster, self.state.origin), self.state
        if not cluster.setup.reads_application(ref):
            return super().read(name, ref)
        value = None if name in state.down else cluster.application_state(state, name)
        return self.follow_path(name, ref, contents(value or ()) if cluster.setup.has_store else value)

    def shown(self, value: Plain) -> str:
        return shown_value(value)


@frozen
class RaftConditions(Conditions):
    """Evaluates the conditions on roles, logs and operations too."""

    def _is(self, name: str, role: str) -> bool:
        return super()._is(name, role) or has_role(self.state, name, role)

    def _condition(self, name: str) -> str:
        paused = " and paused" if name in self.state.paused else ""
        return f"{self.state.down.get(name) or self.state.read(name, 'role')}{paused}"

    def _expected(self, atom: terms.Compare) -> Plain:
        if atom.left.name == "role" and isinstance(atom.right, terms.Selector) and atom.right.kind == "role":
            return atom.right.name
        if atom.left.name == "state" and isinstance(atom.right, raft.Voters):
            return atom.right.incoming  # the order of an application's list matters
        return super()._expected(atom)

    def _misfit(self, ref: terms.FieldRef, actual: Plain, expected: Plain) -> str | type[Enum] | None:
        if ref.text == ".role" and expected not in _ROLE_VALUES:
            return f"one of {', '.join(_ROLE_VALUES)}"
        return super()._misfit(ref, actual, expected)

    def _compares(self, actual: Plain, sign: terms.Operator, expected: Plain) -> bool:
        if isinstance(actual, Log) != isinstance(expected, Log):
            actual, expected = (each.terms if isinstance(each, Log) else each for each in (actual, expected))
        return compares(actual, sign, expected)

    def _contains(self, atom: terms.Contains, actual: Plain, value: Plain) -> bool:
        match actual, value:
            case Log(), Command():
                operations = self._cluster.clients.operations.values()
                names = (sent.name for sent in operations if sent.command == value)
                return any(self._cluster.index_in(actual, name, self.state.history) for name in names)
            case Log(), "noop":
                return any(entry.command is NOOP for entry in actual)
            case Log(), "leave_joint":
                members = [entry.command for entry in actual if isinstance(entry.command, Configuration)]
                return any(one.is_joint and not following.is_joint for one, following in pairwise(members))
            case Log(), _:
                return value in actual.terms
        if atom.left.text == ".state" and isinstance(atom.value, terms.Text) and actual is not None:
            return value in text_of(actual)  # a string is looked for in the text of the whole state
        return contains(actual, value)

    def _starts(self, actual: Plain, value: Plain) -> bool:
        if isinstance(actual, Log):
            return actual.starts_with(value) if isinstance(value, Log) else starts(actual.terms, value)
        return starts(text_of(actual) if isinstance(value, str) and actual is not None else actual, value)

    def _committed(self, name: str) -> Log:
        log: Log = self.state.read(name, "log")
        return Log() if name in self.state.down else log.up_to(self.state.read(name, "commit"))

    def _on_LeaderCount(self, atom: raft.LeaderCount) -> str | None:
        elected = [name for name in self.state.names if has_role(self.state, name, "leader")]
        leaders = [*filter(self.state.is_running, elected)]
        holds = {"no": not leaders, "one": len(leaders) == 1, "some": bool(leaders)}[atom.quantity]
        if holds:
            return None
        if leaders:
            return f"{' and '.join(leaders)} lead{'s' if len(leaders) == 1 else ''}"
        return f"no running server leads: {elected[0]} is paused" if elected else "nobody leads"

    def _on_LogsMatch(self, atom: raft.LogsMatch) -> str | None:
        for first, second in combinations(self._named_or_up(atom.servers), 2):
            log, other_log = (self.state.read(server, "log") for server in (first, second))
            assert isinstance(log, Log) and isinstance(other_log, Log), "a log is read as one"
            if not log.starts_with(other_log) or not other_log.starts_with(log):
                terms_shown = f"{first}.log is {shown_value(log)}, {second}.log is {shown_value(other_log)}"
                return terms_shown + _describe_conflict(log, other_log)
        return None

    def _on_CommittedMatch(self, atom: raft.CommittedMatch) -> str | None:
        for first, second in combinations(self._named_or_up(atom.servers), 2):
            log, other_log = self._committed(first), self._committed(second)
            if not (log.starts_with(other_log) or other_log.starts_with(log)):
                terms_shown = f"{first} committed {shown_value(log)}, {second} committed {shown_value(other_log)}"
                return terms_shown + _describe_conflict(log, other_log)
        return None

    def _named_or_up(self, selectors: Selectors) -> tuple[str, ...]:
        """Return the named servers, or all that are up if none is named."""
        if selectors:
            return self.resolver.servers(selectors)
        return tuple(name for name in self.state.names if name not in self.state.down)

    def _on_OutcomeIs(self, atom: raft.OutcomeIs) -> str | None:
        try:
            operations = cast(RaftCluster, self.context.cluster("outcomes of operations")).clients.operations
        except NeedsRun as error:
            raise NeedsRun(f"{error}; for a write, use `s1 has applied {atom.operation}`") from None
        if atom.outcome == "started":
            problem = why_not_started(atom.operation, operations)
            return problem if not atom.negated else None if problem else f"{atom.operation} has started"
        if atom.operation not in operations:
            raise NotReached(f"no operation is called {atom.operation} (yet)")
        actual = operations[atom.operation].outcome
        same = operations[atom.operation].has_outcome(atom.outcome)
        return (
            None
            if same != atom.negated
            else f"{atom.operation} is {actual}{'' if atom.negated else f', not {atom.outcome}'}"
        )

    def _on_ProgressIs(self, atom: raft.ProgressIs) -> str | None:
        source, target = self.resolver.server(atom.source), self.resolver.server(atom.target)
        state = getattr(self.state.servers[source], "state", None)
        all_progress = state.data.progress if state is not None and isinstance(state.data, LeaderData) else ()
        progress = next((each for each in all_progress if each.server == target), None)
        if progress is None:
            raise Unresolved(f"{source} does not send entries to {target}: it is {self._condition(source)}")
        actual = len(progress.in_flight) if atom.measure == "inflight" else str(progress.state)
        expected = self.resolver.value(atom.value)
        if compares(actual, atom.operator, expected):
            return None
        ending = describe_expected(atom.operator, shown_value(expected))
        return f"{atom.measure}({source} -> {target}) is {shown_value(actual)}, {ending}"

    @property
    def _cluster(self) -> RaftCluster:
        return cast(RaftCluster, self.state.origin)

    def _on_Has(self, atom: raft.Has) -> str | None:
        for name in self.resolver.servers(atom.servers):
            for operation in atom.operations:
                is_executed = (
                    self._cluster.has_executed(self.state, name, operation) if atom.stage == "applied" else None
                )
                if is_executed is not None:
                    if not is_executed:
                        return ServerLabel(f"{name} has not executed {operation}", name)
                    continue
                index = self._cluster.index_in(self.state.read(name, "log"), operation, self.state.history)
                if (index is None) != (atom.stage == "lacking"):
                    verb = "lacks" if index is None else "has"
                    return ServerLabel(f"{name} {verb} the entry that the scenario calls `{operation}`", name)
                field = {"committed": "commit", "applied": "applied"}.get(atom.stage)
                if index is not None and field is not None and (last := self.state.read(name, field) or 0) < index:
                    text = (
                        f"{name} has the entry `{operation}` at index {index}, but has {atom.stage} only up to {last}"
                    )
                    return ServerLabel(text, name)
        return None

    def _on_TakesCommands(self, atom: raft.TakesCommands) -> str | None:
        cluster, names = (
            cast(RaftCluster, self.context.cluster("`takes commands`")),
            self.resolver.servers(atom.servers),
        )
        return next((f"{name} takes no command" for name in names if not cluster.appends_commands(name)), None)
