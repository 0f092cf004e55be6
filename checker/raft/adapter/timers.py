"""Fires a timer until something happens, and returns all of that as one step.

A Raft that counts ticks, or has a loop that sleeps, takes many steps in which nothing happens. Together with the step
that starts the election or sends the heartbeat, they are one event, so idle timers cost no budget and make no states.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from checker.model.step_runner import MAX_OUTCOMES
from checker.model.system import ActorId, Local, State, Step, Steps, System, as_steps

MOST_TICKS: Final = 1_000

Test = Callable[[State, Step], bool]  # gets the state before a single step, and the step


def joined(first: Step, second: Step) -> Step:
    """Return one step that does what both do."""
    return Step(
        second.state,
        first.sends + second.sends,
        first.marks + second.marks,
        first.outputs + second.outputs,
        ", ".join(choice for choice in (first.choice, second.choice) if choice),
        first.disconnects or second.disconnects,
    )


def fire_until(system: System, actor: ActorId, state: State, kind: str, happens: Test) -> Steps:
    """Return the shortest sequences of the event *kind* whose last step passes *happens*, each as one step."""
    return tuple(joined(idle, last) for idle, last in sequences(system, actor, state, kind, happens))


def sequences(system: System, actor: ActorId, state: State, kind: str, happens: Test) -> Iterator[tuple[Step, Step]]:
    """Yield the same sequences as `fire_until`, each as two steps: all before the last one, and the last one."""
    waiting, seen = [Step(state)], {state}
    for _ in range(MOST_TICKS):
        pairs = [(idle, step) for idle in waiting for step in as_steps(system.step(actor, idle.state, Local(kind)))]
        found = [(idle, step) for idle, step in pairs if happens(idle.state, step)]
        if found or not pairs:
            yield from found[:MAX_OUTCOMES]
            return
        fresh = {step.state: joined(idle, step) for idle, step in reversed(pairs) if step.state not in seen}
        seen.update(fresh)
        waiting = [*reversed(fresh.values())][:MAX_OUTCOMES]
