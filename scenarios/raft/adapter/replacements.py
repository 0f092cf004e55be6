"""Finds the parts of a line that an adapted Raft would replace or ignore, or that differ between Rafts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from scenarios.language.assembler import AssembledStatement
from scenarios.language.header import option_features
from scenarios.language.loaded import Header
from scenarios.language.terms import (
    Compare,
    Contains,
    FieldRef,
    Items,
    Key,
    MessageTest,
    Node,
    Number,
    Selector,
    Starts,
)
from scenarios.language.tree import For, Let, Limit, Restart
from scenarios.raft.checks import check_store_commands, first_word
from scenarios.raft.store import KeyValueStore
from scenarios.raft.tree import Client, PauseOn, Recovers, VaryRequest

VARIED_REPETITION: Final = 'this sends a new write; to repeat the last command, use `vary "retry 1"`'
SWITCHES: Final = {"linearizable_reads": "reads"} | {
    name: name for name in ("prevote", "check_quorum", "transfer", "sessions", "membership", "snapshots")
}
"""The options that any Raft may have, with their features."""
_INDEX_FIELDS: Final = ("commit", "applied", "last", "first", "snapshot", "log", "stable", "match_index", "next_index")
_SIZE_LIMITS: Final = ("terms", "log")


def lint_replacements(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Warn of a search that would send a new write in place of a repeated one."""
    if entries and entries[0].reader.vocabulary.is_open:  # without an import, only the lints of an adapter run
        check_store_commands(entries, header)
        check_portability(entries, header)
    for entry in entries:
        if any(isinstance(node, VaryRequest) and node.repeats for node in entry.nodes):
            entry.reader.warn(VARIED_REPETITION, entry.statement.span)


def check_portability(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Report the limits and literal indexes. A file that names its Raft may know its indexes."""
    literals: dict[str, bool] = {}  # by variable

    def is_literal(value: Node) -> bool:
        if isinstance(value, Selector):
            return literals.get(value.name, False)
        return isinstance(value, Items) or (isinstance(value, Number) and value.value > 0)

    for entry in sorted(entries, key=lambda entry: not isinstance(entry.statement, For)):  # before their blocks
        for node in entry.nodes:
            if isinstance(node, Let | For):
                literals[node.name] = any(map(is_literal, node.items if isinstance(node, For) else [node.value]))
            if isinstance(node, Limit) and (ignored := [one.kind for one in node.items if one.kind in _SIZE_LIMITS]):
                problem = f"an adapted Raft ignores the limit on {' and '.join(ignored)}"
                entry.reader.error(f"{problem}; use `limit timeouts N, commands N`", entry.statement.span)
            if header.texts.get("system", "raft") == "raft" and any(map(is_literal, _indexes_in(node, header))):
                hint = "write `s1 has committed x` or `s1.commit == s2.last`, or name your Raft in `system:`"
                entry.reader.error("indexes differ between Rafts", node.span, hint)


def _indexes_in(node: Node, header: Header) -> Iterator[Node]:
    """Yield the values that *node* takes as an index or a log. A generated file selects its messages by any field."""
    match node:
        case Compare(left=left, right=value) | Starts(left=left, value=value):
            if left.name in _INDEX_FIELDS and not left.text.endswith("term"):
                yield value
        case Contains(left=left, value=value) if left.name in ("match_index", "next_index"):
            yield value
        case FieldRef(name="log"):
            yield from (part.value for part in node.path if isinstance(part, Key))
        case MessageTest(name="index" | "commit" | "last" | "prev") if not header.generated:
            yield node.value
        case PauseOn(kind="commit" | "apply"):
            yield node.value


def check_features(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Report the requests that this Raft cannot take, unless its header skips it."""
    if not entries:
        return
    vocabulary = entries[0].reader.vocabulary
    if not vocabulary.built >= {*header.requires, *option_features(header, vocabulary)}:
        return
    for entry in entries:
        for node in entry.nodes:
            if (feature := _feature_of(node, header)) and feature not in vocabulary.built:
                hint = f"add the feature to the adapter, or skip this file with `requires: {feature}`"
                entry.reader.error(f"this Raft has no {feature}", node.span, hint)


def _feature_of(node: Node, header: Header) -> str | None:
    match node:
        case Restart():
            return "persistence"
        case Client(repeats=True):
            return "sessions"
        case Client() | VaryRequest() if not header.app and first_word(node.words) in ("get", "read"):
            return "reads"
        case Recovers() if not header.app and any(map(KeyValueStore().only_reads, node.commands)):
            return "reads"
    return None
