"""Evaluates conditions. If one is false, names the false part and the actual value.

A condition on several servers (`all.clock == 1`) must hold for each of them. A part without a meaning raises
Unresolved, for instance a key that a mapping does not have yet. The caller decides what follows: an `expect` fails, a
`run until` continues, and `always` and `never` ignore it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from enum import Enum
from typing import Self

from attrs import evolve, frozen

from scenarios.language import terms
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.values import Plain, compares, contains, is_same, shown, starts
from scenarios.runner.cluster_state import ClusterState
from scenarios.runner.errors import ActionError, NeedsRun, Unresolved
from scenarios.runner.resolving import Resolver
from scenarios.runner.typos import Misfits, misfit


class ServerLabel(str):
    """The label of a condition that is false at `server`, perhaps in its `field`.

    A condition on `all` does not say which server has failed it. Reports need to know, and must not read that from
    the words, which contain the user's values.
    """

    server: str
    field: terms.FieldRef | None

    def __new__(cls, text: str, server: str = "", field: terms.FieldRef | None = None) -> Self:
        made = super().__new__(cls, text)
        made.server, made.field = server, field
        return made


@frozen
class FailedCondition:
    """The false part of a condition, and the actual value, such as `ann.clock is 2`."""

    part: terms.Condition
    label: str


def describe_expected(operator: terms.Operator, expected: str) -> str:
    """Return the words after the actual value of a failed comparison: `not 3`, `not > 3`, or `and should not be`."""
    return {"==": f"not {expected}", "!=": "and should not be"}.get(operator, f"not {operator} {expected}")


class ConditionContext:
    """The parts of a run that conditions read, apart from the servers. A search has only servers, and uses this one."""

    def __init__(self, misfits: Misfits) -> None:
        self.misfits = misfits

    def _error(self, what: str) -> ActionError:
        return NeedsRun(f"{what} cannot be read inside explore and reach; only the servers can")

    def cluster(self, what: str) -> Cluster:
        """Return the running cluster, of which a condition needs *what*."""
        raise self._error(what)

    def last_checked(self) -> ClusterState:
        """Return the servers at the last passed check."""
        raise self._error("unchanged")

    def handled_since_premise(self) -> list[Envelope]:
        """Return the messages that were handled since the previous `premise`, or since the run began."""
        raise self._error("messages")


@frozen
class Conditions:
    """Evaluates conditions on one state of a cluster."""

    resolver: Resolver
    context: ConditionContext

    @property
    def state(self) -> ClusterState:
        """The state on which conditions are evaluated."""
        return self.resolver.state

    def holds(self, condition: terms.Condition) -> bool:
        """Return whether *condition* holds. Raise Unresolved if it has no meaning now."""
        return self.failed_part(condition) is None

    def holds_surely(self, condition: terms.Condition) -> bool:
        """Return whether *condition* has a meaning now, and holds."""
        try:
            return self.holds(condition)
        except Unresolved:
            return False

    def failed_part(self, condition: terms.Condition) -> FailedCondition | None:
        """Return the first false part of *condition*, or None. Raise Unresolved if it has no meaning now."""
        match condition:
            case terms.And(parts=parts):
                return next(filter(None, map(self.failed_part, parts)), None)
            case terms.Or(parts=parts):
                return self._either(condition, parts)
            case terms.Not(part=part):
                return FailedCondition(condition, "the condition after `not` holds") if self.holds(part) else None
        label = self._atom(condition)
        return None if label is None else FailedCondition(condition, label)

    def why_true(self, condition: terms.Condition, moment: str = "") -> str:
        """Return the label of a violated `never`, with the fields and roles that *condition* reads."""
        facts = []
        for part in terms.walk(condition):
            with suppress(ActionError):  # `or` has not needed this part
                if isinstance(part, terms.FieldRef):
                    for name in self.resolver.servers(part.servers):
                        facts.append(f"{name}{part.text} is {self.resolver.shown(self.resolver.read(name, part))}")
                elif isinstance(part, terms.RoleIs):
                    facts += [f"{name} is {self._condition(name)}" for name in self.resolver.servers(part.servers)]
        return f"the forbidden condition is true{moment}: {', '.join(dict.fromkeys(facts))}".removesuffix(": ")

    def _either(self, condition: terms.Or, parts: Iterable[terms.Condition]) -> FailedCondition | None:
        labels, unresolved = [], None
        for part in parts:
            try:
                failed = self.failed_part(part)
            except Unresolved as error:
                unresolved = error
                continue
            if failed is None:
                return None
            labels.append(failed.label)
        if not labels and unresolved is not None:
            raise unresolved
        return FailedCondition(condition, ", and ".join(labels))

    def _atom(self, atom: terms.Condition) -> str | None:
        """Return the actual value that makes *atom* false, or None if it holds."""
        evaluate: Callable[[terms.Condition], str | None] = getattr(self, f"_on_{type(atom).__name__}")
        return evaluate(atom)

    # Atoms over servers

    def _on_RoleIs(self, atom: terms.RoleIs) -> str | None:
        for name in self.resolver.servers(atom.servers):
            if self._is(name, atom.role) == atom.negated:
                ending = "" if atom.negated else f", not {atom.role}"
                return ServerLabel(f"{name} is {self._condition(name)}{ending}", name)
        return None

    def _is(self, name: str, role: str) -> bool:
        match role:
            case "paused":
                return name in self.state.paused
            case "running":
                return self.state.is_running(name)
            case "crashed" | "stopped":
                return self.state.down.get(name) == role
        return False

    def _condition(self, name: str) -> str:
        return self.state.down.get(name) or ("paused" if name in self.state.paused else "running")

    def _on_Compare(self, atom: terms.Compare) -> str | None:
        expected, sign = self._expected(atom), atom.operator
        ending = describe_expected(sign, "{}")

        def fits(actual: Plain) -> bool:
            self._note_kind(atom.left, atom.right, actual, expected)
            return self._compares(actual, sign, expected)

        return self._first_unlike(atom.left, fits, ending, expected)

    def _on_Contains(self, atom: terms.Contains) -> str | None:
        value = self.resolver.value(atom.value)

        def fits(actual: Plain) -> bool:
            for item in actual if isinstance(actual, tuple | list | set | frozenset | dict) else ():
                self._note_kind(atom.left, atom.value, item, value)
            return self._contains(atom, actual, value)

        return self._first_unlike(atom.left, fits, "without {}", value)

    def _note_kind(self, ref: terms.FieldRef, node: terms.Value, actual: Plain, expected: Plain) -> None:
        """Record whether a value like *actual* can equal *expected*, which the line has written as *node*."""
        if actual is not None and not isinstance(node, terms.FieldRef):
            self.context.misfits.setdefault(node.span, set()).add(self._misfit(ref, actual, expected))

    def _misfit(self, ref: terms.FieldRef, actual: Plain, expected: Plain) -> str | type[Enum] | None:
        return misfit(actual, expected)

    def _on_Starts(self, atom: terms.Starts) -> str | None:
        value, ending = self.resolver.value(atom.value), "and does not start with {}"
        return self._first_unlike(atom.left, lambda actual: self._starts(actual, value), ending, value)

    def _expected(self, atom: terms.Compare) -> Plain:
        return self.resolver.value(atom.right)

    def _compares(self, actual: Plain, sign: terms.Operator, expected: Plain) -> bool:
        return compares(actual, sign, expected)

    def _contains(self, atom: terms.Contains, actual: Plain, value: Plain) -> bool:
        return contains(actual, value)

    def _starts(self, actual: Plain, value: Plain) -> bool:
        return starts(actual, value)

    def _first_unlike(
        self, ref: terms.FieldRef, fits: Callable[[Plain], bool], ending: str, value: Plain
    ) -> str | None:
        """Return the first server whose field does not fit, or None.

        A server whose field has no meaning must not hide another one, since `always` ignores what has no meaning. A
        group leaves out servers that are down and have lost the field.
        """
        names, is_group = self.resolver.servers(ref.servers), all(one.kind == "group" for one in ref.servers)
        unresolved: dict[str, Unresolved] = {}
        for name in names:
            try:
                actual = self.resolver.read(name, ref)
            except Unresolved as error:
                unresolved[name] = error
                continue
            if not fits(actual):
                show = self.resolver.shown
                return ServerLabel(f"{name}{ref.text} is {show(actual)}, {ending.format(show(value))}", name, ref)
        for name, reason in unresolved.items():
            if not is_group or name not in self.state.down or len(unresolved) == len(names):
                raise reason
        return None

    def _on_Unchanged(self, atom: terms.Unchanged) -> str | None:
        earlier, show = evolve(self.resolver, state=self.context.last_checked()), self.resolver.shown
        for name in self.resolver.servers(atom.left.servers):
            before, now = (each.read(name, atom.left) for each in (earlier, self.resolver))
            if not is_same(before, now):
                return ServerLabel(f"{name}{atom.left.text} was {show(before)} and is {show(now)}", name, atom.left)
        return None

    # Atoms over messages, operations and marks

    def _on_Quiet(self, atom: terms.Quiet) -> str | None:
        cluster = self.context.cluster("quiet")
        return "messages are still in flight" if any(map(cluster.may_move, cluster.messages.live)) else None

    def _on_MessageCount(self, atom: terms.MessageCount) -> str | None:
        actual = self.context.cluster("messages").messages.count(self.resolver.matcher(atom.pattern), atom.stage)
        expected = self.resolver.value(atom.value)
        if compares(actual, atom.operator, expected):
            return None
        return f"the count is {actual}, {describe_expected(atom.operator, shown(expected))}"

    def _on_MessageIs(self, atom: terms.MessageIs) -> str | None:
        matcher, messages = self.resolver.matcher(atom.pattern), self.context.cluster("messages").messages
        if (messages.count(matcher, atom.stage) > 0) != atom.negated:
            return None
        return f"{matcher.text}: {messages.describe_stages(matcher, 'held') or 'never sent'}"

    def _on_Received(self, atom: terms.Received) -> str | None:
        matcher = self.resolver.matcher(atom.pattern)
        matches = [envelope for envelope in self.context.handled_since_premise() if matcher.matches(envelope)]
        discarded = [envelope for envelope in matches if envelope.is_discarded]
        if len(matches) - len(discarded) >= (matcher.nth or 1):
            return None
        if discarded:
            return f"`{matcher.text}` was discarded before the code of {discarded[0].target} saw it"
        return f"`{matcher.text}` was not received"

    def _on_MarkSeen(self, atom: terms.MarkSeen) -> str | None:
        marks = self.context.cluster("marks").marks
        if not atom.servers:
            seen = any(atom.mark in own for own in marks.values())
            return None if seen else f"no server has hit the coverage point {atom.mark}"
        for name in self.resolver.servers(atom.servers):
            if atom.mark not in marks[name]:
                return f"{name} has not hit the coverage point {atom.mark}"
        return None

    def _on_InvariantHolds(self, atom: terms.InvariantHolds) -> str | None:
        cluster = self.context.cluster(f"{atom.name} as a part of a condition")
        if (found := cluster.violation_of(atom.name)) is None:
            return None
        return (
            found.reason
            if atom.name in cluster.late_properties
            else f"violated after step {found.step}: {found.reason}"
        )
