"""Log entries and the commands in them."""

from __future__ import annotations

from collections.abc import Hashable
from enum import Enum
from typing import Final, TypeGuard

from attrs import field, frozen, validators

from raftframe.configuration import Configuration
from raftframe.ids import ClientId, Term


class Noop(Enum):
    """The type of `NOOP`. An enum keeps its identity when it is pickled."""

    NOOP = "no-op"


NOOP: Final = Noop.NOOP
"""The empty entry that a new leader may append, to commit the entries of earlier leaders (dissertation §6.4)."""


@frozen
class Command:
    """A client's request to the application. *client* and *serial* identify it; a client counts its requests from 1."""

    client: ClientId
    serial: int
    operation: Hashable


@frozen
class FirstCommand(Command):
    """A command with the serial 1 that may arrive more than once. The log stores it as a plain `Command`.

    *since* is a commit index that the client saw before it sent any command. All copies must have the same value.
    """

    since: int = field(validator=validators.instance_of(int))


@frozen
class Entry:
    """One log entry: a command, and the term of the leader that created it. The term never changes (Raft §5.3).

    A configuration takes the place of a command where the servers of the cluster change (dissertation §4.1).
    """

    term: Term
    command: Command | Noop | Configuration


def is_whole_number(value: object) -> TypeGuard[int]:
    """Return whether *value* is an int. True and False are not numbers here."""
    return type(value) is int or (isinstance(value, int) and not isinstance(value, bool))


def problem_with_command(command: object) -> str | None:
    """Return why *command* cannot be in a log, or None. Only the application can judge its operation."""
    if not isinstance(command, Command):
        return f"a {type(command).__name__} is not a command"
    if not isinstance(command.client, str):
        return f"a client's name is text, not {command.client!r}"
    if not is_whole_number(command.serial) or command.serial < 1:
        return f"a request's sequence number is at least 1, not {command.serial!r}"
    try:
        frozenset([command.operation])  # takes exactly what can be hashed, to the bottom
    except TypeError:
        return f"an operation is an immutable value that can be hashed, not {command.operation!r}"
    return None


def problem_with_entry(entry: object) -> str | None:
    """Return why *entry* cannot be in a log, or None."""
    if not isinstance(entry, Entry):
        return f"a {type(entry).__name__} is not an entry"
    if not is_whole_number(entry.term) or entry.term < 1:
        return f"an entry's term is at least 1, not {entry.term!r}"
    command = entry.command
    if type(command) is not Command and (command is NOOP or isinstance(command, Configuration)):
        return None
    return problem_with_command(command)
