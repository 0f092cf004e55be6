"""Checks Raft's statements against their scenario: operations must exist, and words must fit their fields."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from scenarios.language.assembler import AssembledStatement
from scenarios.language.diagnostics import did_you_mean, suggest
from scenarios.language.loaded import Header
from scenarios.language.terms import Amount, Compare, Contains, Node, Number, Selector, Starts, Text, Value, Word
from scenarios.language.tree import Crash, Eventually, RunUntil
from scenarios.raft.store import HINT, command_text, is_operation
from scenarios.raft.tree import (
    Await,
    Client,
    Disk,
    GivenField,
    GivenLogs,
    Has,
    LogsMatch,
    OutcomeIs,
    ProgressIs,
    Reconfigure,
    VaryRequest,
)
from scenarios.raft.words import COMMANDS, FIELD_WORDS, OUTCOMES, PROGRESS_STATES, ROLES

_ARROW_AND_OUTCOME: Final = re.compile(rf" -> ({'|'.join(OUTCOMES)})\b")


def _operations(entries: Iterable[AssembledStatement]) -> set[str]:
    return {entry.statement.name for entry in entries if isinstance(entry.statement, Client) and entry.statement.name}


def check_operations(entries: Sequence[AssembledStatement], _header: Header) -> None:
    """Report names of operations that no `client` statement defines, and outcomes that nothing checks."""
    known = _operations(entries)
    for entry in entries:
        words = entry.statement.words if isinstance(entry.statement, Client) else ()
        if _ARROW_AND_OUTCOME.search("".join(word.value for word in words if isinstance(word, Text))):
            entry.reader.error("`->` is part of this command", entry.statement.span, "to check the outcome, write `=>`")
        for node in entry.nodes:
            names = [node.operation] if isinstance(node, OutcomeIs | Await) else []
            for name in node.operations if isinstance(node, Has) else names:
                if name not in known:
                    hint = suggest(name, known) if known else "name one: client c1 write as x"
                    entry.reader.error(f"no client statement is named `{name}`", node.span, hint)


def check_conditions(entries: Sequence[AssembledStatement], _header: Header) -> None:
    """Report conditions that cannot hold, and warn of those that always do."""
    for entry in entries:
        for node in entry.nodes:
            if isinstance(node, ProgressIs):
                _check_progress(entry, node)
            if isinstance(node, LogsMatch) and len(node.servers) == 1 and node.servers[0].kind == "server":
                entry.reader.warn("a single log always matches itself", node.span, "name two servers")


def check_words(entries: Sequence[AssembledStatement], _header: Header) -> None:
    """Report unknown words that fields are compared with."""
    known = FIELD_WORDS | set(ROLES) | _operations(entries)
    for entry in entries:
        for node in entry.nodes:
            if isinstance(node, Contains | Compare | Starts):
                _check_word(entry, node, known)


def first_word(words: Sequence[Value]) -> str:
    """Return the first word of a command, or an empty text if it is known only in the run."""
    return words[0].value.partition(" ")[0] if words and isinstance(words[0], Text) else ""


def known_text(words: Sequence[Value]) -> str:
    """Return the text of *words*, with `...` for each part that is known only in the run."""
    return "".join(word.value if isinstance(word, Text) else "..." for word in words)


def uses_the_bank(nodes: Iterable[Node]) -> bool:
    """Check whether a client sends a command of the bank."""
    words = (first_word(node.words) for node in nodes if isinstance(node, Client | VaryRequest))
    return not {"credit", "debit", "query"}.isdisjoint(words)


def check_store_commands(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Report each command that the key-value store does not have."""
    if header.app:
        return
    for entry in entries:
        for node in entry.nodes:
            if isinstance(node, Client | VaryRequest) and node.words and not node.repeats:
                text = command_text(node.words, known_text, has_store=True)
                if first_word(node.words) and not is_operation(text):
                    entry.reader.error(f"unknown operation `{text}`", node.words[0].span, HINT)


