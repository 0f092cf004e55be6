"""Gives a node the events of `checker/model/environment.py`, and lists its timers for the virtual clock."""

from __future__ import annotations

import math
from collections.abc import Collection
from functools import lru_cache

from checker.model.environment import EXACT_CLOCK, RARE_DRAWS, SEED_PREFIX, Timeout, elapsed_ms
from checker.objects.ground.choices import Unfinished, option_texts
from checker.objects.ground.clock import START
from checker.objects.runtimes.base import TIMER
from checker.objects.world.network.calls import DEADLINE
from checker.objects.world.node import Node
from checker.objects.world.randomness import RARE_STEPS


def timeouts_of(node: Node, own_events: Collection[str], *, in_order: bool) -> tuple[Timeout, ...]:
    """Return the timers and RPC deadlines of *node*, the next one first. The user's *own_events* hide those kinds."""
    runtime, sockets, found = node.memory.runtime, node.memory.sockets, []
    if runtime is None:
        return ()
    if TIMER not in own_events and (deadlines := runtime.deadlines()):
        choice, now = "" if in_order else runtime.next_timer_choice(), node.now - node.lead_s
        found += [Timeout(_whole_ms(float(deadline) - now), TIMER, choice) for deadline in deadlines]
    if DEADLINE not in own_events and sockets is not None and "calls" in vars(sockets):
        calls = sockets.calls.with_deadline()
        texts = _choices_of(*(name for name, *_ in calls))
        for (_, left_s, is_of_socket), text in zip(calls, texts, strict=True):
            found.append(Timeout(_whole_ms(left_s), DEADLINE, text, is_of_socket))
    return tuple(sorted(found, key=lambda timeout: timeout.left_ms))


@lru_cache(maxsize=256)  # A heartbeat asks for the timers after each poll.
def _choices_of(*calls: str) -> list[str]:
    return option_texts(Unfinished(name, print) for name in calls)


def _whole_ms(seconds: float) -> int:
    """Round up, as `epoll` does, but not for the noise in a float as large as the clock."""
    return math.ceil(round(1000 * seconds, 2))


def set_environment(node: Node, kind: str) -> None:
    """Advance the clocks of *node*, or seed its random numbers."""
    if kind == RARE_DRAWS:
        node.memory.stream = (node.memory.stream or (0, 0))[0], -RARE_STEPS
        return
    if (milliseconds := elapsed_ms(kind)) is None:
        node.memory.stream = int(kind.removeprefix(SEED_PREFIX)), 0
        return
    vars(node.memory).pop("may_redraw", None)  # A new start would set the clock back.
    if kind == EXACT_CLOCK:
        node.memory.has_exact_clock = True
    else:
        node.now = round(node.now + milliseconds / 1000 - min(_lead_of_readings_s(node), milliseconds / 2000), 6)
        node.memory.jumped_s = round(node.memory.jumped_s + milliseconds / 1000, 6)


def _lead_of_readings_s(node: Node) -> float:
    """Return how far its readings have put the clock of *node* ahead. Left alone, that would grow into clock skew."""
    return max(0.0, node.now - START - node.memory.jumped_s) if node.resolution_s else 0.0
