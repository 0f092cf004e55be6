"""Checks statements against their scenario: servers and holds must exist, and verbs must fit the mode.

Each check reads the flat list of statements that the assembler kept, and reports through the reader of the line.
"""

from __future__ import annotations

from collections.abc import Sequence

from scenarios.language.assembler import AssembledStatement
from scenarios.language.diagnostics import suggest
from scenarios.language.loaded import Header
from scenarios.language.terms import (
    Amount,
    FieldRef,
    Pattern,
    RoleIs,
    Selector,
)
from scenarios.language.tree import (
    Cut,
    Explore,
    For,
    Heal,
    Hold,
    Isolate,
    Let,
    Partition,
    Reach,
    Release,
    Sweep,
    walk_all,
)
from scenarios.language.vocabulary import MODES, Vocabulary


def check(entries: Sequence[AssembledStatement], header: Header, vocabulary: Vocabulary) -> None:
    """Run every check on the statements of an instance."""
    for entry in entries:
        _check_modes(entry, [mode for mode in MODES if mode in header.modes])
        _check_sweep(entry)
    for lint in vocabulary.lints:
        lint(entries, header)
    if vocabulary.is_open:
        return  # a line that looks like one of our verbs may be an event of the system
    _check_servers(entries, header)
    _check_holds(entries)
    for own_check in vocabulary.checks:
        own_check(entries, header)


def _check_servers(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Report servers that are neither in `servers:` nor added or started by a statement."""
    known = set(header.servers)
    if not known:  # which was reported
        return
    for entry in entries:
        if entry.verb.adds_servers:
            known |= {node.name for node in entry.nodes if isinstance(node, Selector)}
    for entry in entries:
        for node in entry.nodes:
            if isinstance(node, Selector) and node.kind == "server" and node.name not in known:
                entry.reader.error(
                    f"there is no server `{node.name}`", node.span, f"the header says servers: {len(header.servers)}"
                )
            if (
                isinstance(node, Selector)
                and node.kind == "client"
                and not isinstance(entry.statement, Partition | Isolate | Cut | Heal | Let | For)
            ):
                hint = "only `client`, `partition`, `isolate`, `cut` and `heal` name clients"
                entry.reader.error(f"`{node.name}` is a client, not a server", node.span, hint)


def _check_holds(entries: Sequence[AssembledStatement]) -> None:
    known = {entry.statement.name for entry in entries if isinstance(entry.statement, Hold)}
    for entry in entries:
        statement = entry.statement
        if isinstance(statement, Release) and statement.name is not None and statement.name not in known:
            hint = suggest(statement.name, {name for name in known if name}) or "hold messages first: hold P as name"
            entry.reader.error(f"no hold is named `{statement.name}`", statement.span, hint)


def _check_sweep(entry: AssembledStatement) -> None:
    body = entry.statement.body if isinstance(entry.statement, Sweep) else ()
    for node in walk_all(body):
        if isinstance(node, Sweep | Explore | Reach):
            verb = entry.reader.vocabulary.verb_of(node).name
            entry.reader.error(f"this block cannot contain `{verb}`", entry.statement.span, "move it below the block")


def _check_modes(entry: AssembledStatement, modes: list[str]) -> None:
    verb = entry.verb
    lacking = [mode for mode in modes if mode not in verb.modes]
    if lacking:
        start = entry.reader.line.text.index(verb.name)
        span = entry.reader.line.span(start, start + len(verb.name))
        hint = f"it works only in mode {', '.join(verb.modes)}"
        entry.reader.error(f"`{verb.name}` does not work in mode {', '.join(lacking)}", span, hint)
    real = [mode for mode in modes if mode != "sim"]
    for node in entry.nodes:
        if isinstance(node, Amount) and node.unit == "steps" and real:
            entry.reader.error(f"mode {', '.join(real)} has no steps", node.span, "write a duration: 2s")


def needed_features(entry: AssembledStatement) -> set[str]:
    """Return the features that the line of *entry* needs."""
    words, needed = entry.reader.vocabulary, {entry.verb.feature}
    for node in entry.nodes:
        match node:
            case Pattern():
                needed.add((words.message_types or {}).get(node.type))
            case FieldRef():
                needed.add((words.fields or {}).get(node.name))
            case RoleIs():
                needed.add(words.roles.get(node.role))
        needed.update(words.needs_of(node))
    return set() if words.is_open else {feature for feature in needed if feature is not None}
