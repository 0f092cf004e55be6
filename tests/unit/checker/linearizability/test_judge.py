"""The verdict on a history, and what is said about a wrong one."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from checker.errors import UsageError
from checker.linearizability.calls import ClientCall
from checker.linearizability.formats import read_history
from checker.linearizability.guessed_keys import is_explained_by_keys
from checker.linearizability.judge import judge
from checker.linearizability.models import MODELS, SequentialModel, model_of_class
from checker.linearizability.search import SearchLimits

FOLDER = Path(os.environ.get("RAFTFRAME_HISTORIES", "histories")) / "porcupine"


def test_the_smallest_part_is_found() -> None:
    """Of a hundred writes and reads, only two writes and a stale read are left."""
    calls = [ClientCall("a", ("write", n), 2 * n, 2 * n + 1) for n in range(100)]
    calls += [ClientCall("b", ("read",), 2 * n + 1.5, 2 * n + 1.7, n) for n in range(99)]
    calls.append(ClientCall("c", ("read",), 101.1, 101.4, 40))

    judgement = judge(calls, MODELS["register"])

    assert judgement.failed is not None
    found = judgement.failed.explain()
    assert found.last.client == "c"
    assert [call.operation for call in found.smallest][-1] == ("read",)
    assert len(found.smallest) <= 3


def test_a_stale_balance_is_explained_after_what_came_before(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without all earlier calls, an account may have any balance. So a list without them is too long."""
    monkeypatch.setattr("checker.linearizability.judge.MANY_CALLS", 1)
    rng, balance, calls = random.Random(5), 0, []
    for moment in range(24):
        amount = rng.randrange(1, 10**6)
        balance += amount
        calls.append(ClientCall("a", ("credit", amount), moment, moment + 0.5, balance))
    calls.append(ClientCall("b", ("query",), 24, 25, balance - amount))

    judgement = judge(calls, MODELS["bank"])

    assert judgement.failed is not None
    found = judgement.failed.explain()
    assert found.start == calls[8].returned
    assert found.smallest[-2:] == (calls[-2], calls[-1])
    assert len(found.smallest) <= 3


def plain_queue(calls: Sequence[ClientCall]) -> tuple[list[ClientCall], SequentialModel]:
    """A queue that knows nothing of its history, so that concurrent calls take long to explain."""

    def apply(values: tuple[int, ...], operation: tuple[str, int]) -> tuple[tuple[int, ...], int | None]:
        if operation[0] == "enqueue":
            return (*values, operation[1]), None
        return values[1:], values[0] if values else None

    return [*calls], SequentialModel((), apply)


def test_a_hard_part_does_not_hide_a_wrong_one() -> None:
    """The searches of the parts take turns."""
    hard = [ClientCall(f"c{n}", ("enqueue", n), 0, 100, object="hard") for n in range(30)]
    hard += [ClientCall(f"d{n}", ("dequeue",), 101, 200, n % 29, object="hard") for n in range(30)]
    wrong = [ClientCall("e", ("dequeue",), 0, 1, 5, object="wrong")]

    judgement = judge(hard + wrong, plain_queue)

    assert judgement.failed is not None
    assert judgement.failed.parts[0] == wrong


def test_a_limit_makes_it_unknown() -> None:
    """The verdict is neither `pass` nor `fail`."""
    calls = [ClientCall(f"c{n}", ("enqueue", n), 0, 100) for n in range(30)]
    calls += [ClientCall(f"d{n}", ("dequeue",), 101, 200, n % 29) for n in range(30)]

    assert judge(calls, plain_queue, SearchLimits(visited=10_000, steps=10_000)).verdict == "unknown"
    assert judge(calls, plain_queue, SearchLimits(end_s=time.monotonic())).verdict == "unknown"


class Counters:
    """A user's class with a method that reads all keys."""

    independent_keys = True

    def __init__(self) -> None:
        self.counts: dict[str, int] = {}

    def add(self, key: str) -> int:
        """Count *key*."""
        self.counts[key] = self.counts.get(key, 0) + 1
        return self.counts[key]

    def total(self) -> int:
        """Return the sum."""
        return sum(self.counts.values())


