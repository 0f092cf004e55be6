"""Warns about statements that are allowed but probably mistakes."""

from __future__ import annotations

from collections.abc import Iterable

from scenarios.dialects import NAMED_SYSTEMS
from scenarios.language import tree
from scenarios.language.assembler import AssembledStatement
from scenarios.language.checks import needed_features
from scenarios.language.loaded import Header
from scenarios.language.terms import MessageCount, Number
from scenarios.language.text import name_in_line

_STEADYING = ("settle", "await", "run", "eventually", "reach")
_NEUTRAL_GROUPS = ("checks", "structure", "white box", "search options")


def lint(statements: list[AssembledStatement], header: Header) -> None:
    """Run every lint on the statements of an instance."""
    if set(header.modes) - {"sim"}:
        _unstable_expects(statements)
    _undeclared_features(statements, header)
    _never_released(statements)
    _last_statements(statements)
    _vacuous_searches(statements, header)
    for entry in statements:
        _warn_of_pointless(entry)


def _unstable_expects(entries: list[AssembledStatement]) -> None:
    """Warn about checks that race with real threads, because nothing made the cluster settle before them."""
    steady = False
    for entry in entries:
        statement = entry.statement
        if _depends_on_the_moment(statement) and not steady:
            label = "add settle, await, run until or eventually above it"
            entry.reader.warn("in threads and udp this check races with the servers", statement.span, label)
        elif entry.verb.name in _STEADYING or getattr(statement, "outcome", None):
            steady = True
        elif entry.verb.group not in _NEUTRAL_GROUPS and not isinstance(statement, tree.Pause | tree.Drop):
            steady = False


def _depends_on_the_moment(statement: tree.Statement) -> bool:
    """Check whether the result of *statement* depends on the state at this moment."""
    recorded = isinstance(statement, tree.Show) and statement.golden is not None
    return recorded or isinstance(statement, tree.Expect | tree.Premise | tree.When)


def _undeclared_features(entries: list[AssembledStatement], header: Header) -> None:
    """Warn about a feature that the header does not name. A generated file is about one system, which has them all."""
    if header.generated and "counterexample" in header.tags:
        return
    if header.system is None and header.texts.get("system") in NAMED_SYSTEMS:
        return  # The file is about any such system, and the standard one needs options where others need no feature.
    warned: set[str] = set(header.requires)
    for entry in entries:
        for feature in sorted(needed_features(entry) - warned):
            warned.add(feature)
            entry.reader.warn(
                f"this line needs {feature}", entry.statement.span, f"add it to the header: requires: {feature}"
            )


def _never_released(entries: list[AssembledStatement]) -> None:
    """Warn about a named hold that nothing releases."""
    released = {entry.statement.name for entry in entries if isinstance(entry.statement, tree.Release)}
    for entry in entries:
        statement = entry.statement
        if isinstance(statement, tree.Hold) and statement.name and not {statement.name, None} & released:
            entry.reader.warn(f"`{statement.name}` is never released", statement.span, "release it, or remove its name")


def _last_statements(entries: list[AssembledStatement]) -> None:
    """Warn about watches, pauses and holds that no step follows."""
    for entry in reversed(entries):
        if isinstance(getattr(entry.statement, "point", None), tree.PauseOnMessage):
            return  # it runs the scheduler
        if isinstance(entry.statement, tree.Always | tree.Never | tree.Pause | tree.Hold):
            verb = entry.verb.name
            entry.reader.warn(f"no step follows this `{verb}`, so it has no effect", entry.statement.span)
        elif entry.verb.group not in ("checks", "structure"):
            return


def _vacuous_searches(entries: list[AssembledStatement], header: Header) -> None:
    for entry in entries:
        statement = entry.statement
        if not isinstance(statement, tree.Explore | tree.Reach):
            continue
        if not any(isinstance(option, tree.Vary) for option in statement.options):
            if isinstance(statement, tree.Explore):
                continue  # every event may happen
            kinds = ", ".join(["deliver", *map(name_in_line, entry.reader.vocabulary.budgets)][:2])
            entry.reader.warn("without `vary` the search has no events to choose", statement.span, f"add: vary {kinds}")
        if (
            isinstance(statement, tree.Explore)
            and not header.temporal
            and not any(
                isinstance(option, tree.Sometimes | tree.Eventually | tree.Whenever) for option in statement.options
            )
        ):
            entry.reader.warn(
                "without `sometimes` the search can pass without reaching anything", statement.span, "add: sometimes C"
            )


def _warn_of_pointless(entry: AssembledStatement) -> None:
    """Warn about lines that cannot change or detect anything."""
    statement = entry.statement
    parameterised = bool(entry.reader.line.used)  # one row of a table may contain 0
    if isinstance(statement, tree.Repeat) and statement.count == Number(0) and not parameterised:
        entry.reader.warn("`repeat 0` never runs its block", statement.span)
    if isinstance(statement, tree.Reorder) and statement.order == tuple(range(1, len(statement.order) + 1)):
        entry.reader.warn("this order changes nothing", statement.span)
    for node in entry.nodes:
        if isinstance(node, MessageCount) and node.operator == ">=" and node.value == Number(0):
            entry.reader.warn("always true: a count is never below 0", node.span)


def unused_let(entries: Iterable[AssembledStatement], used: set[str]) -> None:
    for entry in entries:
        if isinstance(entry.statement, tree.Let | tree.For) and entry.statement.name not in used:
            entry.reader.warn(f"`{entry.statement.name}` is never used", entry.statement.span)
