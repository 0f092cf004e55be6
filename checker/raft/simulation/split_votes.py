"""Finds the Rafts whose servers all have the same election timeout (Raft §5.2).

An ordinary run cannot tell: it gives all servers the same random numbers, and rounds their timeouts to ticks. So this
probe starts the user's own servers together, with exact timers and with different random numbers.
"""

from __future__ import annotations

import ast
import linecache
from contextlib import closing, suppress
from itertools import count
from typing import Final, cast

from checker.model.abilities import abilities_of
from checker.model.environment import seed_kind
from checker.model.system import Local
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.timed_event import TimedEvent
from checker.objects.system import ObjectSystem
from checker.objects.world.network.calls import DEADLINE
from checker.objects.world.randomness import START_GAPS
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.timers import MOST_TICKS
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.view import LEADER
from checker.runs.clock import NodeTimers
from checker.runs.run import Found, Run

TERMS: Final = 20  # random timeouts do not split so many votes in a row
_FINE_TERMS, _FINE_TICKS = 2, 20  # the second attempt divides each tick into so many
_RANDOM_NAMES: Final = frozenset({"random", "uniform", "randint", "randrange", "secrets"})


def _hides_timeouts(stepper: Stepper) -> bool:
    """Check whether timeouts that are equal here may be random in production.

    An adapter that patches `random` may pin them, and a number that a module has drawn at its import is the same for
    all nodes. No seed reaches the numbers that a node draws while it starts, either.
    """
    system = cast(ObjectSystem, stepper.system)
    if any(system.opening.values()) and "random" in abilities_of(system)._named_environment():
        return True
    system.make_all()
    if not system.runner.driver.gaps.isdisjoint(START_GAPS):
        return True
    files = {code.co_filename for code in system.runner.control.finder.code.initial}
    with suppress(SyntaxError):  # the file has changed since
        return any(_names_random(ast.parse("".join(linecache.getlines(file)))) for file in files)
    return True


def _names_random(node: ast.AST) -> bool:
    """Check whether the part of *node* that runs at import names a source of random numbers."""
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
        return any(map(_names_random, node.args.defaults))
    name = getattr(node, "id", None) or getattr(node, "attr", None)
    return name in _RANDOM_NAMES or any(map(_names_random, ast.iter_child_nodes(node)))


def has_equal_timeouts(stepper: Stepper) -> bool:
    """Check whether the servers keep splitting the vote, and would do so in production too."""
    return isinstance(stepper.system, ObjectSystem) and not _hides_timeouts(stepper) and _splits_votes(stepper)


def may_have_pinned_timeouts(stepper: Stepper) -> bool:
    """Check whether the timeouts cannot be judged, because only the test may have made them equal, as an SDK does."""
    return not isinstance(stepper.system, ObjectSystem) or (_hides_timeouts(stepper) and _splits_votes(stepper))


def _splits_votes(stepper: Stepper) -> bool:
    """Check whether servers that start together campaign together for `TERMS` terms, and elect nobody."""
    with suppress(Found):  # a step has raised, which a checked run will report
        splits, tick_s = _start_together(stepper, TERMS, 0)
        # If a tick moves the clock, the adapter has chosen by how much. Timeouts may differ by less.
        return splits and (not tick_s or _start_together(stepper, _FINE_TERMS, tick_s / _FINE_TICKS - tick_s)[0])
    return False


def _start_together(stepper: Stepper, terms: int, shift_s: float) -> tuple[bool, float]:
    """Return whether so many *terms* are split, and the seconds that a tick takes. *shift_s* is added to each tick."""
    assert stepper.clock is not None, "only a timed check asks"
    system, kind, tick_s = cast(ObjectSystem, stepper.system), stepper.clock.kind, 0.0
    run = Run.of(system, network="tcp")
    with closing(run.nodes):
        scheduler = RunScheduler(run, [work for work in stepper.free_kinds if work not in (TIMER, DEADLINE)])
        timers = NodeTimers(run, (TIMER, DEADLINE))
        run.choice_rate = 1  # `node.choose` may stand for a random timeout
        for node in run.rules.nodes:
            run.fire(node, "start")  # it may make the node again, without its seed
            run.fire_event(node, Local(seed_kind(1)))
        for ticks in count():
            is_quiet = scheduler.settle()
            views = [*map(stepper.reader.read_server, run.states)]
            term, *others = {view.term for view in views}
            is_stalled = not is_quiet or ticks > MOST_TICKS * (term + 2)
            if others or is_stalled or any(view.role == LEADER for view in views):
                break
            if term >= terms:
                return True, tick_s
            if kind == TIMER:
                _fire_next_timers(timers)
                continue
            event = TimedEvent(kind, shift_s=round(shift_s, 6))
            lengths_s = {run.outputs[-1] for node in run.rules.nodes if run.fire_event(node, event)}
            if len(lengths_s) != 1:
                break
            tick_s = cast(float, lengths_s.pop())
    return False, 0


def _fire_next_timers(timers: NodeTimers) -> None:
    """Fire all timers of the next millisecond that has any. No message arrives between them."""
    timers.pass_time(min(timers.remaining_ms(), default=0))
    for _ in range(timers.remaining_ms().count(0)):
        wait_ms, node = timers.earliest()
        if not wait_ms:
            timers.fire_next(node)
