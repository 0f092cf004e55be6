"""Reads the servers of a program behind a pipe by what a step has changed. `Reader.read_server` is the slow twin.

Such a state is plain JSON that nobody modifies, and a field that a step has left alone is the same object after it.
Whatever is not the usual case goes to the slow twin, which also words every mistake.
"""

from __future__ import annotations

from typing import Any, Final

from checker.raft.adapter.views import Reader
from checker.raft.view import ServerView
from raftframe import Entry, Log

_RARE_FIELDS: Final = ("snapshot", "members", "learners", "outgoing_voters", "executed")
_MOST_ENTRIES: Final = 10_000


class ChangeReader:
    """Reads what *reader* would read without a function `server`. *shift* is added to each index."""

    def __init__(self, reader: Reader, shift: int) -> None:
        self._reader, self._shift = reader, shift
        self._roles: dict[str, str] = {}  # these three have what the slow twin has made of each value
        self._votes: dict[object, str | None] = {}
        self._entries: dict[tuple[object, ...], Entry] = {}

    def read(self, state: Any, earlier: Any, view: ServerView) -> ServerView:
        """Return the view of *state*, which follows the state *earlier* with the view *view*."""
        if state is earlier:
            return view
        try:
            return self._changed(state, earlier, view)
        except (KeyError, TypeError, ValueError):
            return self._whole(state)

    def _changed(self, state: dict[str, Any], earlier: dict[str, Any], view: ServerView) -> ServerView:
        now, then = state.get, earlier.get
        for name in _RARE_FIELDS:
            if now(name) is not then(name):
                raise KeyError(name)
        term, commit, applied, data = state["term"], state["commit"], now("applied"), now("data")
        done = 0 if applied is None else applied
        if not (type(term) is type(commit) is type(done) is int and term >= 0 and commit >= 0 and done >= 0):
            raise ValueError
        requests = view.open_requests
        if requests is not None and now("open_requests") is not then("open_requests"):
            requests = tuple(sorted(map(str, list.copy(state["open_requests"]))))  # any other type raises TypeError
        return ServerView(
            self._roles[state["role"]],
            term,
            self._votes[now("vote")],
            commit + self._shift,
            None if applied is None else applied + self._shift,
            view.log if state["log"] is then("log") else self._log(state["log"], earlier["log"], view.log),
            view.members,
            view.data if data is then("data") else view.executed if data is None else data,
            view.learners,
            view.outgoing,
            view.executed,
            requests,
        )

    def _log(self, entries: list[Any], earlier: list[Any], log: Log) -> Log:
        count = len(earlier)
        if entries[:count] == earlier:
            return log.followed_by([self._entries[(*entry,)] for entry in entries[count:]])
        return Log(tuple([self._entries[(*entry,)] for entry in entries]), log.base_index, log.base_term)

    def _whole(self, state: Any) -> ServerView:
        view = self._reader.read_server(state)
        if type(state) is not dict or type(state["role"]) is not str or type(state["log"]) is not list:
            return view
        self._roles[state["role"]] = view.role
        if isinstance(state.get("vote"), str | int | None):
            self._votes[state.get("vote")] = view.vote
        if len(self._entries) > _MOST_ENTRIES:
            self._entries.clear()
        for given, entry in zip(state["log"], view.log, strict=True):
            if type(given) is list and type(given[1]) in (str, int, type(None)):
                self._entries[(*given,)] = entry
        return view