def check_commands(entries: Sequence[AssembledStatement], header: Header) -> None:
    """Report unknown commands of the bank.

    Without `app:`, the application is the bank if a client uses one of its commands. A command that is nearly one of
    them counts too.
    """
    if header.app not in (None, "bank"):
        return
    clients = [each.statement for each in entries if isinstance(each.statement, Client) and not each.statement.repeats]
    bank = header.app == "bank" or any(first_word(client.words) in COMMANDS for client in clients)
    if not bank and not uses_the_bank(node for entry in entries for node in entry.nodes):
        check_store_commands(entries, header)
        return
    for entry in entries:
        if isinstance(entry.statement, Client) and not entry.statement.repeats:
            word, span = first_word(entry.statement.words), entry.statement.words[0].span
            is_typo = word.islower() and not is_operation(word) and did_you_mean(word, COMMANDS)
            if word and word not in COMMANDS and (bank or is_typo):
                entry.reader.error(f"unknown command `{word}`", span, suggest(word, COMMANDS))


def needs_of(node: Node) -> Iterable[str | None]:
    """Return the features that *node* needs."""
    match node:
        case ProgressIs():
            return {"progress"}
        case Reconfigure():
            learner = any(change.action == "learner" for change in node.changes)
            return {"joint" if node.style == "joint" else None, "learners" if learner else None}
        case Crash(losing_unsynced=True):
            return {"unsynced"}
        case Disk():
            return {"async_storage" if node.action in ("hold", "release") else "disk_faults"}
        case Selector(name="learner" | "learners", kind="role"):
            return {"learners"}
    return ()


def _check_word(entry: AssembledStatement, node: Contains | Compare | Starts, known: Collection[str]) -> None:
    """Report an unknown word on the right side of a comparison."""
    value = node.right if isinstance(node, Compare) else node.value
    if not isinstance(value, Word):
        return
    if value.text not in known and node.left.name != "state":
        entry.reader.error(f"unknown word `{value.text}`", value.span, suggest(value.text, known))


def _check_progress(entry: AssembledStatement, node: ProgressIs) -> None:
    """Report a `progress` that is compared with no state, and an `inflight` with no number."""
    if node.measure == "inflight":
        if not isinstance(node.value, Number | Selector):
            entry.reader.error("`inflight` is a number", node.value.span, "write: inflight(s1 -> s2) == 3")
    elif not isinstance(node.value, Word) or node.value.text not in PROGRESS_STATES:
        word = node.value.text if isinstance(node.value, Word) else ""
        entry.reader.error(f"unknown progress state `{word}`", node.value.span, suggest(word, PROGRESS_STATES))


def check_given(entries: Sequence[AssembledStatement], _header: Header) -> None:
    """Report each `given` after the first action, because `given` takes effect before the servers start."""
    acted = False
    for entry in entries:
        given = isinstance(entry.statement, GivenLogs | GivenField)
        if given and acted:
            entry.reader.error(
                "`given` must come before the first action", entry.statement.span, "move it up, or use `set`"
            )
        acted = acted or (not given and entry.verb.group not in ("checks", "structure", "white box"))


def check_timeouts(entries: Sequence[AssembledStatement], _header: Header) -> None:
    """Report election timeouts in statements that cannot advance the clocks."""
    for entry in entries:
        statement = getattr(entry.statement, "statement", entry.statement)
        amount = getattr(statement, "within", getattr(statement, "amount", None))
        is_timed = isinstance(statement, Eventually | RunUntil) and not getattr(statement, "lasting", False)
        if isinstance(amount, Amount) and amount.unit == "timeouts" and not is_timed:
            hint = "use them with `eventually C`, `run until C`, or `always C` and `elapse for 3 timeouts`"
            entry.reader.error("this statement cannot count election timeouts", amount.span, hint)
