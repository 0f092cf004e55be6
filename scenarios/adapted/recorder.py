"""Records the run of an adapted Raft. It describes each change of a view once; `Recorder` is the slow twin."""

from __future__ import annotations

from typing import Final
from weakref import WeakKeyDictionary

from attrs import evolve

from checker.model.system import State, System
from checker.raft.adapter.properties import server_of
from checker.traces.trace import TraceStep
from scenarios.runner.cluster.trace_recorder import TraceRecorder

_MOST_CHANGES: Final = 10_000
_DESCRIBED: WeakKeyDictionary[System, dict[object, tuple[TraceStep, object]]] = WeakKeyDictionary()
"""A step with each change, and the two views, which are kept so that their ids stay their own."""


class AdaptedRecorder(TraceRecorder):
    """Relies on `RaftAdapter.describe_state` and `log_of`, which read only a server's view and whether it is up."""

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
