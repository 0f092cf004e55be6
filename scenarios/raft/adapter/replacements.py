"""Finds the parts of a line that an adapted Raft replaces or ignores. `lint` and `run` warn of them in the same words.

An adapter numbers its commands, so the text of a command never reaches the Raft. Before format 3, only `read` reads:
`client c1 get k` and `client c1 raed` are writes, and a scenario about a stale read would pass with them.
"""

from __future__ import annotations

import difflib
import re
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
from scenarios.raft.checks import check_store_commands, first_word, known_text
from scenarios.raft.hints import READS, WRITES
from scenarios.raft.store import KeyValueStore
from scenarios.raft.tree import Client, PauseOn, Recovers, VaryRequest

_COMMANDS: Final = ("write", "append", "read")
SWITCHES: Final = {"linearizable_reads": "reads"} | {
    name: name for name in ("prevote", "check_quorum", "transfer", "sessions", "membership", "snapshots")
}
"""The options that any Raft may have, with their features."""
_INDEX_FIELDS: Final = ("commit", "applied", "last", "first", "snapshot", "log", "stable", "match_index", "next_index")
_SIZE_LIMITS: Final = ("terms", "log")


def command_warning(request: Client | VaryRequest, text: str, line: str, header: Header) -> str | None:
    """Return a warning with the corrected *line*, if the command *text* of *request* does not mean what it says."""
    is_varied = isinstance(request, VaryRequest)
    if request.repeats:
        return 'this sends a new write; to repeat the last command, use `vary "retry 1"`' if is_varied else None
    if (
        header.behaviours.has_store or not request.words or text in _COMMANDS or (header.generated and text == "x")
    ):  # searches write `x`
        return None
    first, last = request.words[0].span, request.words[-1].span
    before, after = line[: first.column - 1], line[last.column - 1 + last.length :]
    as_read, as_write = (f"`{(before + word + after).strip()}`" for word in ("read", "write"))
    if is_varied and text.startswith("read "):
        return f"a read of an adapted Raft takes no arguments; use {as_read}"
    word = re.split(r"\W", text.lower())[0]
    problem = f"`{text}` is sent as a write, and its text never reaches an adapted Raft"
    if " -> " in text:
        return f"{problem}; to check the outcome, write `=>`"
    if word in WRITES.split():
        return f"{problem}; use {as_write}"
    if difflib.get_close_matches(word, READS.split(), cutoff=0.7):
        return f"{problem}; for a read, use {as_read}"
    return f"{problem}; use {as_write}, or for a read {as_read}"


def limit_warning(node: Node) -> str | None:
    """Return a warning if *node* is a `limit` that only the built-in Raft has."""
    ignored = [item.kind for item in node.items if item.kind in _SIZE_LIMITS] if isinstance(node, Limit) else []
    if not ignored:
        return None
    return f"an adapted Raft ignores the limit on {' and '.join(ignored)}; use `limit timeouts N, commands N`"


def lint_replacements(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Warn of each replacement that is known before the run. The value of a variable is not."""
    if entries and entries[0].reader.vocabulary.is_open:  # without an import, only the lints of an adapter run
        check_store_commands(entries, header)
        check_portability(entries, header)
    for entry in entries:
        for node in entry.nodes:
            warning = limit_warning(node) if not header.behaviours.is_portable else None
            if isinstance(node, Client | VaryRequest) and (text := known_text(node.words)) != "...":
                warning = command_warning(node, text, entry.reader.line.source.raw, header)
            if warning is not None:
                entry.reader.warn(warning, entry.statement.span)


def check_portability(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Report the limits and literal indexes of a file in format 3. One that names its Raft may know its indexes."""
    if not header.behaviours.is_portable:
        return
    literals: dict[str, bool] = {}  # by variable

    def is_literal(value: Node) -> bool:
        if isinstance(value, Selector):
            return literals.get(value.name, False)
        return isinstance(value, Items) or (isinstance(value, Number) and value.value > 0)

    for entry in sorted(entries, key=lambda entry: not isinstance(entry.statement, For)):  # before their blocks
        for node in entry.nodes:
            if isinstance(node, Let | For):
                literals[node.name] = any(map(is_literal, node.items if isinstance(node, For) else [node.value]))
            if problem := limit_warning(node):
                entry.reader.error(problem, entry.statement.span)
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
    """Report the requests of a file in format 3 that this Raft cannot take, unless its header skips it."""
    if not header.behaviours.is_portable or not entries:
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
