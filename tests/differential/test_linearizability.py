"""The compiled search for an order gives the same verdict as the plain one, on random histories of each model."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Any

import pytest
from attrs import evolve

from checker.linearizability import long, short
from checker.linearizability.calls import ClientCall, history_until, without_outcome
from checker.linearizability.judge import judge
from checker.linearizability.models import MODELS, Impossible, SequentialModel, as_tuple
from tests.example_counts import examples

from .plain_linearizability import explain

Rng = random.Random
OPERATIONS: dict[str, Callable[[Rng], tuple[object, ...]]] = {
    "register": lambda rng: rng.choice(
        [("read",), ("write", rng.randrange(3)), ("cas", rng.randrange(3), rng.randrange(3))]
    ),
    "map": lambda rng: rng.choice(
        [("get", rng.choice("xy")), ("put", rng.choice("xy"), rng.choice("ab")), ("append", "x", rng.choice("abc"))]
    ),
    "queue": lambda rng: rng.choice([("enqueue", rng.randrange(3)), ("dequeue",)]),
    "lock": lambda rng: rng.choice([("acquire",), ("release",)]),
    "mutex": lambda rng: rng.choice([("acquire",), ("release",)]),
    "bank": lambda rng: rng.choice([("query",), ("credit", rng.randrange(1, 4)), ("debit", rng.randrange(1, 4))]),
}


def plain_model(name: str, calls: Sequence[ClientCall]) -> SequentialModel:
    """Return the built-in model, but a map whose texts are plain texts."""
    if name != "map":
        return MODELS[name](calls)[1]

    def apply(state: tuple[str, str], operation: tuple[str, ...]) -> tuple[tuple[str, str], str]:
        action, key, *values = operation
        before = state["xy".index(key)]
        if action == "get":
            return state, before
        after = values[0] if action == "put" else before + values[0]
        return ((after, state[1]) if key == "x" else (state[0], after)), None

    return SequentialModel(("", ""), apply)


def random_history(name: str, rng: Rng, clients: int, length: int) -> list[ClientCall]:
    """Return calls that took effect one after the other, and change some of their answers and outcomes."""
    times = dict.fromkeys(range(clients), 0.0)
    found: list[ClientCall] = []
    state, moment = plain_model(name, []).initial, 0.0
    while len(found) < length:
        client = rng.randrange(clients)
        moment = max(moment + 1, times[client])
        call = ClientCall(f"c{client}", OPERATIONS[name](rng), max(times[client], moment - rng.random() * 3))
        ((prepared,), _) = MODELS[name]([call])
        state, answer = plain_model(name, []).apply(state, prepared.operation)
        if answer is Impossible:
            continue
        returned = moment + rng.random() * 3
        times[client] = returned + 0.01
        found.append(evolve(call, returned=returned, answer=answer))
    for _ in range(rng.choice([0, 1, 1, 2])):
        place, other = rng.randrange(len(found)), rng.choice(found)
        wrong: dict[str, Any] = (
            {"operation": other.operation}
            if name in ("lock", "mutex") or rng.random() < 0.3
            else {"answer": other.answer}
        )
        found[place] = evolve(found[place], **wrong)
    return [evolve(call, returned=None, answer=None) if rng.random() < 0.15 else call for call in found]


def is_explained(name: str, calls: Sequence[ClientCall]) -> bool:
    """Check whether the plain search finds an order."""
    prepared, _ = MODELS[name](calls)
    model = plain_model(name, calls)
    return explain(prepared, model.initial, model.apply) is not None


@pytest.mark.parametrize("name", MODELS)
def test_verdicts_are_those_of_the_plain_search(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some calls have no outcome. The shortest wrong beginning and its smallest part are right, too."""
    rng, verdicts = Rng(name), []
    for number in range(120):
        monkeypatch.setattr(short, "LONGEST", 500 * (number % 2))  # the others need the compiled search
        calls = random_history(name, rng, clients=rng.choice([2, 3, 5]), length=rng.choice([4, 8, 12]))
        judgement = judge(calls, MODELS[name])
        verdicts.append(judgement.verdict)

        assert (judgement.verdict == "pass") == is_explained(name, calls), calls
        if judgement.failed is not None:
            found = judgement.failed.explain()
            end = found.last.returned
            assert end is not None
            part = next(part for part in judgement.failed.parts if found.last.called in {call.called for call in part})
            assert found.is_first
            assert not is_explained_part(name, history_until(part, end))
            assert is_explained(name, history_until(calls, end - 1e-9)), (calls, found)
            smallest = {(call.client, call.called) for call in found.smallest}
            assert found.start is None
            rest = [call if (call.client, call.called) in smallest else without_outcome(call) for call in part]
            assert not is_explained_part(name, rest)

    assert 12 < verdicts.count("pass") < 108


