"""Compares the steps of a run with those of a reference system, whose rules are known to be right.

A run of Raft with a planted bug differs from standard Raft in few steps, and the first of them is often the bug. The
reference handles the same event in the same state, so one difference does not lead to others in later steps. This is
done when a trace is made, never during a search.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.describing.description import differences
from checker.model.describing.message_text import describe_message
from checker.model.describing.step_differences import MAX_DIFFERENCES, describe_fields
from checker.model.step_runner import (
    NO_HANDLER_ERROR,
    HandlerError,
    StepObservers,
    StepViolation,
    run_step,
)
from checker.model.support.grouping import grouped
from checker.model.system import ActorId, Event, Reference, State, Step, System
from checker.traces.recording import changed_fields, describe_state
from checker.traces.trace import MARKS, NOTHING, Departure, ResultDifference, StepKind, Trace, TraceStep


def has_departures(system: System) -> bool:
    """Check whether the steps of *system* are compared with anything."""
    return abilities_of(system).departure is not None or abilities_of(system).reference() is not None


def last_crashes(steps: Sequence[TraceStep]) -> dict[str | None, int]:
    """Return the index of each actor's last crash or restart."""
    return {one.actor: at for at, one in enumerate(steps) if one.kind in (StepKind.CRASH, StepKind.RESTART)}


def without_harmless_departures(system: System, steps: Sequence[TraceStep]) -> tuple[TraceStep, ...]:
    """Return *steps* without the departures that would matter only if their actor crashed later."""
    rules = abilities_of(system).rules_about_crashes
    last_crash = last_crashes(steps)

    return tuple(
        _without(step, rules) if rules and at >= last_crash.get(step.actor, 0) else step
        for at, step in enumerate(steps)
    )


def without_rules(trace: Trace, rules: Collection[str]) -> Trace:
    """Return *trace* without the departures from the ignored *rules*, which would be blamed for every failure."""
    return evolve(trace, steps=tuple(_without(step, rules) for step in trace.steps)) if rules else trace


def _without(step: TraceStep, rules: Collection[str]) -> TraceStep:
    if step.departure is None:
        return step
    kept = tuple(difference for difference in step.departure.differences if difference.name not in rules)
    return evolve(step, departure=evolve(step.departure, differences=kept) if kept else None)


def result_of(step: Step, violations: Iterable[StepViolation]) -> Step | str:
    """Return the error that the step raised, if *violations* have one, and else *step*."""
    errors = [found.reason for found in violations if found.property == NO_HANDLER_ERROR]
    return next((one.error if isinstance(one, HandlerError) else one for one in errors), step)


def departure_of(system: System, actor: ActorId, before: State, event: Event, result: Step | str) -> Departure | None:
    """Return how the reaction of *actor* to *event* departs, or None.

    *result* is a step, or the error that it raised.
    """
    if departure := abilities_of(system).departure:
        return None if isinstance(result, str) else departure(actor, before, event, result)
    reference = abilities_of(system).reference()
    if reference is None:
        return None
    outcomes = run_step(reference.system, actor, before, event, StepObservers())
    if any(outcome.violations for outcome in outcomes):
        return None  # its rules do not know what the others have made of the state
    if isinstance(result, str):
        return raised(reference, result)
    steps = [outcome.step for outcome in outcomes] or [Step(before)]
    there = next((step for step in steps if step.choice == result.choice), steps[0])
    return compare_steps(system, reference, actor, result, there)


def raised(reference: Reference, error: str) -> Departure:
    """Return the departure of a step that raised *error*, where the *reference* raises nothing."""
    return Departure(reference.name, (ResultDifference("raises", error, NOTHING),))


def compare_steps(system: System, reference: Reference, actor: ActorId, here: Step, there: Step) -> Departure | None:
    """Return what differs between the step *here* and that of the *reference*, or None.

    Marks alone are no difference: they only name what happened.
    """
    if here.state == there.state and here.sends == there.sends and here.outputs == there.outputs:
        return None  # as in most steps, without a word about them
    found = (
        *_compare_states(system, reference.system, actor, here.state, there.state),
        *_compare_lists("sends", _sends_of(system, here), _sends_of(reference.system, there)),
        *_compare_lists("output", map(str, here.outputs), map(str, there.outputs)),
    )
    if not found:
        return None
    return Departure(reference.name, (*found, *_compare_lists(MARKS, here.marks, there.marks)))


def _compare_states(
    system: System, reference: System, actor: ActorId, here: State, there: State
) -> list[ResultDifference]:
    """Return the fields that differ. If the system shows none, return its details or the first parts that do."""
    if here == there:
        return []
    found = _compare_fields(describe_state(system, actor, here), describe_state(reference, actor, there))
    details, expected = abilities_of(system).describe_details, abilities_of(reference).describe_details
    if not found and details and expected:
        found = _compare_fields(details(actor, here), expected(actor, there))
    if found:
        return found
    parts = differences(describe_fields(system, here), describe_fields(reference, there))
    return [ResultDifference(*part) for part in parts][:MAX_DIFFERENCES]


def _compare_fields(ours: Mapping[str, str], theirs: Mapping[str, str]) -> list[ResultDifference]:
    return [
        ResultDifference(name, ours.get(name, NOTHING), theirs.get(name, NOTHING))
        for name in changed_fields(ours, theirs)
    ]


def _sends_of(system: System, step: Step) -> list[str]:
    """Return what *step* sends, with the targets of equal messages together."""
    targets = grouped((describe_message(system, send.message), str(send.target)) for send in step.sends)
    return [f"{text} to {' '.join(sorted(names))}" for text, names in targets.items()]


def _compare_lists(name: str, here: Iterable[str], there: Iterable[str]) -> list[ResultDifference]:
    """Return what only one of two lists has. Their order means nothing."""
    ours, theirs = Counter(here), Counter(there)
    if ours == theirs:
        return []
    texts = (", ".join((one - other).elements()) or NOTHING for one, other in ((ours, theirs), (theirs, ours)))
    return [ResultDifference(name, *texts)]
