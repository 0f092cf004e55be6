"""Names the faults and demands of a counterexample, and says how to leave each one out.

Every test has all faults, although not every system claims to survive them. A shrunk run keeps only the faults that
its failure needs, so its steps tell which ones to name. If shrinking has ended early, only the faults that it has
tested get a way out: a user who left out another one would weaken the test, and keep the failure.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from checker.model.abilities import abilities_of
from checker.model.environment import elapsed_ms
from checker.model.faults.table import DEMANDS, FAULTS, HARSHER_FAULTS, PLAIN_FAULTS
from checker.model.faults.without import budgets_of, fault_of_budget, left_out, line_without
from checker.model.faults.write_faults import (
    FAIL_READ,
    FAULT_MARKS,
    POWER_FAILURE,
    SEARCHED_FAULTS,
    armed_by,
    arming_kind,
)
from checker.model.network import (
    DROPS,
    FAULT_EVENTS,
)
from checker.model.preemption import HELD_DATA, JOB_THREADS, PREEMPTIONS, holds_thread
from checker.model.system import kinds_by_name
from checker.search.counterexample import Counterexample
from checker.traces.trace import TraceStep

_NETWORK_BUDGETS: Final = {event: budget for budget, event in FAULT_EVENTS.items()}


def needed_faults(found: Counterexample, *, is_sampled: bool) -> Iterator[str]:
    """Yield a line for each fault of *found*. In an exhaustive search, the user has asked for the events."""
    trace, system = found.trace, found.space.system
    budgets = {name: kind.budget for name, kind in kinds_by_name(system).items()}
    taken = trace.steps[: trace.faults_end]  # The recovery check restarts nodes too, and lets time pass.
    steps, is_tested = tuple(step for step in taken if found.needs(_event_name(step))), found.needed_events is None
    if found.too_short_ms:
        seconds = f"{found.too_short_ms / 1000:g}"
        ways = f"max_delay_s={seconds} or --max-delay {seconds}"
        yield f"needs a message or a pause of more than {seconds} s; if none takes so long: {ways}"
    rows = FAULTS if trace.logs else {**FAULTS, **PLAIN_FAULTS}
    spendable = {*budgets.values()} - budgets_of(left_out(system))
    names = _faults_in(found, steps, budgets, is_sampled=is_sampled, has_settings=is_tested)
    faults = dict.fromkeys(name for name in names if name in rows)
    for name in faults:
        harsher = [fault for fault in HARSHER_FAULTS.get(name, ()) if budgets_of([fault]) <= spendable]
        yield f"needs {rows[name].text}; if you need not survive that: {line_without(system, name, *harsher)}"
    names = _faults_in(found, taken, budgets, is_sampled=is_sampled, has_settings=True)
    if untested := dict.fromkeys(name for name in names if name in rows and name not in faults):
        yield f"may also need these faults, which shrinking has not tested: {', '.join(untested)}"
    for name in dict.fromkeys(_demands_of(found, steps, budgets, has_faults=bool(faults) or not is_tested)):
        yield f"demands that {DEMANDS[name].text}; if you do not promise that: {line_without(system, name)}"


def _faults_in(
    found: Counterexample,
    steps: Sequence[TraceStep],
    budgets: dict[str, str | None],
    *,
    is_sampled: bool,
    has_settings: bool,
) -> list[str]:
    """Return the faults and budgets of *steps*. If it *has_settings*, the list includes those of the system."""
    trace, system = found.trace, found.space.system
    outcomes = {name for step in trace.steps[: trace.faults_end] for name in _outcomes_of(step)}
    has_loss = not outcomes.isdisjoint(("power_failures", "silent_peers"))
    names = [name for step in steps for name in _outcomes_of(step)]
    if not trace.logs or "power_failures" in left_out(system):  # Elsewhere, a power failure has its own event.
        names = [name for name in names if name != "power_failures"]
    if has_settings:
        names += _faults_of_system(found, steps)
    if is_sampled:
        names = [*(name for step in steps for name in _events_of(step, budgets)), *names]
        if abilities_of(system).counts_writes and not has_loss:  # Only the choices of Python nodes show each loss.
            plain = "crash_points" if "crash_points" in names else "restarts"
            names = [plain if name == "power_failures" else name for name in names]
    else:
        names = [name for name in names if not found.space.bounds.of(name)]
    if abilities_of(system)._fault_model:  # Time and losses belong to its own network, and `without` cannot stop them.
        names = [name for name in names if name not in ("clock", DROPS)]
        names += [PREEMPTIONS for step in steps if holds_thread(step.name)]  # It has no event `preempt`.
    if abilities_of(system)._max_delay_ms:  # Each timer has its `elapse` then, also without that fault.
        names = [name for name in names if name != "clock"]
    return names


def _faults_of_system(found: Counterexample, steps: Sequence[TraceStep]) -> Iterator[str]:
    """Yield the faults that a setting of the run has turned on, and those that only some kinds of systems have."""
    system = found.space.system
    settings, given = abilities_of(system).settings, abilities_of(found.original or system).settings
    if [*settings.get(JOB_THREADS, ())] == [True]:
        yield PREEMPTIONS
    if [*settings.get("slow_apply", ())] == [True] and False in given.get("slow_apply", ()):
        yield "slow_apply"
    if found.trace.logs and "late_requests" not in left_out(system) and any(HELD_DATA in step.name for step in steps):
        yield "late_requests"


def _demands_of(
    found: Counterexample, steps: Sequence[TraceStep], budgets: dict[str, str | None], *, has_faults: bool
) -> Iterator[str]:
    """Yield the demands that have added *steps* to the run, or that it violates.

    If the run *has_faults*, those are the likely cause, and the kind of a client's call is an accident.
    """
    if found.unmet_demand:
        yield found.unmet_demand
    if not has_faults and (demands_in := abilities_of(found.space.system)._demands_in):
        yield from demands_in(steps)
    if found.trace.logs:
        spent = {budgets.get(step.name.partition(" (")[0]) for step in steps}
        yield from (name for name, row in DEMANDS.items() if row.budget in spent or found.property in row.properties)


def _event_name(step: TraceStep) -> str:
    kind = step.name.partition(" (")[0]
    return word if (word := kind.partition(" ")[0]) in _NETWORK_BUDGETS else kind


def _events_of(step: TraceStep, budgets: dict[str, str | None]) -> Iterator[str]:
    """Yield the faults or the budgets of the event of *step*."""
    kind = step.name.partition(" (")[0]
    if (armed := armed_by(kind)) and armed[0] != FAIL_READ:  # A late write has no declared event.
        yield str(fault_of_budget(arming_kind(*armed).budget))
        if armed[0] == POWER_FAILURE:
            yield "power_failures"
        if armed[1] > len(SEARCHED_FAULTS[armed[0]]):
            yield "late_writes"
    elif elapsed_ms(kind):
        yield "clock"
    elif budget := budgets.get(kind) or _NETWORK_BUDGETS.get(kind.partition(" ")[0]):
        yield fault_of_budget(budget) or budget


def _outcomes_of(step: TraceStep) -> Iterator[str]:
    """Yield the faults that only the choice or the marks of *step* show."""
    kind, _, choice = step.name.partition(" (")
    for name, row in FAULTS.items():  # A step that raises has its choices among its marks.
        yield from (name for sign in row.signs if sign in choice or any(one.startswith(sign) for one in step.marks))
    if kind in ("restart", POWER_FAILURE) and not FAULT_MARKS.isdisjoint(step.marks):
        yield "faults_in_restarts"
