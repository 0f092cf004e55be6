"""The servers of an adapted Raft as the nodes of a scenario's run."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from contextlib import nullcontext
from contextvars import copy_context
from weakref import WeakKeyDictionary

from checker.model.abilities import abilities_of
from checker.model.forward import FORWARD, only_choice
from checker.model.preemption import LATER_CALLS, LOOP_PAUSES, MERGING, NAMED_CALL, PREEMPTION
from checker.model.step_runner import Outcomes, StepObservers, StepRunner
from checker.model.system import ActorId, Event, Local, State
from checker.objects.world.output import OUTPUT
from checker.pipes.system import PipeSystem
from checker.raft.adapter import RaftAdapter
from checker.raft.features import FAIL_CALL
from checker.runs.nodes import SavedNodes, key_in

_KNOWN_STEPS: WeakKeyDictionary[RaftAdapter, dict[Hashable, Outcomes]] = WeakKeyDictionary()


class AdaptedNodes(SavedNodes):
    """Shares the steps of a slow system among all scenarios, which begin alike. Such a system guards its states itself.

    may_pause: steps have the outcomes in which an event loop pauses.
    fails_any_call: `fail_call` always has an outcome for each pending RPC.
    merges: equal servers are the same state. Otherwise the steps of servers with threads are much faster.
    """

    def __init__(self, raft: RaftAdapter, states: Mapping[ActorId, State]) -> None:
        super().__init__(raft, states)
        self.may_pause = self.fails_any_call = self.merges = True
        self._shared = _KNOWN_STEPS.setdefault(raft, {}) if abilities_of(raft).states_per_step is not None else None
        self._runner, self._is_program = StepRunner(raft, StepObservers()), isinstance(raft.system, PipeSystem)

    def failed_call(self, actor: ActorId, state: State, name: str) -> Outcomes:
        """Return only the outcome in which the RPC *name* fails, or nothing. Each other one would cost a replay."""
        if self._shared is None:  # the cache of `SavedNodes` would keep it as the only outcome
            return ()
        found = self._shared.get(self._key(actor, state, Local(FAIL_CALL)), ())
        if all(one.step.choice != name for one in found):
            context = copy_context()
            context.run(NAMED_CALL.set, name)
            found = context.run(self.outcomes, actor, state, Local(FAIL_CALL), may_hold=False)
        return tuple(one for one in found if one.step.choice == name)

    def _key(self, actor: ActorId, state: State, event: Event) -> Hashable:
        key = actor, state, event, self.may_pause, self.fails_any_call, NAMED_CALL.get(), only_choice()
        return key_in(self._shared or {}, key)

    def outcomes(self, actor: ActorId, state: State, event: Event, *, may_hold: bool) -> Outcomes:
        if may_hold or self._shared is None:
            return super().outcomes(actor, state, event, may_hold=may_hold)
        key = self._key(actor, state, event)
        outcomes = self._shared.get(key)
        if outcomes is None:
            silence = nullcontext() if self._is_program else OUTPUT.discarded()  # a program prints to its own log
            pauses, calls = LOOP_PAUSES.only_if(self.may_pause), LATER_CALLS.only_if(self.fails_any_call)
            with silence, PREEMPTION.only_if(False), pauses, calls, MERGING.only_if(self.merges), FORWARD, self._times:
                outcomes = self._shared[key] = self._runner.run_in_place(actor, (state, event))
        return outcomes