@pytest.mark.parametrize("name", ["register", "map", "bank"])
def test_stretches_give_the_verdicts_of_the_whole_search(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A contradiction that was found in a suffix holds with all calls that had returned by its start."""
    rng, in_suffix = Rng(name), 0
    monkeypatch.setattr(short, "LONGEST", 0)
    monkeypatch.setattr(long, "OVERLAP", 2)
    for _ in range(examples(600)):
        calls = random_history(name, rng, clients=rng.choice([2, 3]), length=30)
        monkeypatch.setattr(long, "STRETCH", 1_000)
        whole = judge(calls, MODELS[name])
        monkeypatch.setattr(long, "STRETCH", rng.choice([4, 8]))
        judgement = judge(calls, MODELS[name])

        assert judgement.verdict == whole.verdict, calls
        if judgement.failed is not None and judgement.failed.start is not None:
            found, in_suffix = judgement.failed.explain(), in_suffix + 1
            kept = {(call.client, call.called) for call in found.smallest}
            kept |= {(call.client, call.called) for call in calls if (call.returned or 1e9) <= (found.start or 0)}
            rest = [call if (call.client, call.called) in kept else without_outcome(call) for call in calls]
            monkeypatch.setattr(long, "STRETCH", 1_000)
            assert judge(rest, MODELS[name]).verdict == "fail", calls

    assert (in_suffix > 0) == (name != "bank")


@pytest.mark.parametrize("unknown", [0.0, 0.15, 0.4])
def test_the_short_search_drops_no_choice_that_is_needed(unknown: float) -> None:
    """Calls overlap in bursts, often begin and end at the same time, and a share of them has no outcome."""
    rng = Rng(unknown)
    for _ in range(examples(6_000)):
        calls, state, moment = [], None, 0
        for number in range(10):
            operation, moment = OPERATIONS["register"](rng), moment + rng.choice([0, 1, 4])
            state, answer = plain_model("register", []).apply(state if rng.random() < 0.9 else 0, operation)
            call = ClientCall(f"c{number}", operation, moment - rng.randrange(3), moment + rng.randrange(3), answer)
            calls.append(without_outcome(call) if rng.random() < unknown else call)

        assert (judge(calls, MODELS["register"]).verdict == "pass") == is_explained("register", calls), calls


def test_a_long_call_keeps_the_choices_before_a_write_open() -> None:
    """The first order spends the long write on the first read, but the second read needs it."""
    writes = [(2, 0, 2), (1, 0, 3), (2, 0, 20), (0, 6, 7)]
    calls = [ClientCall(f"c{end}", ("write", value), begin, end) for value, begin, end in writes]
    calls += [ClientCall("reader", ("read",), begin, begin + 1, 2) for begin in (4, 8)]

    assert judge(calls, MODELS["register"]).verdict == "pass"


def test_an_append_does_not_hide_a_guess_before_it() -> None:
    calls = [ClientCall("ann", ("append", "x", "a"), 0), ClientCall("bob", ("append", "x", "b"), 1, 2)]

    assert judge([*calls, ClientCall("bob", ("get", "x"), 3, 4, "ab")], MODELS["map"]).verdict == "pass"


def is_explained_part(name: str, calls: Sequence[ClientCall]) -> bool:
    """Check whether the plain search finds an order of calls that the model has prepared."""
    if MODELS[name] is MODELS["lock"]:
        calls = [evolve(call, operation=as_tuple(call.operation)[:1]) for call in calls]
    return is_explained(name, calls)
