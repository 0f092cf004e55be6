"""The verdicts of the workloads on single histories."""

from __future__ import annotations

import pytest

from checker import UsageError
from checker.workloads import AtomicCounter, Bank, GrowingSet, KeyValue, Linearizable, Transfers, UniqueIds, Workload
from checker.workloads.clients import ClientReply, ClientState, OperationRequest, WorkloadClient
from checker.workloads.history import CallHistory, HistoryKeeper
from checker.workloads.operations import frozen_result, parse_operation

from .services import Queue

QUEUE = Linearizable(Queue, ["enqueue {new}", "dequeue"])


def problem(workload: Workload, *events: tuple) -> str | None:
    """Return the first violation. An event is (id, operation) for an arrival, or (id, outcome, value) for a reply."""
    keeper, history, requests = HistoryKeeper(workload), CallHistory(), {}
    for number, text, *value in events:
        if value:
            waiting, reply = (
                ClientState("waiting", None, requests[number]),
                ClientReply(number, text, frozen_result(*value)),
            )
            (seen,) = WorkloadClient("c", 1, 1, workload).receive(waiting, reply).outputs
        else:
            seen = requests[number] = OperationRequest("c", number, parse_operation(text))
        move = keeper.advance(history, seen)
        if move.broken:
            return move.broken
        history = move.state
    return None


def in_turn(*calls: tuple[str, object]) -> list[tuple]:
    return [event for at, (text, result) in enumerate(calls, 100) for event in ((at, text), (at, "ok", result))]


@pytest.mark.parametrize(
    ("workload", "earlier", "operation", "right", "wrong"),
    [
        (KeyValue(), [("put x 1", "any")], "get x", "1", None),
        (KeyValue(), [("put x 1", None)], "get y", "", 1),
        (KeyValue(), [("put x 1", None)], "cas x 1 2", True, False),
        (KeyValue(), [("put x 1", None), ("cas x 3 2", False)], "get x", 1, 2),
        (KeyValue(["get", "append"]), [("append x 1", None), ("append x 4", None)], "get x", "14", "41"),
        (KeyValue(["get", "put", "delete"]), [("put x 1", None), ("delete x", None)], "get x", None, 1),
        (AtomicCounter(), [("add 2", None), ("add 3", None)], "read", 5, 3),
        (Bank(), [("credit 5", 5)], "debit 6", False, -1),
        (Bank(), [("credit 5", 5)], "debit 5", 0, "refused: too little"),
        (Transfers(), [], "read", {"x": 3, "y": 17}, {"x": 3, "y": 10}),
        (Transfers(), [], "read", {"x": 0, "y": 20}, {"x": -1, "y": 21}),
        (GrowingSet(), [("add 1", None), ("add 2", None)], "read", {2}, [2, 3]),
        (UniqueIds(), [("generate", [1, "a"])], "generate", [1, "b"], [1, "a"]),
        (QUEUE, [("enqueue 1", None), ("enqueue 2", None)], "dequeue", 1, 2),
    ],
)
def test_a_workload_accepts_only_the_right_result(workload, earlier, operation, right, wrong) -> None:
    assert problem(workload, *in_turn(*earlier, (operation, right))) is None
    assert problem(workload, *in_turn(*earlier, (operation, wrong))).startswith(f"c gets `{operation} => ok")


def test_a_call_with_an_unknown_outcome_takes_effect_late_or_never_but_only_once() -> None:
    unknown = (1, "put x 1"), (1, "unknown", "timeout")

    assert problem(KeyValue(), *unknown, *in_turn(("get x", None), ("get x", 1))) is None
    assert problem(KeyValue(), *unknown, *in_turn(("get x", 1), ("get x", None))) is not None


def test_a_failed_call_has_no_effect_before_or_after_its_reply() -> None:
    put, failed, read = (1, "put x 1"), (1, "failed", "no"), in_turn(("get x", 1))

    assert problem(KeyValue(), put, failed, *read) is not None
    assert problem(KeyValue(), put, *read, failed).startswith("c gets `put x 1 => failed no`")


def test_a_retry_may_take_effect_although_the_other_attempt_has_failed() -> None:
    put = 1, "put x 1"

    assert problem(KeyValue(), put, put, (1, "failed", "no"), *in_turn(("get x", 1))) is None


def test_a_duplicated_request_is_one_call() -> None:
    events = (1, "add 1"), (1, "ok", None), (1, "add 1")

    assert problem(AtomicCounter(), *events, *in_turn(("read", 1))) is None
    assert problem(AtomicCounter(), *events, *in_turn(("read", 2))) is not None


def test_a_result_of_the_wrong_type_names_the_right_one() -> None:
    with pytest.raises(ValueError, match="`cas x 1 2` returns 'OK'; it must return true or false"):
        problem(KeyValue(), *in_turn(("cas x 1 2", "OK")))


def test_a_client_ignores_the_late_reply_to_a_call_that_has_timed_out() -> None:
    client = WorkloadClient("c2", 2, 3, KeyValue())
    second = client.call(client.call(ClientState(), ("get", "x"), "a").state, ("get", "y"), "a").state

    step = client.receive(second, ClientReply(2, "ok", 7))

    assert (second.request.id, step.state, step.outputs) == (5, second, ())


@pytest.mark.parametrize("message", ["ok", {"result": 1}, {"id": 1, "value": 1}])
def test_a_message_to_a_client_must_be_a_reply(message) -> None:
    with pytest.raises(ValueError, match="is no reply: send the `id` of the request"):
        ClientReply.read("c1", message)


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: KeyValue(["get", "putt"]), "no operation 'putt'; did you mean"),
        (lambda: KeyValue(["put"]), "needs a key, the operation get"),
        (lambda: Linearizable(Queue, ["enqeue {new}"]), "Queue has no method 'enqeue'; did you mean"),
        (lambda: Linearizable(Queue, ["enqueue {value}"]), "the placeholder {value}"),
        (lambda: Linearizable(Queue, "dequeue"), "write a list"),
        (lambda: Linearizable(Queue, ["dequeue"], probes=["peek"]), "must be one of the operations"),
    ],
)
def test_a_wrong_argument_of_a_workload_is_refused(make, message) -> None:
    with pytest.raises(UsageError, match=message):
        make()
