"""The services, replies and topologies follow Maelstrom's documents."""

import pytest

from checker.linearizability.calls import ClientCall
from checker.workloads.clients import FAILED, UNKNOWN
from checker.workloads.maelstrom.protocol import JsonMessage, compact
from checker.workloads.maelstrom.services import CATCH_UP_MS, CATCH_UP_REPLIES, StoreState, serve
from checker.workloads.maelstrom.workloads import WORKLOADS, neighbours_in


def client_of(service):
    states = [StoreState()]

    def call(node, kind, sent_ms=0, **fields):
        step = serve(service, states[-1], JsonMessage(node, compact({"type": kind, "key": "k", **fields}), sent_ms))
        states.append(step.state)
        body = step.sends[0].message.body
        return body.get("code", body.get("value", "ok"))

    return call


def test_cas_creates_a_key_only_on_request():
    call, change = client_of("lin-kv"), {"from": 1, "to": [2]}

    replies = [call("n0", "cas", **change, create_if_not_exists=creates) for creates in (False, True, True)]

    assert [*replies, call("n1", "read")] == [20, "ok", 22, [2]]


@pytest.mark.parametrize(("service", "reply"), [("seq-kv", "ok"), ("lww-kv", 20)])
def test_lww_kv_creates_no_key_in_a_cas(service, reply):
    assert client_of(service)("n0", "cas", to=1, create_if_not_exists=True) == reply


@pytest.mark.parametrize(("service", "sees_own_writes"), [("seq-kv", True), ("lww-kv", False)])
def test_a_weak_store_is_stale_and_catches_up(service, sees_own_writes):
    call, written, own, other = client_of(service), [*range(100, 140)], [], []

    for value in written:
        call("n0", "write", value=value)
        own.append(call("n0", "read"))
        other.append(call("n1", "read"))

    assert (own == written) == sees_own_writes
    assert sorted(other) == other != written
    assert [call("n2", "read", sent_ms) for sent_ms in [*range(CATCH_UP_REPLIES), CATCH_UP_MS]][-1] == written[-1]


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        ({"type": "read"}, "must have the type read_ok"),
        ({"type": "read_ok"}, "lacks the key value"),
        ({"type": "read_ok", "value": "1"}, "must be an integer"),
        ({"type": "read_ok", "value": 1, "node": "n0"}, "no key node"),
        ({"type": "read_ok", "value": 1, "msg_id": None}, "msg_id of read_ok must be an integer"),
        ({"type": "read_ok", "value": 1, "msg_id": "n0-1"}, "msg_id of read_ok must be an integer"),
    ],
)
def test_a_malformed_reply_is_rejected(body, problem):
    with pytest.raises(ValueError, match=problem):
        WORKLOADS["g-counter"]().outcome_of(("read",), body)


@pytest.mark.parametrize(("code", "outcome"), [(11, FAILED), (11.0, UNKNOWN), (True, UNKNOWN), ("11", UNKNOWN)])
def test_an_error_has_no_schema_and_only_an_integer_code_is_definite(code, outcome):
    body = {"type": "error", "code": code, "msg_id": None, "leader": "n0"}

    assert WORKLOADS["g-counter"]().outcome_of(("read",), body)[0] == outcome


def test_a_counter_may_include_any_indefinite_adds():
    calls = [ClientCall("c1", ("add", 1), 1, 2), ClientCall("c2", ("add", 4), 3), ClientCall("c3", ("add", -2), 4)]

    accepted = [value for value in range(-9, 9) if not WORKLOADS["pn-counter"]().disagreement(calls, {"n0": value})]

    assert accepted == [-1, 1, 3, 5]


@pytest.mark.parametrize(
    ("topology", "expected"),
    [("grid", "db eca b ae bd"), ("line", "b ac bd ce d"), ("tree3", "bcd ae a a b"), ("tree", "bc ade a b b")],
)
def test_a_topology_has_these_neighbours(topology, expected):
    assert [*map("".join, neighbours_in(topology, "abcde").values())] == expected.split()


def test_a_line_of_one_node_has_no_entry():
    assert (neighbours_in("line", ["n0"]), neighbours_in("grid", ["n0"])) == ({}, {"n0": []})
