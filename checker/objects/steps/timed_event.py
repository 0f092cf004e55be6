"""Events that let time pass at a node, and tell how much. Only `RaftAdapter` makes them."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, Final

from attrs import frozen

from checker.model.forward import LAZY_LOOKUPS
from checker.model.system import Local
from checker.objects.world.node import Node

SILENT_TIMER: Final = "silent timer"  # a mark
MOST_IN_A_ROW: Final = 64  # each timer counts towards the `MAX_CHOICES` of a saved step


@frozen
class TimedEvent(Local):
    """The clocks move by `shift_s`, which may be negative. Then the event `kind` happens, unless `kind` is empty.

    The last output of the step is the number of seconds that this event has taken.

    With `due_within_s`, the clocks move only in place of the event, if the node's next timer is not due within that
    time. The output is then None. An impossible event would cost a node whose code waits a replay.
    """

    shift_s: float = 0.0
    due_within_s: float | None = None

    def happen(self, node: Node, handle: Callable[[], bool]) -> bool:
        """Let *node* *handle* the event at the shifted time. Return False if that is impossible."""
        is_idle = self.due_within_s is not None and _until_next_timer_s(node) > self.due_within_s
        if is_idle or self.due_within_s is None:
            node.now += self.shift_s
            node.memory.jumped_s = round(node.memory.jumped_s + self.shift_s, 6)
        begin = node.now
        if self.kind and not is_idle and not handle():
            return False
        node.replies.append(None if is_idle else round(node.now - begin, 6))
        return True


@frozen
class PreemptibleTimer(TimedEvent):
    """Fires the next timer. Its thread can be held only at the preemption points that are not `passed`.

    In place of the seconds, the last output has the new points that the step has reached.
    """

    passed: frozenset[str] = frozenset()

    def happen(self, node: Node, handle: Callable[[], bool]) -> bool:
        """Let *node* *handle* the timer. Return False if it has none."""
        choices = node.choices
        choices.passed_points, choices.new_points = self.passed, []
        try:
            has_fired = handle()
        finally:
            choices.passed_points = None
        node.replies += [tuple(choices.new_points)] * has_fired
        return has_fired


@frozen
class TimerRow(TimedEvent):
    """Fires timers until one has an effect, but at most `most`. Single events `timer` are its slow twin.

    The step has the mark `SILENT_TIMER` for each timer before the last one.
    """

    most: int = 1

    def fire(self, node: Node, fire_next: Callable[[], bool], shown: Callable[[Any], object]) -> bool:
        """Call *fire_next* for each timer. An effect is a send, a mark, a reply, or a change of shown(object).

        A saved state also stops at a timer with options, or its outcomes would multiply. A live node must not, since
        the options that it records depend on its chooser, and its replay has another one.
        """
        choices, before, fired = node.choices, _read(node, shown), 0
        while fired < self.most:
            kept = {**vars(choices)}
            node.begin_step()
            vars(choices).update(kept)
            if not fire_next():
                break
            fired += 1
            if choices.chooser is not None:
                choices.taken, choices.listing = (), None
            has_options = sum(max(0, options) for _, options in choices.taken) > fired
            if node.sends or node.marks or node.replies or has_options or _read(node, shown) != before:
                break
        node.marks += [SILENT_TIMER] * (fired - 1)
        return fired > 0


def _read(node: Node, shown: Callable[[Any], object]) -> object:
    try:
        with LAZY_LOOKUPS:
            return node.ask(shown)
    except Exception:  # the adapter reads the node after the step, and reports that
        return object()


def _until_next_timer_s(node: Node) -> float:
    deadlines = [] if node.memory.runtime is None else node.memory.runtime.deadlines()
    return round(float(deadlines[0]) + node.lead_s - node.now, 6) if deadlines else math.inf
