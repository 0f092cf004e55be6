"""Completes the short form of `RaftAdapter` from an election and two commands.

The user says where the fields are. This module finds out how to read them and the messages, as a draft does. It infers
nothing that leaves out a scenario or a fault: for that, an error names the argument to write.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from checker.errors import UsageError
from checker.raft.adapter.programs import LEAST_SERVERS, Conventions
from checker.raft.adapter.spellings import message_fields
from checker.raft.adapter.views import AdapterError
from checker.raft.drafting.draft import Drafter
from checker.raft.drafting.source import AdapterSource
from checker.raft.drafting.values import hinted_path

_UNGUARDED: Final = (
    "Let command= call the code that checks for a leader, or declare that it does not: "
    'habits=["unguarded_commands"]. If your clients do call this code, the Raft has a bug, which trial=False shows'
)


def infer(
    stated: Conventions, hints: Mapping[str, Any], size: int | None, *, is_strict: bool, is_guarded: bool
) -> Conventions:
    """Return *stated* without gaps. *hints* has `decode` and `message_aliases`. Raise AdapterError.

    *size* is the only size of the cluster, or None if it has any.
    Unless it *is_strict*, the servers need only start. If it *is_guarded*, a follower must refuse a command.
    """
    options = {} if stated.first_index is None else {"first_index": stated.first_index}
    given = {**hints, "server": stated.server, "message": stated.message, "adapter_options": options}
    source = AdapterSource(
        {name: one for name, one in given.items() if one is not None}, "", stated.system, size or LEAST_SERVERS
    )
    source.size_reason = "" if size is None else "the adapter's size"
    drafter = Drafter(source, lambda _: None, infers=True)
    try:
        drafter.watch()
    except AdapterError:
        raise
    except UsageError as error:
        if is_strict or not drafter.has_started:
            raise AdapterError("\n  ".join([str(error), *source.messages.described_samples()])) from error
    if is_strict and source.messages.missing:
        raise AdapterError("\n".join(source.messages.notes))
    if is_strict and is_guarded and drafter.missing_guard:
        raise AdapterError(f"{drafter.missing_guard}. {_UNGUARDED}")
    return _completed(stated, source)


def _completed(stated: Conventions, source: AdapterSource) -> Conventions:
    fields = {name: guess for name, guess in source.fields.items() if guess.code and hinted_path(name) in guess.place}
    options = {name: guess for name, guess in source.options.items() if getattr(stated, name) is None}
    found = {name: source.evaluate(str(guess.code)) for name, guess in options.items()}
    # The guesses read `server(s)`. Here `s` is the result of that function already, so that it runs only once.
    rows = "".join(f'"{name}": {guess.code}, ' for name, guess in fields.items())
    convert: Callable[[Any], Any] = eval(f"lambda s: {{**s, {rows}}}", {"server": lambda given: given})
    server: Any = stated.server
    message = source.evaluate("raft_message", source.messages.lines()) if source.messages.lines() else message_fields
    reasons = [f"{name}={guess.code}: {guess.reason}" for name, guess in options.items()]
    reasons += [f"{name} is read as {one.code}" for name, one in fields.items() if one.code != hinted_path(name)]
    reasons += [*source.messages.reasons(), *source.messages.notes, *source.start_reasons]
    return stated._replace(
        system=source.program, server=lambda s: convert(server(s)), message=message, reasons=tuple(reasons), **found
    )
