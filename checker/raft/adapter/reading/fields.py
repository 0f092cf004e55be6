"""Calls the adapter's functions, and says what is wrong with the fields that they return."""

from __future__ import annotations

import marshal
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeVar

from checker.errors import did_you_mean
from checker.model.abilities import state_reader
from checker.model.describing.description import show
from checker.model.step_runner import describe_error
from checker.model.system import System
from checker.objects.ground.redirects import RUNNING
from checker.raft.adapter.errors import AdapterError, ImpossibleValueError, impossible_value
from checker.raft.adapter.views import VIEW_FIELDS

SERVER_FIELDS: Final = (*VIEW_FIELDS, "snapshot", "outgoing_voters", "executed", "open_requests")
MESSAGE_FIELDS: Final = ("type", "term", "index", "log_term", "entries", "commit", "grant")
REPLY_FIELDS: Final = ("command", "read", "value")

_UNREAD_MESSAGE: Final = "let it, or decode, return None for anything but a whole message of Raft, such as a length"
MOST_CACHED: Final = 100_000
MOST_CONTENTS: Final = 5_000  # a sampled run seldom meets the logs of an earlier one, and logs can be long

T = TypeVar("T")

ReadFields = Callable[[Any], Any]


class ReturnedFields:
    """The result of a user's function: a dict, or an object with attributes. `get` returns a field or None."""

    def __init__(self, argument: str, read: ReadFields | None, thing: Any, known: Sequence[str]) -> None:
        self._argument, self._thing, self.is_default = argument, thing, read is None
        try:
            self.given = thing if read is None else read(thing)
        except Exception as error:
            way_out = _UNREAD_MESSAGE if argument == "message" else "let it handle that case too"
            fact = f"the adapter's {argument}= raised {describe_error(error)} on {_named(thing)}"
            if RUNNING.is_here and RUNNING.node.memory.has_failed_write:
                fact += ", which has gone on after a simulated write failed"
                way_out += ', or write without=["disk_faults"] to test without such failures'
            blame = AdapterError(f"{fact}; {way_out}")
            blame.needs_run = argument == "server"
            raise blame from error
        given = self.given
        is_mapping = isinstance(given, (dict, Mapping))  # the test for a dict is much faster
        self.get: Callable[[str], Any] = given.get if is_mapping else lambda name: getattr(given, name, None)
        for name in given if read is not None and is_mapping else ():
            if name not in known:
                raise self.wrong(f"the unknown field {name!r}", did_you_mean(name, known))

    def need(self, name: str) -> Any:
        """Return the field. Raise AdapterError if there is none."""
        value = self.get(name)
        if value is None:
            raise self.wrong(f"no {name!r}", f"return a dict with {name!r}")
        return value

    def number(self, name: str, value: Any, shift: int = 0) -> int:
        """Return *value*, the field *name*, plus *shift*. Raise AdapterError if that is no number from 0."""
        if not isinstance(value, int) or isinstance(value, bool):
            raise self.wrong(f"{name} = {show(value)}", "give a whole number")
        if value + shift < 0:
            raise self.impossible(
                f"{name} = {value}", "if the first entry of a log has the index 0, write first_index=0"
            )
        return int(value) + shift

    def term(self, name: str, value: Any) -> int:
        """Return the term *value*. Some implementations have -1 before the first election; that is 0."""
        return 0 if value == -1 else self.number(name, value)

    def impossible(self, what: str, way_out: str) -> ImpossibleValueError:
        """Return the error that the fields have *what*, although it has the right type."""
        fact = f"the {self._argument} {_named(self._thing)} has {what}"
        return impossible_value(fact, str(self.wrong(what, way_out)))

    def wrong(self, what: str, way_out: str) -> AdapterError:
        """Return the error that the fields have *what*."""
        if self.is_default:
            way_out = f"write {self._argument}=FUNCTION to translate its fields, and {way_out}"
            return AdapterError(f"the {self._argument} {_named(self._thing)} has {what}; {way_out}")
        return AdapterError(f"the adapter's {self._argument}= returned {what} for {_named(self._thing)}; {way_out}")


class ByContent(dict[bytes, T]):
    """Remembers results by the content of plain data, which may be mutable. Most steps change little of a server."""

    def result(self, content: object, compute: Callable[..., T], *arguments: Any) -> T:
        """Return compute(*arguments), which must depend on nothing but *content*."""
        try:
            key = marshal.dumps(content, 2)  # type: ignore[arg-type]  # later versions also encode shared objects
        except ValueError:  # no plain data
            return compute(*arguments)
        found = self.get(key)
        if found is None:
            if len(self) >= MOST_CONTENTS:
                self.clear()
            found = self[key] = compute(*arguments)
        return found


def has_server_field(system: System, server: ReadFields | None, name: str) -> bool:
    """Check whether the first server of *system* begins with the field *name*, as *server* reads it."""

    def has_field(thing: object) -> bool:
        return ReturnedFields("server", server, thing, SERVER_FIELDS).get(name) is not None

    state = system.initial(system.actors[0])
    return bool(state_reader(system)(state, has_field))


def _named(thing: Any) -> str:
    """Return *thing* as text, without the address that Python's default has."""
    kind: Any = type(thing)
    return f"<{kind.__name__}>" if kind.__repr__ is object.__repr__ else show(thing)


def term_of(fields: ReturnedFields, entry: Any) -> int:
    if isinstance(entry, Mapping):
        term = entry.get("term")
    else:
        is_pair = isinstance(entry, tuple | list) and len(entry) == 2
        term = getattr(entry, "term", entry[0] if is_pair else entry)
    if not isinstance(term, int):
        raise fields.wrong(f"the entry {show(entry)}", "give each entry as a pair (term, command)")
    return fields.term("the term of an entry", term)
