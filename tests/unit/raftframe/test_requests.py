"""No request ends a server: the client learns the cause, and the server goes on."""

from __future__ import annotations

import threading
from contextlib import ExitStack, closing, contextmanager
from decimal import Decimal

import pytest
from attrs import frozen

from raftframe import Command, Configuration, Options, Role, StandardStateMap
from raftframe.api.app import Applied
from raftframe.client import Client, ClientPort, RequestError
from raftframe.client.requests import Answer, response_from, response_payloads
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import UDPComms, loopback_addresses
from raftframe.comms.wire import Codec
from raftframe.effects import AnswerLost, Done, Refused, Timer, Unknown
from raftframe.events import TakeSnapshot
from raftframe.server import Server, Timing
from raftframe.storage.sqlite import SqliteLogStore
from raftframe.timers import ThreadTimers

from .support import PATIENCE_S, Bench, FailingApp, eventually

KEY = ClusterKey.random()
ANSWERS = {"large": "x" * 5_000_000, "nan": float("nan"), "decimal": Decimal(1), "lock": threading.Lock()}


@frozen
class Positive:
    number: int

    def __attrs_post_init__(self):
        assert self.number > 0


def negative():
    made = Positive(1)
    object.__setattr__(made, "number", -1)
    return made


class Counter:
    """Counts its operations. Some of them make its methods raise, or have an answer that cannot be sent."""

    def initial_state(self):
        return 0

    def problem_with(self, operation):
        if operation == "unchecked":
            raise KeyError(operation)
        return "\ud800" * 2_000_000 if operation == "long refusal" else None

    def only_reads(self, operation):
        if operation == "undecided":
            raise KeyError(operation)
        return operation in ("count", "divide")

    def apply(self, state, operation):
        if self.only_reads(operation):
            return Applied(state, state if operation == "count" else 1 // 0)
        return Applied(state + 1, Positive(1) if operation == "object" else ANSWERS.get(operation, state + 1))


@contextmanager
def serving(folder, *, create=True, **comms):
    """Yield a lone leader with a store, a socket and a port, and a client of it."""
    addresses, codec = loopback_addresses(["s1"]), Codec([Positive])
    with ExitStack() as running:
        server = Server(
            "s1",
            Configuration(addresses),
            StandardStateMap(Counter(), Options(sessions=True, snapshots=True, linearizable_reads=True)),
            store=SqliteLogStore(folder / "s1.sqlite", cluster="c", identity="s1", codec=codec, create=create),
            comms=UDPComms("s1", addresses, cluster="c", key=KEY, codec=codec, **comms),
            timers=ThreadTimers(),
            timing=Timing((0.002, 0.004), 0.001),
        )
        server.start()
        running.callback(server.stop)
        port = ClientPort(server, addresses["s1"], cluster="c", key=KEY, codec=codec)
        port.start()
        running.callback(port.stop)
        assert eventually(lambda: server.status().role is Role.LEADER)
        client = Client(addresses, cluster="c", key=KEY, codec=Codec([Unregistered]), opening="count")
        yield server, running.enter_context(closing(client))


@frozen
class Unregistered:
    """A class that only the client's codec knows."""


@pytest.mark.parametrize(
    ("operation", "serial", "cause"),
    [
        (("price", float("nan")), 1, "NaN"),
        (Decimal(1), 1, "a Decimal is neither"),
        ("\ud800", 1, "surrogates"),
        (("put", [1]), 1, "immutable"),
        ("x" * 2_000_000, 1, "only 1048576 are allowed"),
        (negative(), 1, "Positive refuses its attributes"),
        ("x", 1 << 63, "a serial is at most"),
        ("x", [1], "sequence number is at least 1"),
        ("unchecked", 1, "problem_with raised KeyError"),
        ("undecided", 2, "only_reads raised KeyError"),
    ],
    ids=lambda value: ascii(value)[:20],
)
def test_submit_refuses_a_command_that_would_end_the_server(tmp_path, operation, serial, cause):
    with serving(tmp_path) as (server, _client):
        outcome = server.submit(operation, client="ann", serial=serial).result(PATIENCE_S)

        assert isinstance(outcome, Refused)
        assert cause in outcome.reason
        assert server.submit("x", client="bob", serial=1).result(PATIENCE_S) == Done(1)


def test_submit_refuses_a_command_that_the_network_cannot_carry(tmp_path):
    with serving(tmp_path, datagram_bytes=1_000, message_bytes=5_000) as (server, _client):
        outcome = server.submit("x" * 4_900, client="ann", serial=1).result(PATIENCE_S)

    assert "only 4744 are allowed" in outcome.reason


@pytest.mark.parametrize(
    ("operation", "kind", "cause", "count"),
    [
        ("large", AnswerLost, "only 1048576 are allowed", 1),
        ("nan", AnswerLost, "NaN", 1),
        ("lock", AnswerLost, "cannot be copied", 1),
        ("object", AnswerLost, "this client cannot decode its answer", 1),
        ("divide", AnswerLost, "apply raised ZeroDivisionError", 0),
        ("unchecked", Refused, "problem_with raised KeyError", 0),
        ("long refusal", Refused, "???", 0),
        (Unregistered(), Refused, "no class 'Unregistered' was given", 0),
    ],
)
def test_a_client_learns_the_cause_and_the_next_command_is_answered(tmp_path, operation, kind, cause, count):
    with serving(tmp_path) as (_server, client):
        outcome = client.ask(operation, timeout_s=PATIENCE_S)

        assert type(outcome) is kind
        assert cause in outcome.reason
        assert client.ask("count", timeout_s=PATIENCE_S) == Done(count)


@pytest.mark.parametrize("operation", [("put", [1]), "x" * 2_000_000], ids=["mutable", "large"])
def test_a_client_raises_for_a_command_that_no_server_accepts(operation):
    client = Client({"s1": ("127.0.0.1", 9)}, cluster="c", key=KEY, codec=Codec())

    with pytest.raises(RequestError, match="the command cannot enter the log"):
        client.ask(operation)


def test_an_earlier_client_reads_a_lost_answer_as_unknown():
    payloads = response_payloads(Answer("ann", 3, AnswerLost("too large")), Codec())

    responses = [response_from(payload, Codec()) for payload in payloads]

    assert [one.outcome for one in responses if one.serial == 3] == [Unknown()]


@pytest.mark.parametrize("operation", ["large", "nan", "decimal"])
def test_a_snapshot_keeps_the_serial_of_an_answer_that_it_cannot_keep(tmp_path, operation):
    with serving(tmp_path) as (server, _client):
        server.submit(operation, client="ann", serial=1).result(PATIENCE_S)
        server.order(TakeSnapshot())
        assert eventually(lambda: server.state.snapshot is not None)

    with serving(tmp_path, create=False) as (server, client):
        again = server.submit(operation, client="ann", serial=1).result(PATIENCE_S)

        assert isinstance(again, AnswerLost)
        assert client.ask("count", timeout_s=PATIENCE_S) == Done(1)


def test_an_exception_from_applying_a_write_ends_the_server_and_is_logged(caplog):
    with Bench(app=FailingApp()) as bench:
        bench.lead()
        bench.server.submit_with_callback(Command("c1", 1, KeyError), lambda _outcome: None)
        assert eventually(lambda: not bench.server.phase.is_up)

    (record,) = caplog.records
    assert (record.name, record.levelname, record.exc_info[0]) == ("raftframe.server", "ERROR", KeyError)
    assert record.message == "s1 has failed stepping: KeyError: 'as asked'"


def test_an_election_is_logged(caplog):
    caplog.set_level("INFO", "raftframe")

    with Bench() as bench:
        bench.server.fire(Timer.ELECTION)
        bench.settle()

    assert caplog.messages == ["s1 starts an election for term 1", "s1 leads term 1"]