def test_a_users_class_is_a_model() -> None:
    """Keys are judged apart if the class says that they are independent."""
    model = model_of_class(Counters)
    calls = [ClientCall("a", ("add", "x"), 0, 1, 1), ClientCall("b", ("add", "y"), 0, 1, 1)]

    judgement = judge(calls, model)

    assert (judgement.verdict, judgement.parts) == ("pass", 2)
    assert judge([*calls, ClientCall("a", ("add", "x"), 2, 3, 1)], model).verdict == "fail"


class SharedCounters(Counters):
    """A class that wrongly says that its keys are independent."""

    def add(self, key: str) -> int:
        """Count all keys together."""
        return super().add("all")


class HonestCounters(SharedCounters):
    """The same class without the wrong claim."""

    independent_keys = False


class PlainCounters(Counters):
    """A class with independent keys that does not say so."""

    independent_keys = False


def test_a_wrong_split_gives_no_wrong_verdict() -> None:
    """The keys that a class declares are tested, and guessed ones are proven."""
    calls = [ClientCall("a", ("add", "x"), 0, 3, 1), ClientCall("b", ("add", "y"), 1, 2, 1)]
    right = [ClientCall("a", ("add", "x"), 0, 3, 2), ClientCall("b", ("add", "y"), 1, 2, 1)]

    with pytest.raises(UsageError, match="remove `independent_keys = True`"):
        judge(calls, model_of_class(SharedCounters))
    assert judge(calls, model_of_class(HonestCounters)).verdict == "fail"
    assert judge(right, model_of_class(HonestCounters)).verdict == "pass"
    assert judge(calls, model_of_class(PlainCounters)).verdict == "pass"


def test_keys_of_a_class_are_guessed() -> None:
    """Each of twelve keys has two concurrent calls, whose answers say that the later one came first."""
    calls = [ClientCall(f"a{n}", ("add", f"k{n}"), 0, 10, 2) for n in range(12)]
    calls += [ClientCall(f"b{n}", ("add", f"k{n}"), 1, 9, 1) for n in range(12)]

    assert is_explained_by_keys(sorted(calls, key=lambda call: call.called), model_of_class(PlainCounters)([])[1], None)


def test_an_operation_without_a_key_is_refused() -> None:
    """The class says that its operations have keys."""
    calls = [ClientCall("a", ("add", "x"), 0, 1, 1)]
    model = model_of_class(Counters)

    with pytest.raises(UsageError, match="has no key"):
        judge([*calls, ClientCall("a", ("total",), 2, 3, 2)], model)


def test_null_in_a_queue_is_refused() -> None:
    """`dequeue` returns null for an empty queue, so such a value would be ambiguous."""
    with pytest.raises(UsageError, match="enqueues null"):
        judge([ClientCall("a", ("enqueue", None), 0, 1)], MODELS["queue"])


def test_an_unknown_operation_is_refused() -> None:
    """The message names the nearest operation that the model knows."""
    with pytest.raises(UsageError, match="did you mean 'enqueue'"):
        judge([ClientCall("a", ("enque", 1), 0, 1)], MODELS["queue"])
    with pytest.raises(UsageError, match="enqueue takes 1 argument"):
        judge([ClientCall("a", ("enqueue",), 0, 1)], MODELS["queue"])


def test_a_long_history_is_judged() -> None:
    """The memory for each call stays the same, however long the history is."""
    rng, value, calls = random.Random(1), None, []
    for moment in range(20_000):
        operation = rng.choice([("read",), ("write", rng.randrange(5))])
        value = operation[1] if len(operation) == 2 else value
        answer = value if operation == ("read",) else None
        calls.append(ClientCall(f"c{moment % 5}", operation, moment - rng.random(), moment + rng.random(), answer))

    assert judge(calls, MODELS["register"]).verdict == "pass"


@pytest.mark.skipif(not FOLDER.is_dir(), reason="RAFTFRAME_HISTORIES names no folder with Porcupine's test data")
def test_verdicts_are_those_of_porcupine() -> None:
    """The 56 histories come from etcd and from a key-value store."""
    lines = (FOLDER / "verdicts.tsv").read_text(encoding="utf-8").splitlines()[1:]
    expected = {name: verdict == "true" for name, verdict in (line.split("\t") for line in lines)}
    found = {}
    for name in expected:
        history = read_history((FOLDER / name).read_text(encoding="utf-8"))
        model = MODELS["register" if name.startswith("etcd") else "map"]
        found[name] = judge(history.calls, model).verdict == "pass"

    assert found == expected
    assert len(found) == 56
