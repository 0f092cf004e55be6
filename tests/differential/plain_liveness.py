"""The definition of a fair run that violates something, on graphs of a few states: every set of states is tried."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import combinations

from attrs import frozen

from checker.engine.liveness.fair_graph import FREE, STRONG

PlainEdge = tuple[int, int, int]  # source, target, event; a target below 0 is not known


@frozen
class PlainGraph:
    """Edges, and the strength of fairness of each event."""

    edges: tuple[PlainEdge, ...]
    strengths: tuple[int, ...]

    def has_violation(self, begin: Collection[int], inside: Collection[int], again: Collection[int]) -> bool:
        """Check whether a fair run reaches *begin*, then stays within *inside*, and visits *again* for ever."""
        after = self.reachable(set(self.reachable({0})) & {*begin} & {*inside}, inside)
        sets = (set(some) for size in range(1, len(after) + 1) for some in combinations(sorted(after), size))
        return any(some & {*again} and self.can_stay(some) for some in sets)

    def can_stay(self, states: set[int]) -> bool:
        """Check whether a fair run can visit exactly these states for ever."""
        return all(self.reachable({state}, states) == states for state in states) and self.is_fair(
            states, [edge for edge in self.edges if {*edge[:2]} <= states]
        )

    def is_fair(self, states: set[int], taken: Iterable[PlainEdge]) -> bool:
        """Check whether a run is fair that visits these states and edges for ever."""
        changing = {(source, event) for source, target, event in self.edges if source != target}
        events = {event for source, _target, event in taken if (source, event) in changing}
        return not any(event not in events and self._must_happen(event, states) for event in range(len(self.strengths)))

    def _must_happen(self, event: int, states: set[int]) -> bool:
        enabled = {source for source, target, what in self.edges if what == event and source != target} & states
        strength = self.strengths[event]
        return strength != FREE and bool(enabled) and (strength == STRONG or enabled == states)

    def reachable(self, begin: Collection[int], inside: Collection[int] | None = None) -> set[int]:
        """Return the states that are reachable from *begin* through known ones, or through those of *inside*."""
        found = list(begin)
        for state in found:  # which grows
            found += [
                after for after in self._after(state) if after not in found and (inside is None or after in inside)
            ]
        return {*found}

    def _after(self, state: int) -> Iterator[int]:
        return iter({target for source, target, _event in self.edges if source == state and target >= 0})
