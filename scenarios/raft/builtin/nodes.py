"""The servers of the built-in Raft as the nodes of a scenario's run."""

from __future__ import annotations

from typing import cast

from attrs import field, frozen

from checker.errors import USER_ERRORS
from checker.model.step_runner import NO_HANDLER_ERROR, Outcomes, StepOutcome, StepViolation, describe_raised
from checker.model.system import ActorId, Event, Local, State, Step
from checker.raft.builtin.system import APPLY, RECEIPT, STORE, RaftServer, RaftSystem
from checker.runs.nodes import SavedNodes
from raftframe import effects as fx
from raftframe import events as ev
from raftframe.protocol import StepResult as ProtocolStep


@frozen
class ProtocolEvent(Local):
    """Any `event` of the protocol. Without one, the `failed` writes are reported, or the deferred `kind` completes.

    `System.step` knows only the requests of a search, and hides the writes and timers that a scenario acts on. The step
    for this event has the protocol's whole result as its only output.
    """

    event: ev.Event | None = field(default=None, kw_only=True)
    failed: tuple[str, tuple[fx.Effect, ...]] | None = field(default=None, kw_only=True)  # with the disk's problem


class ProtocolNodes(SavedNodes):
    """Also takes a `ProtocolEvent`."""

    system: RaftSystem

    def outcomes(self, actor: ActorId, state: State, event: Event, *, may_hold: bool) -> Outcomes:
        if not isinstance(event, ProtocolEvent):
            return super().outcomes(actor, state, event, may_hold=may_hold)
        try:
            result = self._take(cast(RaftServer, state), event)
        except USER_ERRORS as error:  # an exception of the rules or the application is a violation
            return (StepOutcome(Step(state), (StepViolation(NO_HANDLER_ERROR, describe_raised(error)),)),)
        return () if result is None else (StepOutcome(Step(result[0], outputs=(result[1],))),)

    def _take(self, server: RaftServer, event: ProtocolEvent) -> tuple[RaftServer, ProtocolStep] | None:
        system = self.system
        if event.event is not None:
            return system.take(server, event.event)
        if event.failed is not None:
            return system.fail_writes(server, *event.failed)
        complete = {STORE: system.complete_store, RECEIPT: system.complete_receipt, APPLY: system.complete_apply}
        return complete[event.kind](server)


def protocol_result(outcome: StepOutcome) -> tuple[RaftServer, ProtocolStep]:
    """Return the server after a `ProtocolEvent` that has not raised, and the result of the protocol."""
    return cast(RaftServer, outcome.step.state), cast(ProtocolStep, outcome.step.outputs[0])
