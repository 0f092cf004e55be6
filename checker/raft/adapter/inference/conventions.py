"""Completes the short form of `RaftAdapter` from an election and two commands.

The user says where the fields are. This module finds out how to read them and the messages, as a draft does. It infers
nothing that leaves out a scenario or a fault: for that, an error names the argument to write.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, cast

from attrs import evolve

from checker.errors import UsageError
from checker.raft.adapter.errors import AdapterError, ServerFailedError, UnreadMessagesError
from checker.raft.adapter.inference.source import AdapterSource
from checker.raft.adapter.inference.values import hinted_path
from checker.raft.adapter.programs import LEAST_SERVERS, Conventions, RaftProgram
from checker.raft.adapter.reading.spellings import message_fields

_UNGUARDED: Final = (
    "Let command= call the code that checks for a leader, or declare that it does not: "
    'habits=["unguarded_commands"]. If your clients do call this code, the Raft has a bug, which trial=False shows'
)
_UNREAD: Final = "If the messages cannot show their types, trial=False checks what the servers' fields show."


def infer(
    stated: Conventions, size: int | None, *, is_strict: bool, is_guarded: bool, by_clock: Callable[..., Any] | None
) -> Conventions:
    """Return *stated* without gaps. Raise AdapterError.

    *size* is the only size of the cluster, or None if it has any.
    Unless it *is_strict*, the servers need only start. If it *is_guarded*, a follower must refuse a command.
    *by_clock* makes servers that only the clock drives. Their messages need no meaning.
    """
    from checker.raft.adapter.inference.drafter import Drafter  # slow to import

    source = _source_of(stated)
    source.size, source.size_reason = size or LEAST_SERVERS, "" if size is None else "the adapter's size"
    drafter = Drafter(source, lambda _: None, infers=True)
    drafter.make_cluster = by_clock or drafter.make_cluster
    try:
        drafter.watch()
    except AdapterError:
        raise
    except UsageError as error:
        if by_clock and isinstance(error, ServerFailedError):
            return _completed(stated, source)._replace(has_failed=True)
        if is_strict or not drafter.has_started:
            raise AdapterError("\n  ".join([str(error), *source.messages.described_samples()])) from error
    if is_strict and source.messages.missing and not by_clock:
        raise UnreadMessagesError("\n".join([*source.messages.notes, _UNREAD]))
    if is_strict and is_guarded and drafter.missing_guard:
        raise AdapterError(f"{drafter.missing_guard}. {_UNGUARDED}")
    return _completed(stated, source)


def _source_of(stated: Conventions) -> AdapterSource:
    options = {} if stated.first_index is None else {"first_index": stated.first_index}
    hints = {"decode": stated.system.decode, "message_aliases": stated.system.message_aliases}
    given = {**hints, "server": stated.server, "message": stated.message, "adapter_options": options}
    return AdapterSource({name: one for name, one in given.items() if one is not None}, "", stated.system)


def _completed(stated: Conventions, source: AdapterSource) -> Conventions:
    fields = {name: guess for name, guess in source.fields.items() if guess.code and hinted_path(name) in guess.place}
    options = {name: guess for name, guess in source.options.items() if getattr(stated, name) is None}
    reasons = [f"{name}={guess.code}: {guess.reason}" for name, guess in options.items()]
    reasons += [f"{name} is read as {one.code}" for name, one in fields.items() if one.code != hinted_path(name)]
    reasons += [*source.messages.reasons(), *source.messages.notes, *source.start_reasons]
    wait_s, lines = cast(RaftProgram, source.program).start_wait_s, source.messages.lines()
    fresh = _source_of(stated)
    found = {name: fresh.evaluate(str(guess.code)) for name, guess in options.items()}
    # The guesses read `server(s)`. Here `s` is the result of that function already, so that it runs only once.
    rows = "".join(f'"{name}": {guess.code}, ' for name, guess in fields.items())
    convert: Callable[[Any], Any] = eval(f"lambda s: {{**s, {rows}}}", {"server": lambda given: given})
    server: Any = stated.server
    return stated._replace(
        system=evolve(stated.system, files=source.files or stated.system.files, start_wait_s=wait_s),
        server=lambda s: convert(server(s)),
        message=fresh.evaluate("raft_message", lines) if lines else message_fields,
        reasons=tuple(reasons),
        **found,
    )
