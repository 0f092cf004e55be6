"""Live nodes that look up the steps which they have taken before, for the attempts of a shrinker.

A node is deterministic, so its step depends only on its own earlier events. Most attempts leave the events of most
nodes as they were, or only cut them short. Such a node never runs. The real nodes are the slow twin.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import NamedTuple

from attrs import evolve

from checker.model.live import Chooser, LiveNodes, StaleState
from checker.model.network import segment_kind
from checker.model.preemption import is_interrupted
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.runs.nodes import StepRandom
from checker.runs.rules import PastState, RunRules


class _KnownStep(NamedTuple):
    """The reaction to `event`, or None if that is impossible, and the known steps after it.

    `choice` names the outcome, or is the seed that draws it.
    """

    event: Event
    choice: str | int
    step: Step | None
    following: dict[Hashable, _KnownStep]


class CachedNodes(LiveNodes):
    """Runs *nodes* only for new steps, in one run at a time. Code that reads the state of a node raises StaleState.

    saved_steps: the steps that were looked up, and that no real node has had to take afterwards.
    """

    def __init__(self, nodes: LiveNodes, rules: RunRules) -> None:
        self._nodes, self._rules, self.saved_steps = nodes, rules, 0
        self._first: dict[ActorId, State] = {}
        self._trees: dict[ActorId, dict[Hashable, _KnownStep]] = {actor: {} for actor in rules.actors}
        self._next = dict(self._trees)
        self._owed: dict[ActorId, list[_KnownStep]] = {}  # the real node has yet to take these
        self._states: dict[ActorId, State] = {}  # of the real nodes, once this run has made them

    def begin(self, run: int) -> Mapping[ActorId, State]:
        """Return the initial states of *run*."""
        self._next, self._owed, self._states = dict(self._trees), {}, {}
        if not self._first:
            self._states = dict(self._nodes.begin(run))
            self._first = {actor: self._lasting(actor, state) for actor, state in self._states.items()}
        return self._first

    def step(self, run: int, actor: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        """Return the reaction of *actor*, or None if *event* is impossible. Raise what it raises."""
        choice = chooser.number if isinstance(chooser, StepRandom) else str(chooser)
        # Equal messages may still differ, as 1 and True do. The known step keeps its message, and so its id, alive.
        key: Hashable = event, choice
        if type(event) is Deliver and segment_kind(event.message) is None:
            key = event.source, id(event.message), choice
        if (known := self._next[actor].get(key)) is None:
            step = self._take_new(run, actor, event, choice)
            lasting = step and evolve(step, state=self._lasting(actor, step.state))
            known = self._next[actor][key] = _KnownStep(event, choice, lasting, {})
        elif known.step is not None:
            self._owed.setdefault(actor, []).append(known)
            self.saved_steps += 1
        if known.step is not None:
            self._next[actor] = known.following
        return known.step

    def _lasting(self, actor: ActorId, state: State) -> State:
        """Return the part of *state* that stays valid. The state of a client is a plain value."""
        if self._rules.indexes[actor] not in self._rules.nodes:
            return state
        return self._rules.guide.lasting_state(state, PastState(self._rules.timeouts(state), is_interrupted(state)))

    def _take_new(self, run: int, actor: ActorId, event: Event, choice: str | int) -> Step | None:
        self._states = self._states or dict(self._nodes.begin(run))
        for known in self._owed.pop(actor, ()):
            self.saved_steps -= 1
            step = self._take(run, actor, known.event, known.choice)
            if step is None or known.step is None or len(step.sends) != len(known.step.sends):
                raise StaleState(f"{actor} did not repeat a step")
        return self._take(run, actor, event, choice)

    def _take(self, run: int, actor: ActorId, event: Event, choice: str | int) -> Step | None:
        chooser: Chooser = choice if isinstance(choice, str) else StepRandom.of(choice)
        if (step := self._nodes.step(run, actor, self._states[actor], event, chooser)) is not None:
            self._states[actor] = step.state
        return step
