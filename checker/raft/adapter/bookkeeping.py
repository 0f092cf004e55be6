"""Turns a step of the user's system into the adapter's, which also remembers what the server does not show.

An `AdaptedServer` has the votes and acknowledgements that its server has received, and the commands that wait for an
answer. Its class tells which timers have just fired in vain.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping

from checker.model.faults.write_faults import CRASHED_IN_WRITE, WRITE_FAILED
from checker.model.preemption import LOOP_TURN, holds_thread
from checker.model.system import EVENT_IGNORED, Deliver, Event, Local, Send, State, Step
from checker.raft.adapter.errors import impossible_value
from checker.raft.adapter.reading.reader import Reader
from checker.raft.adapter.views import AdaptedServer, Confirmation, ExpiredServer, IdleServer, SilentServer, Waiting
from checker.raft.features import PARTIAL_EXPIRE, PARTIAL_TIMER
from checker.raft.view import (
    APPEND,
    APPENDED,
    CANDIDATE,
    FOLLOWER,
    INSTALLED,
    LEADER,
    SNAPSHOT,
    VOTE,
    EventView,
    ServerView,
)


class Bookkeeper:
    """Adapts the steps of a Raft whose events have *meanings*. `Stepper` explains the other arguments."""

    def __init__(
        self,
        reader: Reader,
        meanings: Mapping[str, EventView],
        features: Collection[str],
        *,
        has_replies: bool,
        holds_threads: bool,
        times_out_by_timer: bool,
    ) -> None:
        self._reader, self._has_replies, self._holds_threads = reader, has_replies, holds_threads
        self._times_out_by_timer, self._forwards = times_out_by_timer, "forwarding" in features
        self._distances = {kind: one.distance for kind, one in meanings.items() if one.name in ("command", "retry")}
        self._has_retries = any(one.name == "retry" for one in meanings.values())
        self.keeps_names = all(actor == name for actor, name in reader.names.items())

    def sends(self, step: Step) -> tuple[Send, ...]:
        """Return the messages of *step*, with the adapter's names as their targets."""
        for send in step.sends:
            if send.target not in self._reader.names:
                actors = ", ".join(map(repr, self._reader.names))
                fact = f"a server sends to {send.target!r}"
                raise impossible_value(fact, f"{fact}; send to one of the actors: {actors}")
        if self.keeps_names:
            return step.sends
        return tuple([type(send)(self._reader.names[send.target], send.message) for send in step.sends])

    def adapted(self, server: AdaptedServer, event: Event, step: Step, view: ServerView, state: State) -> Step:
        """Return the adapter's step for *step* of the user's system. Then the server has *state* and *view*."""
        if (
            self._holds_threads
            and isinstance(event, Local)
            and holds_thread(step.choice)
            and view.log == server.view.log
        ):
            event = Local(LOOP_TURN)  # nobody is told of a command whose entry is unknown
        outputs = tuple([self._reader.answer(one) or one for one in step.outputs]) if step.outputs else ()
        waiting, marks, before = server.waiting, step.marks, server.view
        if CRASHED_IN_WRITE in marks:  # the view no longer shows what justified its replies, so they count as lost
            outputs, waiting, marks = (), (), (*marks, "restarted")
        elif EVENT_IGNORED in marks or (WRITE_FAILED in marks and view.log == before.log):
            pass  # a command of this step has no entry to wait for
        elif not self._has_replies and isinstance(event, Local) and event.kind in self._distances:
            waiting += ((event.number - self._distances[event.kind], *view.log_end),)
        if waiting:
            confirmed, waiting = self._confirmed(waiting, view)
            outputs += tuple(Confirmation("command", number) for number in confirmed)
        if view.role != before.role or view.commit > before.commit:
            marks = (*marks, *_marks(before, view, marks))
        support = () if view.role == FOLLOWER else self._support(server, event, view)
        after = self._class_after(server, event, step)(state, view, True, support, waiting)
        is_same = state == server.state and after == server
        return Step(server if is_same else after, self.sends(step), marks, outputs, step.choice, step.disconnects)

    def _class_after(self, server: AdaptedServer, event: Event, step: Step) -> type[AdaptedServer]:
        if type(server) is ExpiredServer and type(event) is Deliver:
            return AdaptedServer if self._reader.message(event.message).type in (APPEND, SNAPSHOT) else ExpiredServer
        kind = event.kind if type(event) is Local else ""
        if kind == "timeout" and self._times_out_by_timer and EVENT_IGNORED in step.marks:
            return SilentServer
        if kind == PARTIAL_TIMER and EVENT_IGNORED in step.marks:
            return IdleServer
        return ExpiredServer if kind == PARTIAL_EXPIRE or type(server) is ExpiredServer else AdaptedServer

    def _confirmed(self, waiting: Waiting, view: ServerView) -> tuple[Iterable[int], Waiting]:
        """Return the numbers of the *waiting* commands that have succeeded at a server, and those that wait on."""
        if self._has_retries:  # a repeated command may have no entry of its own
            executed, waits = view.executed or (), view.role == LEADER or self._forwards
            left = tuple(one for one in waiting if waits and one[0] not in executed)
            return dict.fromkeys(number for number, _, _ in waiting if number in executed), left
        done = view.last_applied
        applied = [number for number, index, term in waiting if index <= done and view.log.has(index, term)]
        return applied, tuple(one for one in waiting if one[1] > done and view.role == LEADER)

    def _support(self, server: AdaptedServer, event: Event, after: ServerView) -> tuple[tuple[str, float], ...]:
        if after.role not in (CANDIDATE, LEADER) or (after.role, after.term) != (server.role, server.view.term):
            return ()
        return support_after(self._reader, server, event)


def support_after(reader: Reader, server: AdaptedServer, event: Event) -> tuple[tuple[str, float], ...]:
    """Return the support of *server* with the vote or the acknowledgement that *event* brings, if it brings one."""
    if not isinstance(event, Deliver):
        return server.support
    message = reader.message(event.message)
    types = (VOTE,) if server.role == CANDIDATE else (APPENDED, INSTALLED)
    if message.type not in types or message.grant is False or message.term not in (None, server.view.term):
        return server.support
    known, source = dict(server.support), str(event.source)
    index = math.inf if message.index is None or message.type == VOTE else message.index
    if known.get(source, -1) >= index:
        return server.support
    known[source] = index
    return tuple(sorted(known.items()))


def _marks(before: ServerView, after: ServerView, own: Collection[str]) -> list[str]:
    marks = [f"became_{after.role}"] * (after.role != before.role) + ["committed"] * (after.commit > before.commit)
    return [mark for mark in marks if mark not in own]
