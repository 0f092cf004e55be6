"""Estimates work without a clock, so that budgets and shares give the same result on every machine.

The unit is a *plain move*: one event of a `System` or of plain Python objects, with its checks. The estimates know the
runtime, and nothing of the user's code.
"""

from __future__ import annotations

from typing import Final

from checker.model.abilities import abilities_of, inner_system
from checker.model.system import System

STARTING_COST: Final = 2  # moves, to start one node
WAITING_COST: Final = 2  # of a move on an event loop, or behind a pipe
THREADS_COST: Final = 4
ADAPTER_COST: Final = 2  # on top, to read views and to fire several timers for one event
STEPPED_FACTOR, STEPPED_FACTOR_ON_THREADS = 6, 30  # threads cannot be copied, so each outcome replays its node


def audit_factor(system: System) -> int:
    """Return how many moves on the live nodes of *system* take as long as one through `System.step`."""
    return STEPPED_FACTOR_ON_THREADS if abilities_of(system).has_threads else STEPPED_FACTOR


def move_cost(system: System) -> int:
    """Return the cost of one move on the live nodes of *system*, if no other run shares its round trips."""
    if (inner := inner_system(system)) is not system:
        return move_cost(inner) + (0 if abilities_of(system).stepper is None else ADAPTER_COST)
    if abilities_of(system).has_threads:
        return THREADS_COST
    if (runner := abilities_of(system).runner) is not None:
        return WAITING_COST if runner.has_waiting_code else 1
    return WAITING_COST if abilities_of(system).live else 1
