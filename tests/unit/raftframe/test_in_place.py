"""An application that changes its state in place costs a server no copies, and nobody sees a state that changes."""

from __future__ import annotations

from typing import Any

from raftframe import ServerState, effects
from raftframe.api.app import Applied, RecordingApp
from raftframe.events import Event
from raftframe.protocol import StepResult

from .support import PATIENCE_S, Bench


class Shelf:
    """Counts how often it is copied."""

    copies = 0

    def __init__(self) -> None:
        self.items: list[Any] = []

    def __getstate__(self) -> object:
        Shelf.copies += 1
        return vars(self)


class Warehouse(RecordingApp):
    """Puts things on the shelf that it is given, and has no place for some."""

    def initial_state(self) -> Any:
        """An empty shelf."""
        return Shelf()

    def apply(self, state: Any, operation: Any) -> Applied:
        """The answer is how many there are."""
        if operation == "elephant":
            raise ValueError("no place for it")
        state.items.append(operation)
        return Applied(state, len(state.items))


class Witness:
    """Notes what was on the shelf before each step and after it."""

    def __init__(self) -> None:
        self.seen: list[tuple[Any, Any]] = []

    def stepped(self, before: ServerState, event: Event, step: StepResult) -> None:
        """Keep both, to be looked at later."""
        self.seen.append((before.app_state, step.state.app_state))


def test_only_readers_cost_a_copy() -> None:
    """Readers get a copy, which does not change."""
    with Bench(app=Warehouse()) as bench:
        bench.lead()
        begun = Shelf.copies
        for serial in (1, 2, 3):
            assert bench.server.submit("x", client="c", serial=serial).result(PATIENCE_S) == effects.Done(serial)
        assert Shelf.copies == begun

        read: Any = bench.server.state.app_state
        bench.server.submit("y", client="c", serial=4).result(PATIENCE_S)
        assert Shelf.copies == begun + 1
        assert read.items == ["x", "x", "x"]


def test_commands_that_are_taken_again_one_by_one_are_applied_once() -> None:
    """Because one of those that shared a step with them raised."""
    with Bench(app=Warehouse()) as bench:
        bench.lead()
        with bench.busy():
            asked = [bench.server.submit(what, client=what, serial=1) for what in ("x", "y", "elephant")]

        assert [each.result(PATIENCE_S) for each in asked] == [effects.Done(1), effects.Done(2), effects.Unknown()]


def test_monitors_see_the_state_before_each_step() -> None:
    """However long they keep it."""
    witness = Witness()
    with Bench(app=Warehouse(), monitors=[witness]) as bench:
        bench.lead()
        for serial in (1, 2):
            bench.server.submit(serial, client="c", serial=serial).result(PATIENCE_S)
        bench.settle()

        assert [(before.items, after.items) for before, after in witness.seen[-2:]] == [([], [1]), ([1], [1, 2])]
