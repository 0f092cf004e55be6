"""Finds state that outlives a node, such as a vote in a global variable, by asking a new process of the program.

All lives of all nodes share one process. A global that keeps changing makes a repeated step differ. But one that is set
once gives the same answers from then on, so only a process in which it is still unset can disagree. A global that
changes no answer, such as a metric or a cache, is harmless, and no comparison of memory could tell it from a vote.

The new process is clean only until one of its own steps sets the global. A step that depends on the global is first
seen after the step that sets it, so the steps go there in reverse order, and at first without the events before them.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from checker.model.system import Step
from checker.pipes.protocol import encode_quickly

FIRST_STEPS: Final = 4_000  # since the last test are all sampled
STEPS_APART: Final = 61  # from then on; it shares no factor with the number of lanes
MOST_SAMPLES: Final = 100
MOST_EVENTS: Final = 32  # of one sample
TESTED_SCENARIOS: Final = (1, 2, 3, 4, 16, 64, 256, 1024)  # of a suite; a new JVM takes seconds
_FIELD: Final = re.compile(r'"\w+":(?:true|false|null|"[A-Za-z_ ]{1,20}")?')


class _StepShape(NamedTuple):
    """The fields of a step's event and of its messages and outputs. It has their flags and words, but no numbers."""

    event: frozenset[str]
    effects: frozenset[str]
    changes_silently: bool


def _fields(text: str) -> frozenset[str]:
    return frozenset(_FIELD.findall(text))


class StepSamples:
    """The first step of each kind since the last test."""

    def __init__(self) -> None:
        self._events: dict[_StepShape, list[str]] = {}  # each list begins with the start of the node
        self._steps = self._scenarios = 0

    def is_due(self) -> bool:
        """Count a step, and check whether it should be added."""
        self._steps += 1
        return len(self._events) < MOST_SAMPLES and (self._steps <= FIRST_STEPS or self._steps % STEPS_APART == 0)

    def add(self, history: Iterable[str], event: str, step: Step, *, has_changed: bool) -> None:
        """Add the *step* on *event*, with which *history* ends, unless its kind is known."""
        effects = [{"effect": one} for one in (*(send.message for send in step.sends), *step.outputs)]
        kind = _StepShape(_fields(event), _fields(encode_quickly(effects)), has_changed and not effects)
        if kind not in self._events:
            start, *later = history
            if later:  # each sample has a start anyway, and their settings would make many kinds
                self._events[kind] = [start, *later[-MOST_EVENTS:]]

    def take(self, crashes: Collection[str], *, is_scenario: bool) -> list[tuple[str, ...]]:
        """Return the events for each node of a test, or none if no test is due. *crashes* are names of events.

        A node gets no event from before a crash, since that would set the global which the crash should have erased.
        """
        self._scenarios += is_scenario
        if is_scenario and self._scenarios not in TESTED_SCENARIOS:
            return []
        alone, in_life = [], []
        # A step without effects may only have postponed its work, and set the global when it is taken alone.
        for kind in sorted(self._events, key=lambda kind: bool(kind.effects))[::-1]:
            start, *later = self._events[kind]
            ends = [place for place, event in enumerate(later, 1) if json.loads(event)["name"] in crashes]
            alone.append((start, later[-1]))
            in_life.append((start, *later[max(ends, default=0) :]))
        self._events, self._steps = {}, 0
        return list(dict.fromkeys(alone + in_life))
