"""Fires a timer until something happens, and returns all of that as one step.

A Raft that counts ticks, or has a loop that sleeps, takes many steps in which nothing happens. Together with the step
that starts the election or sends the heartbeat, they are one event, so idle timers cost no budget and make no states.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.faults.write_faults import CRASHED_IN_WRITE
from checker.model.forward import FORWARD
from checker.model.preemption import OUTCOME_LIMIT, PREEMPTION, holds_thread
from checker.model.step_runner import MAX_OUTCOMES
from checker.model.system import ActorId, Local, State, Step, System, as_steps
from checker.objects.ground.choices import LEFT_OUT_GAP
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.timed_event import MOST_IN_A_ROW, SILENT_TIMER, PreemptibleTimer, TimedEvent, TimerRow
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


class Attempt(NamedTuple):
    """So many timer events in a row. `last` is the step that has passed the test, or None if none has.

    `idle` has all other steps as one. If the attempt `is_open`, it goes on with `event`.
    """

    idle: Step
    event: Local
    length: int = 0
    last: Step | None = None
    is_open: bool = True

    @property
    def whole(self) -> Step:
        """All steps as one."""
        return self.idle if self.last is None else joined(self.idle, self.last)


def sequences(
    system: System, actor: ActorId, state: State, kind: str, happens: Test, most: Limit, most_idle: Limit = MOST_TICKS
) -> list[tuple[int, Step, Step]]:
    """Return the shortest sequences of the event *kind* whose last step passes *happens*, and discard all misses.

    Each comes as its length, all steps before the last one as one step, and the last step.
    """
    attempts = fire_timers(system, actor, Step(state), Local(kind), happens, most, most_idle)
    return [(one.length, one.idle, one.last) for one in attempts if one.last is not None]


def fire_timers(
    system: System,
    actor: ActorId,
    done: Step,
    event: Local,
    happens: Test,
    most: Limit,
    most_idle: Limit | None = None,
    *,
    in_rows: bool = False,
) -> list[Attempt]:
    """Continue *done* with at most *most* timer events, until a step passes *happens*. Return each outcome.

    The first *event* decides how the attempts end:

    * After a plain event, the shortest attempts that pass are returned. If none passes, the misses are.
      A replay gets the attempt that it names, even if that is longer.
    * After a `TimedEvent`, each attempt goes on until the time of that event has passed.
    * After a `PreemptibleTimer`, each attempt goes on until it passes, or holds a thread. No other event holds one,
      because that thread would wait for `loop_turn`, and for no timer.

    A caller that keeps no miss gives *most_idle*. An attempt then also ends in a state that it has had before, and
    after so many events in a row without a visible change.
    With *in_rows*, *happens* need not see the timers that send nothing and leave the view as it is.
    """
    attempts, seen, last_change = [Attempt(done, event)], {done.state}, 0
    visible = abilities_of(system).visible or _visible  # live nodes have states of another kind
    wants_shortest = type(event) is Local
    with PREEMPTION.only_if(type(event) is PreemptibleTimer, keeps_draws=True):
        while any(one.is_open for one in attempts):
            earlier, attempts = attempts, []
            for one in earlier:
                steps = as_steps(system.step(actor, one.idle.state, one.event)) if one.is_open else ()
                if most_idle and any(visible(step.state) != visible(one.idle.state) for step in steps):
                    last_change = one.length + 1
                later = sorted([_extended(one, step, happens) for step in steps], key=lambda new: new.is_open)
                attempts += later if later or wants_shortest else [one._replace(is_open=False)]
            attempts = _named_if_longer(attempts) if wants_shortest else attempts
            if wants_shortest and not (attempts and all(one.is_open for one in attempts)):
                return _limited([one for one in attempts if not one.is_open], system) or earlier
            length = max(one.length for one in attempts)
            if wants_shortest:
                attempts = _without_repeats(attempts, seen if most_idle else set())
            attempts = _limited(attempts, system)
            if (left := _value(most) - length) <= 0 or (most_idle and length - last_change >= _value(most_idle)):
                break
            if in_rows:
                following = event if attempts[1:] else TimerRow(event.kind, most=min(left, MOST_IN_A_ROW))
                attempts = [one._replace(event=following) for one in attempts]
    return attempts


def _named_if_longer(attempts: list[Attempt]) -> list[Attempt]:
    """Return only the open attempt that a replay names, if others have passed. Else return all *attempts*.

    A live node takes one outcome, and never learns that another one would have passed sooner.
    """
    named = OUTCOME_LIMIT.named.get()
    if not named or all(one.is_open for one in attempts):
        return attempts

    def fit(one: Attempt) -> tuple[bool, int, bool]:
        """The name may begin with the choices of earlier steps of the same event."""
        return bool(one.whole.choice) and named.startswith(one.whole.choice), len(one.whole.choice), not one.is_open

    fitting = [one for one in attempts if not one.whole.choice or f", {one.whole.choice}, " in f", {named}, "]
    best = max(fitting, key=fit, default=None)
    if best is None or not best.is_open:
        return attempts
    OUTCOME_LIMIT.cuts += 1
    return [best]


def _limited(attempts: list[Attempt], system: System) -> list[Attempt]:
    """Return as many *attempts* as a step may have outcomes. The report of Python nodes warns of the others."""
    if attempts[MAX_OUTCOMES:] and isinstance(system, ObjectSystem):
        system.runner.driver.gaps.add(LEFT_OUT_GAP)
    return attempts[:MAX_OUTCOMES]


def _without_repeats(attempts: list[Attempt], seen: set[State]) -> list[Attempt]:
    """Return the first attempt for each state that is not yet *seen*, and add those states."""
    fresh = []
    for one in attempts:
        if one.idle.state not in seen:
            seen.add(one.idle.state)
            fresh.append(one)
    return fresh


def _value(limit: Limit) -> int:
    return limit() if callable(limit) else limit


def _extended(attempt: Attempt, step: Step, happens: Test) -> Attempt:
    """Return *attempt* with *step*. A timed event ends its step with a report, which is no output of the server."""
    idle, event, length = attempt[:3]
    if silent := step.marks.count(SILENT_TIMER):
        step = evolve(step, marks=step.marks[:-silent])
    report: Any = None
    if type(event) in (TimedEvent, PreemptibleTimer):
        step, report = evolve(step, outputs=step.outputs[:-1]), step.outputs[-1]
    if type(event) is TimedEvent:
        is_over, left_s = report is None, max(0.0, round(event.shift_s - (report or 0), 6))
        # After a send, later timers wait. Otherwise an RPC could time out in the step that makes it.
        event = evolve(event, shift_s=left_s, due_within_s=0.0 if idle.sends or step.sends else left_s)
    elif type(event) is PreemptibleTimer:
        # Only the first timer to reach a preemption point can hold its thread there. Otherwise a loop that polls a
        # hundred times would nearly always be held in an idle poll, and never in its campaign.
        is_over = holds_thread(step.choice) or happens(idle.state, step) or CRASHED_IN_WRITE in step.marks
        event = evolve(event, passed=event.passed.union(report))
    else:
        is_over = happens(idle.state, step) or CRASHED_IN_WRITE in step.marks
    length += 1 + silent
    return Attempt(idle, event, length, step, False) if is_over else Attempt(joined(idle, step), event, length)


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
        if not sequences(system, actor, state, TIMER, note, MOST_TICKS) or not fired:
            return None
    is_wait = fired[-1].partition(" in ")[0] in ("sleep", "timeout", "poll")
    return None if is_wait or fired.count(fired[-1]) > 1 else fired[-1]
