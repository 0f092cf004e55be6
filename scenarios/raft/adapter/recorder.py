"""Records the run of an adapted Raft."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker.model.describing.debugging import DEBUGGING, HandlerCall
from checker.model.system import ActorId, State, Step
from checker.objects.steps.state import NodeState, record_of
from checker.raft.adapter.properties import server_of
from checker.traces.trace import Trace
from scenarios.runner.cluster.trace_recorder import TraceRecorder


class AdaptedRecorder(TraceRecorder):
    """Leaves out the output of early steps, if repeating them would cost a replay or a program has its own log."""

    _output_note = ""

    def trace(self, about: Mapping[str, str]) -> Trace:
        return super().trace({**about, "output": self._output_note} if self._output_note else about)

    def _calls(self, actor: ActorId, before: State, event: Any, result: Step | str) -> list[HandlerCall]:
        steps, state = DEBUGGING.replayed_steps, server_of(before).state
        if steps is not None and len(self.steps) not in steps:
            if not isinstance(state, NodeState):  # a program prints to its own log
                return []
            if not record_of(state).histories[0].snapshot.can_put_back:
                self._output_note = f"only steps {steps.start} to {steps.stop - 1}; `raftframe replay` shows all"
                return []
        return super()._calls(actor, before, event, result)
