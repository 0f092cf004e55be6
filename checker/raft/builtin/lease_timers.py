"""Restricts a property to the runs in which clocks keep the promise on which leases rely (dissertation §6.4.1).

In a search, any timer may fire at any moment. Real timers are bound by one inequality: the heartbeat interval is
shorter than the shortest election timeout. So if a follower starts its election timer or its lease timer on a message
that the leader sent after a heartbeat, the leader's heartbeat timer fires again before that timer does. A timer that
starts with a later restart of the follower fires later still.

A monitor remembers the timers that are *held* in this way. If one of them fires, no cluster with good clocks has this
run, and the property is not checked any further on it. The monitor reads which timers the rules really start, so a rule
that forgets to restart one gains nothing from the assumption.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from attrs import evolve, frozen

from checker.model.properties import Monitor, MonitorMove
from checker.model.system import ActorId, Deliver, Event, Local, State, Step
from checker.raft.builtin.system import RaftServer, RaftSystem
from raftframe import events as ev
from raftframe.effects import StartTimer, Timer
from raftframe.messages import AppendEntries, AppendEntriesResponse, InstallSnapshot, InstallSnapshotResponse
from raftframe.server_state import LeaderData

EVENT_OF_TIMER: Final = {Timer.ELECTION: "timeout", Timer.LEASE: "expire"}
BAD_CLOCKS: Final = "bad clocks"  # the state of the monitor after a held timer has fired


@frozen
class Heartbeat:
    """The latest heartbeat of a leader. `held` has the followers and the events of their timers that it holds."""

    leader: ActorId
    term: int
    read_round: int
    held: frozenset[tuple[ActorId, str]] = frozenset()


@frozen
class WithHeartbeats:
    """The state of the inner monitor, while at least one leader has a heartbeat that may give it a lease."""

    inner: Hashable
    heartbeats: frozenset[Heartbeat]


class TimerStep(NamedTuple):
    """The effect of one step of `server` on timers, and the observation of the inner monitor."""

    server: ActorId
    fired: str | None = None  # `timeout`, `expire` or `restart`
    heard: Heartbeat | None = None  # the sender and round of a message; `held` has the timers that it has started
    ends_lease: bool = False
    sent: Heartbeat | None = None
    inner: Hashable = None


def with_good_clocks(monitor: Monitor, system: RaftSystem) -> Monitor:
    """Return *monitor* for those runs of *system* in which no held timer fires."""

    return evolve(
        monitor,
        observe=partial(_observe, monitor, system),
        advance=partial(_advance, monitor),
        describe=None if monitor.describe is None else partial(_of_inner, monitor.describe),
        why_vacuous=None if monitor.why_vacuous is None else partial(_of_inner, monitor.why_vacuous),
    )


def _of_inner(read: Callable[[Sequence[Hashable]], Any], steps: Sequence[TimerStep]) -> Any:
    return read([step.inner for step in steps if step.inner is not None])


def with_current_leases(inner: Hashable, servers: Iterable[RaftServer], sent: Sequence[object]) -> Hashable:
    """Return the state of the monitor for a search that begins with *servers*, which have *sent* these messages."""
    answers = [one for one in sent if isinstance(one, AppendEntriesResponse | InstallSnapshotResponse)]
    heartbeats = []
    for beat in filter(None, map(_heartbeat_of, servers)):
        heard = {one.source for one in answers if one.term == beat.term and one.read_round >= beat.read_round}
        heartbeats.append(evolve(beat, held=_timers_of(heard)))
    return _joined(inner, heartbeats)


def _timers_of(servers: Iterable[ActorId]) -> frozenset[tuple[ActorId, str]]:
    return frozenset((server, event) for server in servers for event in EVENT_OF_TIMER.values())


def _heartbeat_of(server: RaftServer) -> Heartbeat | None:
    """Return the heartbeat that the lease of *server* refers to, if it is a leader with one."""
    state = server.state
    if state is None or not isinstance(state.data, LeaderData) or not state.data.lease.number:
        return None
    return Heartbeat(state.identity, state.term, state.data.lease.number)


def _observe(
    monitor: Monitor, system: RaftSystem, actor: ActorId, before: State, event: Event, step: Step
) -> TimerStep | None:
    assert isinstance(before, RaftServer)
    assert isinstance(step.state, RaftServer)
    kind = event.kind if isinstance(event, Local) else None
    old, new = _heartbeat_of(before), _heartbeat_of(step.state)
    started = _started_timers(system, before, event)
    seen = TimerStep(
        actor,
        fired=kind if kind in ("restart", *EVENT_OF_TIMER.values()) else None,
        heard=_heard(actor, event, started),
        ends_lease=old is not None and (old != new or Timer.HEARTBEAT in started or kind == "heartbeat"),
        sent=new if kind == "heartbeat" and _is_new_round(before, new) else None,
        inner=monitor.observe(actor, before, event, step),
    )
    return None if seen == TimerStep(actor) else seen


def _is_new_round(before: RaftServer, heartbeat: Heartbeat | None) -> bool:
    """Check whether no message from before *heartbeat* has its round."""
    data = None if before.state is None else before.state.data
    if heartbeat is None or not isinstance(data, LeaderData):
        return False
    return heartbeat.read_round > max(data.last_round, data.lease.number)


def _started_timers(system: RaftSystem, server: RaftServer, event: Event) -> set[Timer]:
    """Return the timers that a message or a request starts. The checker's own step leaves timers out."""
    cause: ev.Event | None = None
    if isinstance(event, Deliver):
        cause = ev.MessageReceived(event.message)  # type: ignore[arg-type]  # servers sent it
    elif isinstance(event, Local):
        cause = system.client_event(event.kind, event.number)
    if server.state is None or cause is None:
        return set()
    return {effect.timer for effect in system.take(server, cause)[1].effects if isinstance(effect, StartTimer)}


def _heard(actor: ActorId, event: Event, started: set[Timer]) -> Heartbeat | None:
    message = event.message if isinstance(event, Deliver) else None
    if not isinstance(message, AppendEntries | InstallSnapshot) or not message.read_round:
        return None
    held = frozenset((actor, name) for timer, name in EVENT_OF_TIMER.items() if timer in started)
    return Heartbeat(message.source, message.term, message.read_round, held) if held else None


def _advance(monitor: Monitor, state: Hashable, step: TimerStep) -> MonitorMove:
    inner, beats = (state.inner, state.heartbeats) if isinstance(state, WithHeartbeats) else (state, frozenset())
    if state == BAD_CLOCKS or any((step.server, step.fired) in beat.held for beat in beats):
        return MonitorMove(BAD_CLOCKS)
    kept = [_after(beat, step) for beat in beats if not (step.ends_lease and beat.leader == step.server)]
    move = MonitorMove(inner) if step.inner is None else monitor.advance(inner, step.inner)
    return MonitorMove(_joined(move.state, kept if step.sent is None else [*kept, step.sent]), move.broken)


def _after(beat: Heartbeat, step: TimerStep) -> Heartbeat:
    """Return *beat* with the timers that it holds after *step*."""
    heard = step.heard
    if heard is not None and (heard.leader, heard.term) == (beat.leader, beat.term):
        return evolve(beat, held=beat.held | heard.held) if heard.read_round >= beat.read_round else beat
    if step.fired == "restart" and any(server == step.server for server, _event in beat.held):
        return evolve(beat, held=beat.held | _timers_of([step.server]))
    return beat


def _joined(inner: Hashable, heartbeats: Sequence[Heartbeat]) -> Hashable:
    return WithHeartbeats(inner, frozenset(heartbeats)) if heartbeats else inner
