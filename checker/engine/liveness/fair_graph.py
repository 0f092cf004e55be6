"""Finds the parts of a graph in which a fair run can stay for ever.

The graph consists of arrays. Each edge has the number of its event, and each event a strength of fairness
(`checker/model/temporal.py`). A run that never ends visits some states again and again. These are strongly connected,
so they lie in one component. A run that stops does the same with a single state: its component needs no edge.

A set of states suits a fair run if it is strongly connected, and each event with fairness

* is taken between two of its states, or
* is impossible in one of them, if the fairness is weak, or in all of them, if it is strong.

If a component misses this for a weak event, so do all its subsets. If it misses it for a strong event, the states in
which that event is possible are removed, and the components of the rest are tested in the same way.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

import numpy as np
from attrs import field, frozen
from numpy.typing import NDArray

from checker.engine.components import strong_components
from checker.engine.layout import Int32s, Int64s
from checker.engine.liveness import kernel
from checker.engine.liveness.kernel import DIVIDED, FAIR, FREE, STRONG, WEAK

Mask: TypeAlias = NDArray[np.bool_]  # by state

OUTSIDE = -1  # the target of an edge that leads to a state whose successors are not known


@frozen(eq=False)
class FairGraph:
    """The edges of the events that can change their state, in order of sources. `first[s]` is the first edge of s.

    An edge leads back to its own state only if its event has another outcome there, which does not.
    """

    first: Int64s
    target: Int32s
    event: Int32s  # of each edge
    strength: NDArray[np.uint8]  # of each event
    _origin: Int64s | None = None  # the place of each edge among those that `of` got
    _has_loop: list[bool] = field(factory=list, init=False)  # whether there is a loop, once it is known

    @classmethod
    def of(cls, states: int, source: Int64s, target: Int64s, event: Int32s, strength: NDArray[np.uint8]) -> FairGraph:
        """Return the graph of these edges, without those of events that cannot change their state."""
        source = source.astype(np.int64)
        is_kept = source != target
        pairs = source * len(strength) + event
        is_kept[~is_kept] = np.isin(pairs[~is_kept], pairs[is_kept])
        order = np.flatnonzero(is_kept)
        order = order[np.argsort(source[order], kind="stable")]
        first = np.concatenate([[0], np.cumsum(np.bincount(source[order], minlength=states))])
        return cls(first, target[order].astype(np.int32), event[order], strength, order)

    @property
    def states(self) -> int:
        """The number of states."""
        return len(self.first) - 1

    def sources(self, edges: Int64s | Sequence[int]) -> Int64s:
        """Return the source of each of *edges*."""
        return np.searchsorted(self.first, edges, side="right") - 1

    def source(self, edge: int) -> int:
        """Return the source of one edge."""
        return int(self.sources([edge])[0])

    def origin(self, edge: int) -> int:
        """Return the place of *edge* among those that the graph was made of."""
        return edge if self._origin is None else int(self._origin[edge])

    def find_fair_states(self, inside: Mask, again: Mask) -> Int32s:
        """Return for each state the first state of the fair component that it belongs to, or -1.

        A component lies within *inside*, and contains a state of *again*.
        """
        found = np.full(self.states, -1, np.int32)
        while (inside & again).any():
            label, count = self._components(inside)
            kernel.mark_ends(self.first, self.target, self.event, self.strength, label, again.view(np.uint8), found)
            if not count:
                break
            members, start = np.empty(int((label >= 0).sum()), np.int32), np.empty(count + 1, np.int64)
            kernel.sort_members(label, members, start)
            verdict, hampering = self._check_fairness(label, again, members, start)
            component = label[members]
            fair = verdict[component] == FAIR
            found[members[fair]] = members[start[component[fair]]]
            inside = np.zeros(self.states, np.bool_)
            inside[members[verdict[component] == DIVIDED]] = True
            inside &= ~hampering
        return found

    def has_loop(self) -> bool:
        """Check whether any state leads back to itself."""
        if kernel.has_own_loop(self.first, self.target):
            return True
        if not self._has_loop:
            self._components(np.ones(self.states, np.bool_), one=True)
        return self._has_loop[0]

    def _components(self, inside: Mask, *, one: bool = False) -> tuple[Int32s, int]:
        """Return the components of *inside*, and note what they show about loops."""
        label, count = strong_components(self.first, self.target, inside, one=one)
        if count or inside.all():
            self._has_loop.append(count > 0)
        return label, count

    def _check_fairness(
        self, label: Int32s, again: Mask, members: Int32s, start: Int64s
    ) -> tuple[NDArray[np.uint8], Mask]:
        """Return the verdict on each component, and a mask of the states that hamper one."""
        verdict, hampering = np.empty(len(start) - 1, np.uint8), np.zeros(self.states, np.bool_)
        kernel.check_fairness(
            self.first,
            self.target,
            self.event,
            self.strength,
            label,
            again.view(np.uint8),
            members,
            start,
            verdict,
            hampering.view(np.uint8),
            np.empty((4, len(self.strength)), np.int64),
        )
        return verdict, hampering


__all__ = ["FREE", "OUTSIDE", "STRONG", "WEAK", "FairGraph", "Mask"]
