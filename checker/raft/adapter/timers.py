"""Fires a timer until something happens, and returns all of that as one step.

A Raft that counts ticks, or has a loop that sleeps, takes many steps in which nothing happens. Together with the step
that starts the election or sends the heartbeat, they are one event, so idle timers cost no budget and make no states.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from itertools import count
from typing import Final

from checker.model.abilities import abilities_of
from checker.model.forward import FORWARD
from checker.model.preemption import PREEMPTION
from checker.model.step_runner import MAX_OUTCOMES
from checker.model.system import ActorId, Local, State, Step, System, as_steps
from checker.model.write_faults import CRASHED_IN_WRITE
from checker.objects.runtimes.base import TIMER
from checker.objects.system import ObjectSystem
from checker.pipes.system import PipeState

MOST_TICKS: Final = 1_000  # until an election
MOST_IDLE_TIMEOUTS: Final = 200  # in a row that change nothing visible, of an event that is named as a whole timeout
LEAST_TICKS: Final = 50  # until anything else; a leader may have a timer for each follower
TIMEOUTS_OF_SILENCE: Final = 4  # a leader that has not sent for so long is taken to have nothing to send
_ROUNDING_MS: Final = 1

Test = Callable[[State, Step], bool]  # gets the state before a single step, and the step
Limit = int | Callable[[], int]  # a function is called only if one event is not enough, since it may run a server


def joined(first: Step, second: Step) -> Step:
    """Return one step that does what both do."""
    if not (first.sends or first.marks or first.outputs or first.choice or first.disconnects):
        return second
    return Step(
        second.state,
        first.sends + second.sends,
        first.marks + second.marks,
        first.outputs + second.outputs,
        ", ".join(choice for choice in (first.choice, second.choice) if choice),
        first.disconnects or second.disconnects,
    )


def timers_ms(system: System, state: State) -> list[int]:
    """Return the time that each timer of *state* has left, the next one first. Only objects tell that."""
    pending = abilities_of(system)._pending_timers or (lambda _: ())
    return [timer.left_ms for timer in pending(state) if timer.kind == TIMER]


def added_timers(old: list[int], new: list[int]) -> list[int]:
    """Return those of the `timers_ms` *new* that a step has set, in which the first of *old* has fired."""
    added = [*new]
    for left_ms in old[1:]:
        for same in [one for one in added if abs(one + max(0, old[0]) - left_ms) <= _ROUNDING_MS][:1]:
            added.remove(same)
    return added


class RpcTimeouts:
    """Follows the timers of a server from *state*, to find those that a step has set while it sent a message.

    Such a timer may be the timeout of an RPC. No response arrives within a joined step, so the RPC would always fail.
    """

    def __init__(self, system: System, state: State) -> None:
        self._system = system
        self._known = {state: (timers_ms(system, state), math.inf)}  # all timers, and the first of that kind

    def follow(self, before: State, step: Step) -> None:
        """Record *step*, which has just fired the next timer of *before*."""
        (old, first_ms), new = self._known[before], timers_ms(self._system, step.state)
        added = added_timers(old, new) if step.sends else []
        self._known[step.state] = new, min([first_ms - max([0, *old[:1]]), *added])

    def is_next(self, state: State) -> bool:
        """Check whether the next timer of *state* may be such a timeout."""
        timers, first_ms = self._known[state]
        return bool(timers) and timers[0] >= first_ms - _ROUNDING_MS


def _visible(state: State) -> object:
    """Return what *state* shows. The states of a `partial` program differ even if they show the same."""
    # `isinstance` would ask a Python node for its class, which costs a replay.
    return (state.text, state.details) if type(state) is PipeState else state


def sequences(
    system: System, actor: ActorId, state: State, kind: str, happens: Test, most: Limit, most_idle: Limit = MOST_TICKS
) -> Iterator[tuple[int, Step, Step]]:
    """Return the shortest sequences of at *most* so many events *kind* whose last step passes *happens*.

    Each comes as its length, all steps before the last one as one step, and the last step. Give up after *most_idle*
    events in a row that change nothing visible.
    """
    with PREEMPTION.only_if(False):  # a held thread would wait for `loop_turn`, and for no timer
        return iter(_sequences(system, actor, state, kind, happens, most, most_idle))


def _sequences(
    system: System, actor: ActorId, state: State, kind: str, happens: Test, most: Limit, most_idle: Limit
) -> list[tuple[int, Step, Step]]:
    waiting, seen, last_change, event = [Step(state)], {state}, 0, Local(kind)
    visible = abilities_of(system).visible or _visible  # live nodes have states of another kind
    for length in count(1):
        found, missed = [], []
        for idle in waiting:
            for step in as_steps(system.step(actor, idle.state, event)):
                if happens(idle.state, step) or CRASHED_IN_WRITE in step.marks:
                    found.append((length, idle, step))
                else:
                    missed.append((idle, step))
        if found or not missed:
            return found[:MAX_OUTCOMES]
        most, most_idle = most() if callable(most) else most, most_idle() if callable(most_idle) else most_idle
        fresh = {}
        for idle, step in reversed(missed):
            if visible(step.state) != visible(idle.state):
                last_change = length
            if step.state not in seen:
                fresh[step.state] = joined(idle, step)
        if length >= most or length - last_change >= most_idle:
            break
        seen.update(fresh)
        waiting = [*reversed(fresh.values())][:MAX_OUTCOMES]
    return []


def callback_behind(system: ObjectSystem, actor: ActorId, state: State, happens: Test) -> str | None:
    """Fire timers until a step passes *happens*, and return the callback of the last one.

    Return None if that timer has fired before without this effect, or if it ends a wait in the middle of a function.
    """
    fired: list[str] = []
    pending = {state: system.pending_timers(state)}

    def note(before: State, step: Step) -> bool:
        fired.extend(pending[before][:1])
        pending[step.state] = system.pending_timers(step.state)  # a live node has them only now
        return happens(before, step)

    with FORWARD:
        if not any(sequences(system, actor, state, TIMER, note, MOST_TICKS)) or not fired:
            return None
    is_wait = fired[-1].partition(" in ")[0] in ("sleep", "timeout", "poll")
    return None if is_wait or fired.count(fired[-1]) > 1 else fired[-1]
