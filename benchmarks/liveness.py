"""Compares the processor time of a temporal property with that of a safety search: `python -m benchmarks.liveness`.

Both properties hold. Counters are the worst case: nearly all states lie on loops that fairness must exclude, and a step
takes no time. Runs of the small Raft end, because each event spends a budget.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from statistics import median

from attrs import frozen

from checker import (
    AlwaysEventually,
    Bounds,
    Event,
    EventKind,
    EventuallyAlways,
    Full,
    Invariant,
    Report,
    Step,
    System,
    check,
)
from checker.model.properties import Predicate
from checker.model.system import ActorId, State
from examples.raft_core import Server, raft_core

ROUNDS = 5


@frozen
class CyclicCounters:
    """Each of *count* counters runs from 0 to 9, over and over."""

    count: int
    local_kinds: tuple[EventKind, ...] = (EventKind("add"),)

    @property
    def actors(self) -> tuple[int, ...]:
        """The counters, by number."""
        return tuple(range(self.count))

    def initial(self, actor: ActorId) -> State:
        """Return 0."""
        return 0

    def step(self, actor: ActorId, state: State, event: Event) -> Step:
        """Add 1, or begin again."""
        assert isinstance(state, int)
        return Step((state + 1) % 10)


def _processor_seconds(search: Callable[[], Report]) -> tuple[float, Report]:
    begin_s = time.process_time()
    report = search()
    return time.process_time() - begin_s, report


def compare(name: str, system: System, bounds: Bounds, wanted: EventuallyAlways | AlwaysEventually) -> None:
    """Print the medians of both searches. The safety search reads the same view of the states."""
    invariant = Invariant("holds", lambda _views, _history: None, view=wanted.condition.view)
    times: dict[str, list[float]] = {"safety": [], "liveness": []}
    for _ in range(ROUNDS):
        safe, report = _processor_seconds(lambda: check(system, properties=[invariant], bounds=bounds, strategy=Full()))
        live, report = _processor_seconds(lambda: check(system, properties=[wanted], bounds=bounds))
        assert report.verdict == "pass", report
        times["safety"].append(safe)
        times["liveness"].append(live)
    safe, live = (median(each) for each in times.values())
    print(f"{name:16} {report.states:>11,} {report.transitions:>12,} {safe:7.2f} s {live:7.2f} s {live / safe:6.1f}")


def term_of(_name: ActorId, server: State) -> int:
    """Return the term of a server of `raft_core`."""
    assert isinstance(server, Server)
    return server.term


SAME_TERM = Predicate("all servers have the same term", lambda terms, _history: len({*terms.values()}) == 1, term_of)
AT_5 = Predicate("counter 0 is at 5", lambda is_there, _history: is_there[0], lambda *counter: counter == (0, 5))


def main() -> None:
    """Print the table."""
    print(f"{'':16} {'states':>11} {'transitions':>12} {'safety':>9} {'liveness':>9} {'factor':>6}")
    compare("small Raft", raft_core(), Bounds({"timeouts": 2, "commands": 1}), EventuallyAlways(SAME_TERM))
    for count in (6, 7):
        compare(f"{count} counters", CyclicCounters(count), Bounds(), AlwaysEventually(AT_5))


if __name__ == "__main__":
    main()
