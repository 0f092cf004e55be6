"""Paused servers, and the points at which servers pause.

A pause point works once, the first time that its server reaches it. A point that is never reached fails the scenario:
the scenario assumes that it has stopped a server there, and would test nothing. A crash ends a pause and removes the
points of the server. That is only worth a warning.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Literal, TypeAlias

from attrs import define, field

from checker.model.system import State
from scenarios.runner.cluster.messages import Envelope, Matcher

Moment: TypeAlias = tuple[Literal["before", "after"], Literal["sending", "receiving", "handling"]]


@define(eq=False)
class ScenarioPausePoint:
    """The point where *server* pauses: at a message (*moment*, *matcher*), before *timer* fires, after a
    step that *is_reached* accepts, or *when* a condition holds.
    """

    server: str
    text: str
    line: int
    moment: Moment | None = None
    matcher: Matcher | None = None
    timer: str | None = None
    is_reached: Callable[[State, State, tuple[str, ...]], bool] | None = None  # gets both states and the marks
    when: Callable[[], bool] | None = None


@define(eq=False)
class Pauses:
    """The paused servers and the pause points of a run."""

    paused: dict[str, str] = field(factory=dict)  # server: reason
    points: list[ScenarioPausePoint] = field(factory=list)
    forgotten: list[ScenarioPausePoint] = field(factory=list)

    def at_message(self, server: str, moment: Moment, envelope: Envelope) -> ScenarioPausePoint | None:
        """Remove and return the point that *server* has reached with *envelope*."""
        for point in self._points_of(server):
            if point.moment == moment and point.matcher is not None and point.matcher.matches(envelope):
                return self._use(point)
        return None

    def at_timer(self, server: str, timer: str) -> ScenarioPausePoint | None:
        """Remove and return the point that *server* has reached because *timer* is about to fire."""
        for point in self._points_of(server):
            if point.timer == timer:
                return self._use(point)
        return None

    def after_step(self, server: str, before: State, after: State, marks: tuple[str, ...]) -> ScenarioPausePoint | None:
        """Remove and return the point that *server* has reached by a step."""
        for point in self._points_of(server):
            if point.is_reached is not None and point.is_reached(before, after, marks):
                return self._use(point)
        return None

    def conditional(self, running: Callable[[str], bool]) -> Iterator[ScenarioPausePoint]:
        """Remove and yield the points of running servers whose condition holds."""
        for point in list(self.points):
            if point.when is not None and running(point.server) and point.when():
                yield self._use(point)

    def crashed(self, server: str) -> None:
        """End the pause of *server*, which went down, and remove its points."""
        self.paused.pop(server, None)
        self.forgotten += self._points_of(server)
        self.points = [point for point in self.points if point.server != server]

    def _points_of(self, server: str) -> list[ScenarioPausePoint]:
        return [point for point in self.points if point.server == server]

    def _use(self, point: ScenarioPausePoint) -> ScenarioPausePoint:
        self.points.remove(point)
        return point
