"""A plain search for an order that explains every answer of a history. It is the oracle for `judge`.

Each operation must appear to take effect at one instant between its call and its return. `explain` searches for an
order that respects time and in which a sequential specification gives each client the answer that it got (Wing and Gong
1993). It remembers each pair of specification state and set of completed operations that led nowhere (Lowe 2017);
without that, long histories take exponential time.

If an operation never returned, or its client lost the connection, its outcome is unknown: it may take effect at any
time after its call, or never.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Any, TypeAlias

from checker.linearizability.calls import ClientCall
from raftframe.values import key_of

Apply: TypeAlias = Callable[[Any, Any], tuple[Any, Any]]
"""The sequential specification: apply(state, operation) -> (state after, answer). It changes no state."""


def explain(history: Sequence[ClientCall], initial: object, apply: Apply) -> tuple[ClientCall, ...] | None:
    """Return an order that explains *history*, or None if none does.

    Operations with unknown outcome that took no effect are missing from it.
    """
    calls = sorted(history, key=lambda call: call.called)
    must = sum(1 << number for number, call in enumerate(calls) if call.returned is not None)
    failed: set[tuple[int, Hashable]] = set()
    if not must:
        return ()
    stack = [(-1, 0, initial, _choices(calls, 0, initial, apply))]  # the last call, all calls done, state, choices
    while stack:
        _last, done, state, choices = stack[-1]
        found = next(choices, None)
        if found is None:
            stack.pop()
            failed.add((done, key_of(state)))
            continue
        number, state = found
        done |= 1 << number
        if done & must == must:
            return (*(calls[last] for last, *_ in stack[1:]), calls[number])
        if (done, key_of(state)) not in failed:
            stack.append((number, done, state, _choices(calls, done, state, apply)))
    return None


def _choices(calls: Sequence[ClientCall], done: int, state: Any, apply: Apply) -> Iterator[tuple[int, Any]]:
    """Yield each operation that can be next, with the state after it. It was called before any open operation returned.

    Two rules avoid 2^n outcomes for n operations with unknown outcome. Of equal ones, only the one called first is
    tried, because it can take the place of a later one. One that would change nothing is skipped, because it may as
    well never have taken effect.
    """
    open_calls = [(number, call) for number, call in enumerate(calls) if not done >> number & 1]
    deadline = min((call.returned for _, call in open_calls if call.returned is not None), default=None)
    unknown: set[Hashable] = set()
    for number, call in open_calls:
        if deadline is not None and call.called > deadline:
            break
        if call.returned is None and call.operation in unknown:
            continue
        after, answer = apply(state, call.operation)
        if call.returned is None:
            unknown.add(call.operation)
            if key_of(after) != key_of(state):
                yield number, after
        elif key_of(answer) == key_of(call.answer):
            yield number, after
