"""Reads a live server by what its step has changed. `Reader.read_server` is the slow twin.

Whatever is not the usual case goes to the slow twin, which also words every mistake.
"""

from __future__ import annotations

import marshal
from typing import Any, Final

from checker.model.forward import LAZY_LOOKUPS
from checker.objects.memory.messages import pack
from checker.raft.adapter.commands import equal_after_json
from checker.raft.adapter.reading.reader import Reader, as_pairs
from checker.raft.adapter.reading.spellings import word_of
from checker.raft.view import ServerView
from raftframe import Entry, Log

_PLAIN_COMMANDS: Final = frozenset({str, int, bytes, type(None)})
_ONLY_INT: Final = frozenset({int})


class ChangeReader:
    """Follows one server. While its fields stay equal, its view and its log stay the same objects.

    If *is_printed*, each state is plain JSON from a program, which nobody modifies.
    """

    _view: ServerView

    def __init__(self, reader: Reader, *, is_printed: bool) -> None:
        self._reader, self._shift, self._translate = reader, reader.shift, reader.translate_server
        self._is_own_fields = is_printed and self._translate is None
        self._fields: Any = None  # of `_view`, as a dict that nobody modifies

    def read(self, state: Any) -> ServerView:
        """Return the view of the server's next *state*."""
        if self._is_own_fields:
            fields = state
        elif self._translate is None or (fields := self._reader.ask(state, self._copy_fields)) is None:
            return self._reader.read_server(state)
        if fields is not self._fields:
            try:
                view = self._fields and self._patched(fields, self._fields, self._view)
            except (AttributeError, KeyError, TypeError, ValueError):
                view = None
            self._view, self._fields = view or self._read_whole(state, fields), fields
        return self._view

    def _copy_fields(self, server: Any) -> Any:
        """Return the result of the adapter's `server` function as a new dict of plain data, or None if it has none."""
        assert self._translate is not None
        try:
            with LAZY_LOOKUPS:
                fields = self._translate(server)
            if type(fields) is dict:
                fields = {**fields, "role": word_of(fields["role"]), "log": as_pairs(fields["log"])}
                return self._fields if fields == self._fields else marshal.loads(marshal.dumps(fields))
        except Exception:  # the slow twin raises it again, if the function is to blame
            pass
        self._translate = None
        return None

    def _patched(self, fields: dict[str, Any], earlier: dict[str, Any], view: ServerView) -> ServerView:
        now, then, reader = fields.get, earlier.get, self._reader
        if now("members") != then("members") or now("learners") != then("learners"):
            raise ValueError
        if now("outgoing_voters") != then("outgoing_voters") or not (self._is_own_fields or [*fields] == [*earlier]):
            raise ValueError
        term, commit, applied = fields["term"], fields["commit"], now("applied")
        done, shift = 0 if applied is None else applied, self._shift
        if not (type(term) is type(commit) is type(done) is int and term >= 0 <= commit + shift and done + shift >= 0):
            raise ValueError
        log, executed, data, requests = view.log, view.executed, now("data"), view.open_requests
        if (fields["log"] is not earlier["log"] and fields["log"] != earlier["log"]) or now("snapshot") != then(
            "snapshot"
        ):
            log = self._log(fields, earlier, log)
        if now("executed") != then("executed"):
            executed = tuple(list.copy(fields["executed"]))  # any other type raises TypeError
            if not _ONLY_INT.issuperset(map(type, executed)):
                raise ValueError
        if requests is not None and now("open_requests") != then("open_requests"):
            requests = tuple(sorted(map(str, list.copy(fields["open_requests"]))))
        if data is None:
            data = executed
        else:
            data = view.data if data is then("data") or data == then("data") else equal_after_json(pack(data))
        role, vote = reader.roles[fields["role"]], reader.votes[now("vote")]
        commit, applied = commit + shift, None if applied is None else applied + shift
        is_same = log is view.log and data is view.data and executed is view.executed and requests is view.open_requests
        if is_same and (role, term, vote, commit, applied) == (
            view.role,
            view.term,
            view.vote,
            view.commit,
            view.applied,
        ):
            return view
        return ServerView(
            role, term, vote, commit, applied, log, view.members, data, view.learners, view.outgoing, executed, requests
        )

    def _log(self, fields: dict[str, Any], earlier: dict[str, Any], log: Log) -> Log:
        pairs, count, base, term = fields["log"], len(earlier["log"]), log.base_index, log.base_term
        if fields.get("snapshot") != earlier.get("snapshot"):
            base, term = fields["snapshot"][:]
            if not (type(base) is type(term) is int and base >= 0 and term >= 0):
                raise ValueError
            base += self._shift
        if type(pairs) is not list:
            raise TypeError
        if pairs[:count] == earlier["log"]:
            return Log(log.entries + tuple(map(_entry, pairs[count:])), base, term)
        return Log(tuple(map(_entry, pairs)), base, term)

    def _read_whole(self, state: Any, fields: Any) -> ServerView:
        view = self._reader.read_server(state)
        if type(fields) is dict and type(fields["role"]) is str and isinstance(fields.get("vote"), str | int | None):
            self._reader.roles[fields["role"]], self._reader.votes[fields.get("vote")] = view.role, view.vote
        return view


def _entry(pair: Any) -> Entry:
    term, command = pair
    if type(pair) not in (list, tuple) or type(term) is not int or term < 0:
        raise ValueError
    return Entry(term, command if type(command) in _PLAIN_COMMANDS else equal_after_json(pack(command)))
