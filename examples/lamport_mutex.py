"""Mutual exclusion without a server, with logical clocks (Lamport 1978).

A process that wants to enter asks all others. It enters when all have acknowledged its request, and no request that it
knows is older. On leaving, it tells all others.

This restates `LamportMutex.tla` of the TLA+ examples, which publish 724,274 states for three processes and clocks up to
6. The network is `fifo`, and `within(6)` is the constraint on the clocks.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Any

from attrs import evolve, field, frozen

from checker import ActorId, Deliver, Event, EventKind, Invariant, Local, Send, State, Step


@frozen(cache_hash=True)
class Request:
    """A process wants to enter since `clock`."""

    clock: int


class Note(StrEnum):
    """The messages without a clock."""

    ACKNOWLEDGE = "acknowledge"
    RELEASE = "release"


@frozen(cache_hash=True)
class Process:
    """One process. `requests` has the clock of each process's request, 0 for none."""

    requests: tuple[int, ...]
    clock: int = 1
    acknowledged: frozenset[int] = frozenset()
    is_inside: bool = False


@frozen
class LamportMutex:
    """The system: the processes 0 to *processes* - 1."""

    processes: int = 3
    local_kinds: tuple[EventKind, ...] = (EventKind("request"), EventKind("enter"), EventKind("leave"))
    actors: tuple[int, ...] = field(init=False)

    @actors.default
    def _actors(self) -> tuple[int, ...]:
        return tuple(range(self.processes))

    def initial(self, actor: ActorId) -> State:
        """Return a process that knows of no request."""
        return Process((0,) * self.processes)

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Handle *event*. Return None if *event* is not possible in *state*."""
        assert isinstance(actor, int) and isinstance(state, Process)
        match event:
            case Deliver(int(source), message):
                return _receive(state, source, message)
            case Local("request") if not state.requests[actor]:
                after = evolve(_with_request(state, actor, state.clock), acknowledged=frozenset([actor]))
                return Step(after, self._to_others(actor, Request(state.clock)))
            case Local("enter") if self._may_enter(actor, state):
                return Step(evolve(state, is_inside=True))
            case Local("leave") if state.is_inside:
                after = evolve(_with_request(state, actor, 0), acknowledged=frozenset(), is_inside=False)
                return Step(after, self._to_others(actor, Note.RELEASE))
        return None

    def _may_enter(self, me: int, state: Process) -> bool:
        if state.is_inside or len(state.acknowledged) < self.processes:
            return False
        oldest = min((clock, process) for process, clock in enumerate(state.requests) if clock)
        return oldest == (state.requests[me], me)

    def _to_others(self, me: int, message: Request | Note) -> tuple[Send, ...]:
        return tuple(Send(process, message) for process in self.actors if process != me)


def _receive(state: Process, source: int, message: object) -> Step:
    if isinstance(message, Request):
        after = _with_request(state, source, message.clock)
        return Step(evolve(after, clock=max(state.clock, message.clock) + 1), (Send(source, Note.ACKNOWLEDGE),))
    if message is Note.ACKNOWLEDGE:
        return Step(evolve(state, acknowledged=state.acknowledged | {source}))
    return Step(_with_request(state, source, 0))


def _with_request(state: Process, process: int, clock: int) -> Process:
    requests = state.requests
    return evolve(state, requests=(*requests[:process], clock, *requests[process + 1 :]))


def within(latest: int) -> Callable[[ActorId, Any], bool]:
    """Return the constraint that no clock exceeds *latest*."""
    return lambda _process, state: bool(state.clock <= latest)


def _is_inside(_process: ActorId, state: Any) -> bool:
    return bool(state.is_inside)


def _one_inside(inside: Mapping[ActorId, bool], _history: object) -> str | None:
    names = [str(process) for process, is_inside in inside.items() if is_inside]
    return f"{' and '.join(names)} are inside" if len(names) > 1 else None


mutual_exclusion = Invariant("mutual_exclusion", check=_one_inside, view=_is_inside)


def lamport_mutex(servers: int = 3) -> LamportMutex:
    """Return the system."""
    return LamportMutex(servers)
