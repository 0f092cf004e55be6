"""Records the run of an adapted Raft. It describes each change of a view once; `Recorder` is the slow twin."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final
from weakref import WeakKeyDictionary

from attrs import evolve

from checker.model.describing.debugging import DEBUGGING, HandlerCall
from checker.model.system import ActorId, State, Step, System
from checker.objects.steps.state import NodeState, record_of
from checker.raft.adapter.properties import server_of
from checker.traces.trace import Trace, TraceStep
from scenarios.runner.cluster.trace_recorder import TraceRecorder

_MOST_CHANGES: Final = 10_000
_DESCRIBED: WeakKeyDictionary[System, dict[object, tuple[TraceStep, object]]] = WeakKeyDictionary()
"""A step with each change, and the two views, which are kept so that their ids stay their own."""


class AdaptedRecorder(TraceRecorder):
    """Relies on `RaftAdapter.describe_state` and `log_of`, which read only a server's view and whether it is up."""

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

    def _with_change(self, step: TraceStep, name: str, was: State, now: State) -> TraceStep:
        before, after, described = server_of(was), server_of(now), _DESCRIBED.setdefault(self.system, {})
        key = name, id(before.view), before.is_up, id(after.view), after.is_up
        if key in described:
            known = described[key][0]
            return evolve(step, after=known.after, changes=known.changes, logs=known.logs)
        if len(described) == _MOST_CHANGES:
            described.clear()
        step = super()._with_change(step, name, was, now)
        described[key] = step, (before.view, after.view)
        return step
