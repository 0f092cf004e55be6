"""Checks that the history of Raft's clients is linearizable. `checker/history.py` explains how."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from attrs import frozen

from checker.errors import UsageError
from checker.history import (
    NOTHING_CALLED,
    ApplicationSpecification,
    ApplicationState,
    Call,
    HistoryEvent,
    HistoryMonitor,
    Memory,
    NoEffect,
    PossibleOrders,
    Return,
)
from checker.model.properties import Monitor
from checker.model.system import ActorId, Event, Local, State, Step
from checker.raft.builtin.lease_timers import with_good_clocks
from checker.raft.builtin.system import RaftSystem
from raftframe import effects as fx
from raftframe.api import AppAPI
from raftframe.checked_app import ApplicationError


def linearizable(system: RaftSystem) -> Monitor:
    """Return a monitor that checks whether the clients of *system* see a single copy of its application.

    With `lease_reads`, it checks the runs whose timers fire in an order that good clocks allow.
    """

    def observe(_actor: ActorId, _before: State, event: Event, step: Step) -> tuple[HistoryEvent, ...] | None:
        return tuple(_client_events(system, event, step)) or None

    can_retry = any(request.serial is not None for request in system.requests.values())
    monitor = _monitor(system.states.app, "results" if can_retry else "nothing").as_property(observe)
    return with_good_clocks(monitor, system) if system.states.options.lease_reads else monitor


def orders_after(app: AppAPI, events: Iterable[HistoryEvent]) -> PossibleOrders:
    """Return the state of the monitor after *events*, for which a possible order must exist. Clients may retry."""
    orders = _monitor(app, "results").advance(NOTHING_CALLED, events).state
    assert isinstance(orders, PossibleOrders)
    return orders


def _monitor(app: AppAPI, memory: Memory) -> HistoryMonitor:
    return HistoryMonitor(_ApplicationSpecification(app), memory)


def _client_events(system: RaftSystem, event: Event, step: Step) -> Iterator[HistoryEvent]:
    request = system.client_event(event.kind, event.number) if isinstance(event, Local) else None
    if request is not None:
        yield Call(request.command.client, request.command.operation, request.command.serial)
    for output in step.outputs:
        match output:
            case fx.Reply(client, serial, fx.Done(answer)):
                yield Return(client, answer, serial)
            case fx.Reply(client, serial, fx.Refused() | fx.Redirected()):
                yield NoEffect(client, serial)


@frozen
class _ApplicationSpecification(ApplicationSpecification):
    """An application as the sequential specification.

    If it raises, a server would have failed, so no client got an answer in this order.
    """

    def apply(self, state: ApplicationState, operation: Any) -> tuple[ApplicationState, object]:
        try:
            return super().apply(state, operation)
        except ApplicationError as error:
            raise UsageError(str(error)) from error
