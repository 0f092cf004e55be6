"""The history of clients is checked against a sequential specification."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterator
from typing import Any, ClassVar

import pytest

from checker import Bounds, Full, Limits, check
from checker.errors import UsageError
from checker.history import (
    NOTHING_CALLED,
    Call,
    ClientRestart,
    HistoryEvent,
    HistoryMonitor,
    NoEffect,
    PossibleOrders,
    Return,
    as_specification,
    linearizable,
)
from checker.objects import Node, ObjectSystem
from examples.replicated_register import careful_replicas, one_value, replicas
from raftframe.api.app import RecordingApp

BOUNDS = Bounds({"write": 1, "read": 2})


class Queue:
    """A specification that keeps its contents in place, and cannot always do what it is asked."""

    def __init__(self) -> None:
        self.items: deque[int] = deque()

    def put(self, item: int) -> None:
        self.items.append(item)

    def take(self) -> int:
        return self.items.popleft()

    def all(self) -> list[int]:
        return list(self.items)


def violation(*events: HistoryEvent, specification: object = Queue) -> str | None:
    """Return the reason why a history is not linearizable."""
    monitor = HistoryMonitor(as_specification(specification), "calls")
    return monitor.advance(NOTHING_CALLED, events).broken


@pytest.mark.parametrize("strategy", [None, Full()])
def test_reads_at_a_backup_are_not_linearizable(strategy: Any) -> None:
    given = {} if strategy is None else {"strategy": strategy}
    (failure,) = check(replicas, properties=[one_value], bounds=BOUNDS, **given).violations

    assert [step.name for step in failure.trace.steps] == ["write", "read", "read"]
    assert failure.reason.splitlines() == [
        "reader#1's read() returned 0; in every order of the calls, it returns 1:",
        "writer#0 calls write(1);",
        "reader#0 calls read() and gets 1;",
        "reader#1 calls read() and gets 0",
    ]
    assert check(careful_replicas, properties=[one_value], bounds=BOUNDS, **given).verdict == "pass"


def test_a_call_that_never_returns_may_take_effect_at_any_later_time() -> None:
    lost = Call("ann", ("put", 1))

    assert violation(lost, Call("bob", "all"), Return("bob", []), Call("bob", "all"), Return("bob", [1])) is None
    reason = violation(lost, Call("bob", "all"), Return("bob", [1]), Call("bob", "all"), Return("bob", []))
    assert reason == "bob's all() returned []; in every order of the calls, it returns [1]"


def test_a_call_without_effect_takes_none() -> None:
    put = Call("ann", ("put", 1))
    read = (Call("bob", "all"), Return("bob", [1]))

    assert violation(put, *read, NoEffect("ann")) == (
        "ann's put(1) was reported to have no effect; in every order of the calls, it has one"
    )
    assert violation(put, NoEffect("ann"), *read) == (
        "bob's all() returned [1]; in every order of the calls, it returns []"
    )


def test_an_operation_that_raises_is_impossible_at_that_moment() -> None:
    take, put = Call("ann", "take"), Call("bob", ("put", 7))

    assert violation(take, put, Return("ann", 7)) is None
    assert str(violation(take, Return("ann", 7))).startswith(
        "ann's take() returned 7; in every order of the calls, it raises IndexError: pop from an empty deque"
    )


def test_histories_with_the_same_future_have_the_same_state() -> None:
    """The search merges them. Two orders are enough: bob has read [] before ann's call, or reads later."""
    monitor = HistoryMonitor(as_specification(Queue), "calls")
    ann, bob, returns = Call("ann", ("put", 1)), Call("bob", "all"), Return("ann", None)

    one, other, later = (
        monitor.advance(NOTHING_CALLED, events).state
        for events in ([ann, bob, returns], [bob, ann, returns], [ann, returns, bob])
    )

    assert isinstance(one, PossibleOrders)
    assert one == other != later
    assert len(one.orders) == 2


class Guarded(Queue):
    """An application with a lock, a time stamp, and a list that all objects share."""

    log: ClassVar[list[int]] = []

    def __init__(self) -> None:
        super().__init__()
        self.lock, self.changed = threading.Lock(), time.time()

    def put(self, item: int) -> None:
        with self.lock:
            self.log.append(item)
            self.changed = time.time()

    def all(self) -> list[int]:
        return list(self.log)


def test_any_class_is_a_specification() -> None:
    """Each possible order has a world of its own."""
    lost = Call("ann", ("put", 1))

    reads = Call("bob", "all"), Return("bob", []), Call("bob", "all"), Return("bob", [1])
    assert violation(lost, *reads, specification=Guarded) is None
    assert violation(lost, *reads, *reads, specification=Guarded) is not None
    assert Guarded.log == []


