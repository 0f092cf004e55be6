"""The properties of the opt-in `promises`. They convict a server before any other one has relied on it.

A granted vote promises its term, and an acknowledgement promises an entry. The leader may count that response at any
later time, so neither a restart nor a later request may take it back. Only a leader of a later term can release a
server from an entry. That leader may win and fail unseen, so entries are released as soon as any server has a later
term. The vote itself is no promise: a server may forget it, if it refuses all candidates of that term.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import pairwise
from typing import Final, NamedTuple

from checker.model.editions import Edition, fails_with
from checker.model.preemption import holds_thread
from checker.model.properties import Monitor, MonitorMove
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.model.write_faults import FAULT_MARKS
from checker.raft.adapter.properties import is_crash, server_of
from checker.raft.adapter.reading.reader import Reader
from checker.raft.view import APPEND, APPENDED, REQUEST_VOTE, VOTE, MessageView
from raftframe import Log

PROMISES: Final = "promises"  # the opt-in


class _Promise(NamedTuple):
    """A server has said yes in `term`. Unless `entry_index` is 0, it has acknowledged an entry of that term there."""

    term: int = 0
    entry_index: int = 0


class _News(NamedTuple):
    """A step after which `server` has `term`. It has the `log` only if it may have lost entries."""

    server: ActorId
    term: int
    promise: _Promise
    log: Log | None
    has_restarted: bool


class _Promises(NamedTuple):
    newest_term: int = 0
    by_server: frozenset[tuple[ActorId, _Promise]] = frozenset()


def _is_half_done(step: Step) -> bool:
    """Check whether *step* may have stopped between removing entries and appending them again."""
    return holds_thread(step.choice) or not FAULT_MARKS.isdisjoint(step.marks)


def _answered_request(reader: Reader, event: Event, step: Step, target: ActorId) -> MessageView | None:
    """Return the request that *step* answers to *target*, if that is certain.

    With background writes or a held thread, a response may belong to an earlier request.
    """
    if type(event) is Deliver and event.source == target and not (reader.has_background or step.choice):
        return reader.message(event.message)
    return None


def _promises_in(reader: Reader, log_before: Log, event: Event, step: Step) -> Iterator[_Promise]:
    """Yield the promises of *step*. Only an entry of the current term counts, since the leader is sure to have it."""
    view = server_of(step.state).view
    for send in step.sends:
        if not (response := reader.message(send.message)).grant:
            continue
        request = _answered_request(reader, event, step, send.target)
        asked = None if request is None else request.type
        if response.type == VOTE and (response.term == view.term or (response.term is None and asked == REQUEST_VOTE)):
            yield _Promise(view.term)
        elif response.type == APPENDED and response.term in (None, view.term):
            index = response.index
            if index is None and asked == APPEND and view.log != log_before:
                index = view.log.last_index
            if index and index in view.log and view.log.has(index, view.term):
                yield _Promise(view.term, index)


def _news(reader: Reader, actor: ActorId, before: State, event: Event, step: Step) -> _News | None:
    then, now = server_of(before).view, server_of(step.state).view
    if is_crash(event, step):
        return _News(actor, now.term, _Promise(), now.log, has_restarted=True)
    promise = max(_promises_in(reader, then.log, event, step), default=_Promise()) if step.sends else _Promise()
    has_removed = now.log is not then.log and not now.log.starts_with(then.log) and not _is_half_done(step)
    if promise.term or has_removed or now.term != then.term:
        return _News(actor, now.term, promise, now.log if has_removed else None, has_restarted=False)
    return None


def _check_promises(remark: str, known: _Promises, news: _News) -> MonitorMove:
    promises, newest_term = dict(known.by_server), max(known.newest_term, news.term)
    term, index = earlier = promises.get(news.server, _Promise())
    if news.has_restarted and news.term < term:
        yes = f"acknowledged an entry of term {term}" if index else f"granted a vote in term {term}"
        return MonitorMove(known, f"{news.server} restarted in term {news.term}, although it had {yes}{remark}")
    log = news.log
    if index and term == newest_term and log is not None and index > log.base_index and not log.has(index, term):
        loss = "restarted without" if news.has_restarted else "removed"
        return MonitorMove(known, f"{news.server} {loss} the entry at index {index}, which it had acknowledged{remark}")
    if news.promise <= earlier and newest_term == known.newest_term:
        return MonitorMove(known)
    promises[news.server] = max(earlier, news.promise)
    return MonitorMove(_Promises(newest_term, frozenset(promises.items())))


def _changed_log(actor: ActorId, before: State, event: Event, step: Step) -> tuple[ActorId, Log] | None:
    then, now = server_of(before).view.log, server_of(step.state).view.log
    return None if now is then or now == then or (_is_half_done(step) and not is_crash(event, step)) else (actor, now)


def _check_log_terms(remark: str, _state: object, news: tuple[ActorId, Log]) -> MonitorMove:
    actor, log = news
    terms = log.base_term, *(entry.term for entry in log)
    for index, (earlier, later) in enumerate(pairwise(terms), log.base_index + 1):
        if later < earlier:
            previous = "its snapshot" if index == log.base_index + 1 else "one"
            entry = f"an entry of term {later} at index {index}"
            return MonitorMove((), f"{actor} has {entry}, after {previous} of term {earlier}{remark}")
    return MonitorMove(())


def promise_properties(reader: Reader, edition: Edition) -> tuple[Monitor, ...]:
    """Return the properties, unless *edition* opts out. In an earlier one they only warn, and their reasons say so."""
    if PROMISES in edition.opt_out:
        return ()
    remark = "" if PROMISES in edition.opt_ins else fails_with(PROMISES)
    return (
        Monitor("promises_kept", _Promises(), partial(_news, reader), partial(_check_promises, remark)),
        Monitor("monotonic_log_terms", (), _changed_log, partial(_check_log_terms, remark)),
    )
