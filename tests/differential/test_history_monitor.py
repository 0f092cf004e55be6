"""The monitor for linearizability against the definition: a search through every order of the calls."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations, permutations
from random import Random

from hypothesis import given, settings
from hypothesis import strategies as st

from checker.history import (
    NOTHING_CALLED,
    Call,
    HistoryEvent,
    HistoryMonitor,
    NoEffect,
    PossibleOrders,
    Return,
    as_specification,
)
from tests.example_counts import examples


class Pair:
    """Two registers that can be swapped, and a limit that a register cannot pass."""

    def __init__(self) -> None:
        self.values = [0, 0]

    def write(self, place: int, value: int) -> None:
        self.values[place] = value

    def read(self, place: int) -> int:
        return self.values[place]

    def swap(self) -> int:
        self.values.reverse()
        return self.values[0]

    def increment(self, place: int) -> int:
        if self.values[place] == 2:
            raise OverflowError(f"{self.values} is full")
        self.values[place] += 1
        return self.values[place]


def is_linearizable(history: Sequence[HistoryEvent]) -> bool:
    """Check whether some order of the calls respects time and gives every result, by trying all of them."""
    calls = {event.client: (when, event.operation) for when, event in enumerate(history) if isinstance(event, Call)}
    ends = {event.client: (when, event) for when, event in enumerate(history) if not isinstance(event, Call)}
    returned = [client for client, (_, event) in ends.items() if isinstance(event, Return)]
    unknown = [client for client in calls if client not in ends]
    for count in range(len(unknown) + 1):
        for chosen in combinations(unknown, count):
            for order in permutations([*returned, *chosen]):
                if _respects_time(order, calls, ends) and _gives_results(order, calls, ends):
                    return True
    return False


def _respects_time(order: Sequence[object], calls: dict, ends: dict) -> bool:  # type: ignore[type-arg]
    return not any(later in ends and ends[later][0] < calls[earlier][0] for earlier, later in combinations(order, 2))


def _gives_results(order: Sequence[object], calls: dict, ends: dict) -> bool:  # type: ignore[type-arg]
    pair = Pair()
    for client in order:
        name, *arguments = calls[client][1]
        try:
            result = getattr(pair, name)(*arguments)
        except OverflowError:
            return False
        if client in ends and ends[client][1].result != result:
            return False
    return True


MONITOR = HistoryMonitor(as_specification(Pair), memory="calls")
OPERATIONS = [("write", 0, 1), ("write", 1, 2), ("write", 0, 2), ("read", 0), ("read", 1), ("swap",), ("increment", 0)]


def make_history(random: Random) -> list[HistoryEvent]:
    """Let up to five clients call a real `Pair`. A client may get a wrong result, or none, or hear of no effect."""
    history: list[HistoryEvent] = []
    pair = Pair()
    called: dict[int, tuple[object, ...]] = {}
    results: dict[int, HistoryEvent] = {}
    for client in range(random.randint(1, 5)):
        called[client] = random.choice(OPERATIONS)
        history.append(Call(client, called[client]))
        while random.random() < 0.6 and called:
            acting = random.choice(list(called))
            name, *arguments = called.pop(acting)
            with suppress(OverflowError):
                results[acting] = Return(acting, getattr(pair, str(name))(*arguments))
        while random.random() < 0.5 and results:
            history.append(results.pop(random.choice(list(results))))
        if random.random() < 0.1:
            wrong = random.choice([NoEffect(client), Return(client, 1)])
            history += [wrong] if client in called or client in results else []
            called.pop(client, None)
            results.pop(client, None)
    return history


@settings(max_examples=examples(600), deadline=None)
@given(st.randoms(use_true_random=False))
def test_the_monitor_agrees_with_the_definition(random: Random) -> None:
    """It reports a violation at the first event after which no order explains the history."""
    history = make_history(random)
    known = NOTHING_CALLED
    for count, event in enumerate(history, start=1):
        move = MONITOR.advance(known, [event])

        assert (move.broken is None) == is_linearizable(history[:count]), history[:count]
        if move.broken is not None:
            return
        assert isinstance(move.state, PossibleOrders)
        known = move.state