def test_an_application_is_a_specification() -> None:
    history = Call("ann", "x"), Return("ann", 1), Call("ann", "read"), Return("ann", 2)
    reason = "ann's read returned 2; in every order of the calls, it returns 1"

    assert violation(*history, specification=RecordingApp()) == reason
    assert violation(*history, specification=RecordingApp) == reason


def test_an_attempt_without_effect_says_nothing_about_the_next() -> None:
    """A client asks one server and then another. Only the first refuses."""
    put, refused = Call("ann", ("put", 1), 1), NoEffect("ann", 1)
    read = (Call("bob", "all"), Return("bob", [1]))

    assert violation(put, put, refused, *read, Return("ann", None, 1)) is None
    assert violation(put, put, refused, refused, *read) is not None
    assert violation(put, refused, refused, put, *read) is None


@pytest.mark.parametrize(
    ("events", "reason"),
    [
        ([Return("ann", 1)], "ann got a result without a call: use the same client and number for both"),
        ([Call("ann", "all", 1), Return("ann", [], 2)], "ann#2 got a result without a call"),
        ([Call("ann", "all"), Call("ann", "all")], "ann calls all() before ann's all() has returned: give each call"),
        ([Call("ann", "all", 1), Call("ann", "take", 1)], "ann#1 calls take() before ann#1's all() has returned"),
    ],
)
def test_a_history_that_makes_no_sense_is_a_violation(events: list[HistoryEvent], reason: str) -> None:
    assert reason in str(violation(*events))


def test_a_result_may_be_repeated_and_a_call_retried() -> None:
    """A client that waits for a result sends its request again, and ignores the second result."""
    again = Call("ann", ("put", 1), 7), Call("ann", ("put", 1), 7), Return("ann", None, 7), Return("ann", "late", 7)

    assert violation(*again, Call("bob", "all"), Return("bob", [1])) is None
    assert violation(*again, Call("bob", "all"), Return("bob", [1, 1])) is not None


class Echo:
    """Answers with a list that a client gave it."""

    def __init__(self, node: Node) -> None:
        self.node = node

    def go(self, number: int) -> None:
        self.node.reply({"items": [number]})

    def on_message(self, _sender: str, _message: object) -> None:
        """Nobody sends."""


echoes = ObjectSystem(("a",), lambda _name, node: Echo(node), on_message=Echo.on_message, events={"go": Echo.go})


def test_replies_of_objects_are_compared_as_ordinary_data() -> None:
    def history(_actor: str, event: Any, replies: tuple[Any, ...]) -> Iterator[HistoryEvent]:
        yield Call("ann", ("put", event.number))
        yield Return("ann", None)
        yield Call("ann", "all")
        yield from [Return("ann", reply["items"]) for reply in replies]

    (failure,) = check(
        echoes, properties=[linearizable(history, specification=Queue)], bounds=Bounds({"go": 2})
    ).violations

    assert len(failure.schedule) == 2
    assert failure.reason.startswith("ann's all() returned [1]; in every order of the calls, it returns [0, 1]")


def test_mistakes_are_named() -> None:
    def history(_actor: str, _event: Any, _replies: object) -> list[Any]:
        return ["call"]

    with pytest.raises(UsageError, match="specification is 5; write a class whose methods are the operations"):
        linearizable(history, specification=5)
    with pytest.raises(UsageError, match="Queue has no method for the operation 'tale'; did you mean 'take'"):
        violation(Call("ann", "tale"), Return("ann", 1))
    report = check(echoes, properties=[linearizable(history, specification=Queue)], bounds=Bounds({"go": 1}))
    assert "the history has 'call'; yield Call(client, operation)" in report.violations[0].reason


def test_a_long_history_is_cut() -> None:
    def history(_actor: str, event: Any, _replies: object) -> Iterator[HistoryEvent]:
        yield Call("ann", "all")
        yield Return("ann", [1] if event.number == 24 else [])

    monitor = linearizable(history, specification=Queue)
    (failure,) = check(echoes, properties=[monitor], bounds=Bounds({"go": 25}), limits=Limits(time_s=60)).violations

    assert len(failure.reason.splitlines()) == 22
    assert failure.reason.splitlines()[1] == "...;"


def test_the_call_of_a_client_that_has_restarted_stays_open() -> None:
    forgotten = Call("ann", ("put", 1)), ClientRestart("ann"), Call("ann", "all")

    assert violation(*forgotten, Return("ann", []), Call("ann", "all"), Return("ann", [1])) is None
    assert violation(*forgotten, Return("ann", [1, 1])) is not None
    assert violation(*forgotten[:2], Return("ann", None), Call("ann", "all"), Return("ann", [])) is not None
