"""Lets several runs share each round trip to a program, although each is written as if it were alone.

A *lane* is a greenlet that takes one run. When it calls `ask`, it waits until all other lanes have asked too. One call
then answers them all. Lanes take turns in a fixed order, so they never race.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, TypeAlias

from greenlet import getcurrent, greenlet

from checker.model.abilities import abilities_of
from checker.model.live import Answer, LiveNodes, Request, SteppedNodes
from checker.model.preemption import PREEMPTION
from checker.model.system import ActorId, State, System

AnswerAll: TypeAlias = Callable[[list[Any]], list[Any]]


class _Lane(greenlet):  # type: ignore[misc]  # greenlet has no types
    """Waits for `answer_all` to answer its `request`."""

    __slots__ = ("answer_all", "blocks", "number", "request", "urgent")
    number: int
    blocks: set[object]  # its own `PREEMPTION.blocks`
    answer_all: AnswerAll
    request: object
    urgent: set[_Lane]  # shared by all lanes of one `Lanes`


def ask(line: Hashable, answer_all: AnswerAll, request: object) -> Any:
    """Return the answer to *request*. The requests of all lanes with the same *line* share a call of *answer_all*."""
    lane: Any = getcurrent()
    if type(lane) is not _Lane:
        return answer_all([request])[0]
    lane.answer_all, lane.request = answer_all, request
    return lane.parent.switch(line)


def set_urgent(*, is_urgent: bool) -> None:
    """Let the other lanes wait for this one while it *is_urgent*, at most until its run ends.

    A stuck system needs thousands of events for its verdict. Among 32 lanes, that would outlast most searches.
    """
    lane: Any = getcurrent()
    if type(lane) is _Lane:
        (lane.urgent.add if is_urgent else lane.urgent.discard)(lane)


class _UserNodes(LiveNodes):
    """The live *nodes* of a user's system, which have only `width`, `begin`, `take` and `close`."""

    def __init__(self, nodes: LiveNodes) -> None:
        self._nodes, self.width = nodes, nodes.width

    def begin(self, run: int) -> Mapping[ActorId, State]:
        return self._nodes.begin(run)

    def take(self, requests: Sequence[Request]) -> list[Answer]:
        return [ask(self, self._nodes.take, request) for request in requests]

    def close(self) -> None:
        self._nodes.close()


def shared_nodes(system: System) -> LiveNodes:
    """Return the fastest live nodes that *system* has."""
    live = abilities_of(system).live
    nodes: Any = (live and live()) or SteppedNodes(system)
    return nodes if isinstance(nodes, LiveNodes) else _UserNodes(nodes)


class Lanes:
    """Calls work(number) in each of *count* lanes, numbered from 0, and again whenever it has returned True.

    An exception of a lane comes out of `advance`.
    """

    def __init__(self, work: Callable[[int], bool], count: int) -> None:
        self._work = work
        self._idle = list(range(count))
        self._lanes: dict[int, _Lane] = {}
        self._waiting: dict[Any, list[_Lane]] = {}  # by line
        self._urgent: set[_Lane] = set()

    def advance(self) -> None:
        """Answer the request of each lane, or of each urgent one, and let it go on to its next request."""
        if self._urgent:
            self._advance_urgent()
            return
        waiting, idle, self._waiting, self._idle = self._waiting, self._idle, defaultdict(list), []
        for number in idle:
            lane = _Lane(self._work)
            lane.number, lane.blocks, lane.urgent = number, set(PREEMPTION.blocks), self._urgent
            self._lanes[number] = lane
            self._resume([lane], [number])
        for lanes in waiting.values():
            self._resume(lanes, lanes[0].answer_all([lane.request for lane in lanes]))

    def _advance_urgent(self) -> None:
        for line, waiting in list(self._waiting.items()):
            if lanes := [lane for lane in waiting if lane in self._urgent]:
                waiting[:] = [lane for lane in waiting if lane not in self._urgent]
                if not waiting:
                    del self._waiting[line]
                self._resume(lanes, lanes[0].answer_all([lane.request for lane in lanes]))

    def _resume(self, lanes: list[_Lane], answers: list[Any]) -> None:
        blocks = PREEMPTION.blocks
        try:
            for lane, answer in zip(lanes, answers, strict=True):
                PREEMPTION.blocks = lane.blocks
                line = lane.switch(answer)
                if type(line) is bool:
                    self._urgent.discard(lane)
                    if line:
                        self._idle.append(lane.number)
                else:
                    self._waiting[line].append(lane)
        finally:
            PREEMPTION.blocks = blocks

    def close(self) -> None:
        """End the work of all lanes where it stands, also of those that an exception has left without an answer."""
        lanes, self._lanes, self._waiting, self._idle = self._lanes, {}, {}, []
        self._urgent.clear()
        for lane in lanes.values():
            lane.throw()
