"""Lets several runs share each call of `LiveNodes.take`, although each is written as if it were alone.

A *lane* is a greenlet that takes one run. If it asks live nodes with a `width` above 1, it waits until
all other lanes have asked too. One call then answers them all. Lanes take turns in a fixed order, so they never race.

Live nodes with the same `line`, such as all sizes and settings of one program, share a call of `take_together`.
Those with a method `rules_out(request)` know of some events at once that they are impossible.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from greenlet import getcurrent, greenlet

from checker.model.live import Answer, LiveNodes, Request, SteppedNodes, SupportsLiveNodes
from checker.model.system import ActorId, State, System


class _Lane(greenlet):  # type: ignore[misc]  # greenlet has no types
    """Waits for the answer to `request`."""

    number: int
    nodes: LiveNodes
    request: Request


class _SharedNodes:
    """Live nodes whose requests from lanes are collected."""

    def __init__(self, nodes: LiveNodes) -> None:
        self._nodes, self.width = nodes, nodes.width
        self._line = getattr(nodes, "line", nodes)
        self._rules_out = getattr(nodes, "rules_out", None)

    def begin(self, run: int) -> Mapping[ActorId, State]:
        return self._nodes.begin(run)

    def take(self, requests: Sequence[Request]) -> list[Answer]:
        if self._rules_out is not None and len(requests) == 1 and self._rules_out(requests[0]):
            return [None]
        lane: Any = getcurrent()
        if type(lane) is not _Lane or len(requests) != 1:
            return self._nodes.take(requests)
        lane.nodes, lane.request = self._nodes, requests[0]
        return [lane.parent.switch(self._line)]

    def close(self) -> None:
        self._nodes.close()


def shared_nodes(system: System) -> LiveNodes:
    """Return the fastest live nodes that *system* has. Lanes share their calls.

    Nodes with `ASKS_SHARED_NODES` pass each request on to other shared nodes, so they run in the lane themselves.
    """
    nodes = (system.live() if isinstance(system, SupportsLiveNodes) else None) or SteppedNodes(system)
    return nodes if nodes.width == 1 or getattr(nodes, "ASKS_SHARED_NODES", False) else _SharedNodes(nodes)


class Lanes:
    """Calls work(number) in each of *count* lanes, numbered from 0, and again whenever it has returned True.

    An exception of a lane comes out of `advance`.
    """

    def __init__(self, work: Callable[[int], bool], count: int) -> None:
        self._work = work
        self._idle = list(range(count))
        self._waiting: dict[Any, list[_Lane]] = {}  # by line

    def advance(self) -> None:
        """Answer the request of each lane, and let it go on to its next one."""
        waiting, idle, self._waiting, self._idle = self._waiting, self._idle, {}, []
        for number in idle:
            lane = _Lane(self._work)
            lane.number = number
            self._resume(lane, number)
        for line, lanes in waiting.items():
            nodes: Any = lanes[0].nodes
            requests = [lane.request for lane in lanes]
            answers = (
                nodes.take(requests) if line is nodes else nodes.take_together([one.nodes for one in lanes], requests)
            )
            for lane, answer in zip(lanes, answers, strict=True):
                self._resume(lane, answer)

    def _resume(self, lane: _Lane, value: object) -> None:
        asked = lane.switch(value)
        if asked is True:
            self._idle.append(lane.number)
        elif asked is not False:
            self._waiting.setdefault(asked, []).append(lane)

    def close(self) -> None:
        """End the work of all lanes where it stands."""
        waiting, self._waiting, self._idle = self._waiting, {}, []
        for lanes in waiting.values():
            for lane in lanes:
                lane.throw()
