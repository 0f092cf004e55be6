"""The compiled loops of liveness, over the arrays of a `FairGraph`."""

from __future__ import annotations

from checker.engine.codes import parse_code
from checker.engine.components import ALONE
from checker.engine.layout import DELIVER, LOCAL, Int32s, Int64s, Number, UInt8s
from checker.engine.native.compiled import compiled, inlined

FREE, WEAK, STRONG = 0, 1, 2  # the strengths of fairness
FAIR, DIVIDED, UNFIT = 0, 1, 2  # the verdicts on components


@compiled
def find_events(code: Int32s, local: Int32s, option: Int32s, event: Int32s) -> None:
    """Write the event of each action code into *event*. *local* has those of local events, by the number in the code,
    and *option* those of deliveries.
    """
    for edge in range(code.shape[0]):
        operation, _choice, number = parse_code(code[edge])
        if operation == LOCAL:
            event[edge] = local[number]
        elif operation == DELIVER:
            event[edge] = option[number]
        else:
            event[edge] = 0


@compiled
def has_own_loop(first: Int64s, target: Int32s) -> bool:
    """Check whether any edge leads back to its own state."""
    for state in range(first.shape[0] - 1):
        for edge in range(first[state], first[state + 1]):
            if target[edge] == state:
                return True
    return False


@compiled
def follow_edges(
    first: Int64s, target: Int32s, level: Int64s, inside: UInt8s, seen: UInt8s, entered: Int64s, found: Int64s
) -> Number:
    """Write the states of *inside* that follow *level* and were not *seen* into *found*, and the edge by which each is
    entered into *entered*. Return their number.
    """
    count = 0
    for state in level:
        for edge in range(first[state], first[state + 1]):
            after = target[edge]
            if after >= 0 and seen[after] == 0 and inside[after] != 0:
                seen[after], entered[after], found[count] = 1, edge, after
                count += 1
    return count


@compiled
def sort_members(label: Int32s, members: Int32s, start: Int64s) -> None:
    """List the states by component in *members*, in ascending order within each. Component c begins at start[c]."""
    count = start.shape[0] - 1
    for component in range(count + 1):
        start[component] = 0
    for state in range(label.shape[0]):
        if label[state] >= 0:
            start[label[state] + 1] += 1
    for component in range(count):
        start[component + 1] += start[component]
    for state in range(label.shape[0]):
        if label[state] >= 0:
            members[start[label[state]]] = state
            start[label[state]] += 1
    # Each entry has moved to the end of its component, which is where the next one begins.
    for component in range(count, 0, -1):
        start[component] = start[component - 1]
    start[0] = 0


@inlined
def _can_stay(target: Int32s, event: Int32s, state: Number, what: Number, begin: Number, end: Number) -> bool:
    """Check whether the event *what* has an edge in range(begin, end) that leads back to *state*."""
    while begin < end and (event[begin] != what or target[begin] != state):
        begin += 1
    return bool(begin < end)


@compiled
def mark_ends(
    first: Int64s, target: Int32s, event: Int32s, strength: UInt8s, label: Int32s, again: UInt8s, component: Int32s
) -> None:
    """Set component[s] to s for each state of *again* that is ALONE and that no event forces a run to leave."""
    for state in range(label.shape[0]):
        if label[state] == ALONE and again[state] != 0:
            edge, end = first[state], first[state + 1]
            while edge < end and (
                strength[event[edge]] == FREE or _can_stay(target, event, state, event[edge], first[state], end)
            ):
                edge += 1
            if edge == end:
                component[state] = state


@inlined
def _mark_taken(
    first: Int64s,
    target: Int32s,
    event: Int32s,
    strength: UInt8s,
    label: Int32s,
    state: Number,
    component: Number,
    taken: Int64s,
) -> None:
    """Set taken[event] to *component* for each event with fairness that leads from *state* to a state of the
    component.
    """
    for edge in range(first[state], first[state + 1]):
        what = event[edge]
        # The label comes last, since it is rarely in the cache.
        if (
            strength[what] != FREE
            and taken[what] != component
            and target[edge] >= 0
            and label[target[edge]] == component
        ):
            taken[what] = component


@inlined
def _has_any(mask: UInt8s, members: Int32s, begin: Number, end: Number) -> bool:
    while begin < end and mask[members[begin]] == 0:
        begin += 1
    return bool(begin < end)


@compiled
def check_fairness(
    first: Int64s,
    target: Int32s,
    event: Int32s,
    strength: UInt8s,
    label: Int32s,
    again: UInt8s,
    members: Int32s,
    start: Int64s,
    verdict: UInt8s,
    hampering: UInt8s,
    scratch: Int64s,
) -> None:
    """Write the verdict on each component. UNFIT has no state of *again* or misses a weak event, and so do all its
    parts. DIVIDED misses a strong event, in the states that are marked in *hampering*.

    *scratch* has four rows of memory, one place for each event.
    """
    taken, last, counted, many = scratch[0], scratch[1], scratch[2], scratch[3]
    for what in range(strength.shape[0]):
        taken[what] = last[what] = counted[what] = -1
    for component in range(verdict.shape[0]):
        begin, end = start[component], start[component + 1]
        verdict[component] = FAIR
        if not _has_any(again, members, begin, end):
            verdict[component] = UNFIT
            continue
        for place in range(begin, end):
            _mark_taken(first, target, event, strength, label, members[place], component, taken)
        for place in range(begin, end):
            state = members[place]
            for edge in range(first[state], first[state + 1]):
                what = event[edge]
                if strength[what] == FREE or taken[what] == component:
                    continue
                if strength[what] == STRONG:
                    hampering[state] = 1
                    verdict[component] = max(verdict[component], DIVIDED)
                elif last[what] != state:  # an event with several outcomes counts once
                    last[what] = state
                    if counted[what] != component:
                        counted[what], many[what] = component, 0
                    many[what] += 1
                    if many[what] == end - begin:
                        verdict[component] = UNFIT


__all__ = [
    "check_fairness",
    "find_events",
    "follow_edges",
    "has_own_loop",
    "mark_ends",
    "sort_members",
]
