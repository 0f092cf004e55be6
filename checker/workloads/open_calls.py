"""Finds the calls to which a service owes an answer after the faults.

A call *waits* if no node has sent a reply, and its node still has the request. It is *overdue* unless it has an excuse:

* Its client has called again, or the workload's `probes` leave its operation out.
* The model may refuse any waiting call. A fair lock lets a reader wait behind a writer.
* A node has crashed or a message was lost since the oldest waiting call arrived. The others may be queued behind it.
* There are other nodes, and its own has served no later call. A deposed primary cannot tell that it should give up.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, NamedTuple

from checker.model.faults.socket_faults import GAVE_UP
from checker.model.faults.write_faults import CRASHED_IN_WRITE, REPAIR_DISK, WRITE_FAILED, armed_by
from checker.model.system import ActorId, Disconnected
from checker.objects.steps.waiters import stack_with
from checker.runs.moves import DROP, Move
from checker.runs.run import Run
from checker.workloads.clients import OK, WAITING, ClientReply, OperationRequest
from checker.workloads.history import CallHistory
from checker.workloads.operations import Operation
from checker.workloads.service import Service
from checker.workloads.workloads import Workload


class WaitingCall(NamedTuple):
    """A request that waits at `node`. `stack` has a line for each frame of its task or thread, if it has one."""

    request: OperationRequest
    node: ActorId
    stack: Sequence[str]


def is_awaited(run: Run, request: OperationRequest) -> bool:
    """Check whether the client of *request* still waits for its result."""
    client: Any = run.states[run.rules.indexes[request.client]]
    return bool(client.outcome == WAITING and client.request == request)


def overdue_calls(service: Service, run: Run, history: CallHistory) -> Iterator[WaitingCall]:
    """Yield the overdue calls of *history*, the oldest first."""
    unfinished = [record.request for record in history.records if record.returned is None]
    if service.keeper is None or not any(is_awaited(run, request) for request in unfinished):
        return
    prefix = run.rules.prefix.moves if run.rules.prefix else ()
    moves, steps = [*prefix, *run.moves_with_losses()], [move.result for move in prefix if move.result]
    if any(CRASHED_IN_WRITE in marks or WRITE_FAILED in marks for marks in (run.marks, *(one.marks for one in steps))):
        return  # No move tells when that has happened.
    carriers: list[Any] = [*moves, *run.flight, *(send for step in steps for send in step.sends)]
    answered = {carrier.message.id for carrier in carriers if type(carrier.message) is ClientReply}
    arrivals: dict[int, int] = {}  # the first place among the moves, by the id of the request
    for place, move in enumerate(moves):
        if move.is_step and type(move.message) is OperationRequest:
            arrivals.setdefault(move.message.id, place)
    waiting = {}
    for request in (request for request in unfinished if request.id not in answered and request.id in arrivals):
        node = moves[arrivals[request.id]].actor
        stack = service.system.read(run.states[node], partial(stack_with, request)) if service.has_start else ()
        if stack is not None:
            waiting[request] = WaitingCall(request, service.servers[node], stack)
    if not waiting or _has_fault(service, run, moves[min(arrivals[request.id] for request in waiting) :]):
        return
    # Two calls that wait for a free lock must not excuse each other, as if one of them had taken it.
    records, workload = tuple(one for one in history.records if one.request not in waiting), service.keeper.workload
    calls = service.keeper.calls(history._replace(records=records))
    if workload._has_preconditions and any(_may_wait(workload, calls, one.operation) for one in waiting):
        return
    served = [move for move in moves if type(move.message) is ClientReply and move.message.outcome == OK]
    for request, call in waiting.items():
        place = arrivals[request.id]
        is_overtaken = any(one.peer == moves[place].actor and arrivals.get(one.message.id, 0) > place for one in served)
        is_demanded = workload._probes_all or any(probe[0] == request.name for probe in workload.probes)
        if is_awaited(run, request) and is_demanded and (is_overtaken or len(service.servers) == 1):
            yield call


def _may_wait(workload: Workload, calls: Sequence[Any], operation: Operation) -> bool:
    """Check whether the model may refuse *operation*."""
    may_wait = workload._may_be_impossible(calls, [operation])
    if may_wait:
        workload._warn_if_vague(calls, [operation])
    return may_wait


def _has_fault(service: Service, run: Run, moves: Sequence[Move]) -> bool:
    """Check whether *moves* have a fault of a node, or lose a connection or one of their messages to a node."""
    if GAVE_UP in run.marks:  # The moves of live nodes keep no marks.
        return True
    rules, numbers = run.rules, {move.number for move in moves}
    delivered = {(move.cause, move.position) for move in moves if move.is_step and move.result}
    for move in moves:
        is_node_fault = move.kind in service.faults and not armed_by(move.kind) and move.kind != REPAIR_DISK.name
        is_between_nodes = move.actor in rules.nodes and move.peer in rules.nodes
        is_loss = move.verb == DROP and is_between_nodes and (move.cause < 0 or move.cause in numbers)
        if is_node_fault or is_loss or type(move.event) is Disconnected:
            return True
        if rules.prefix and move.result and move.actor in rules.nodes:  # A prefix has no moves for its losses.
            for position, send in enumerate(move.result.sends):
                is_in_flight = (rules.actors[move.actor], send.target, send.message) in rules.prefix.in_flight
                if not (send.target in service.clients or is_in_flight or (move.number, position) in delivered):
                    return True
    return False
