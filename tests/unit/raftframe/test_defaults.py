"""Tests the default options of real servers, which keep a cluster healthy: see `raftframe.options`."""

from __future__ import annotations

import logging
from collections.abc import Hashable

import pytest

from raftframe import Done, DurableState, Entry, Log, Options, Refused
from raftframe.api.app import Applied
from raftframe.comms.parts import EncodedParts
from raftframe.comms.wire import Codec
from raftframe.entries import Command
from raftframe.options import BATCH_BYTES, INFLIGHT, SNAPSHOT_EVERY
from scenarios.raft.builtin.setup import parse_options

from .support import PATIENCE_S, Bench


class Inventory:
    """Counts things in a dict, which `apply` changes in place; with *things*, in an object that has no bytes."""

    def __init__(self, *, has_bytes: bool = True) -> None:
        self.has_bytes = has_bytes

    def initial_state(self) -> dict[Hashable, object]:
        """Nothing is there."""
        return {} if self.has_bytes else {"thing": complex(1, 1)}

    def problem_with(self, operation: Hashable) -> str | None:
        """Everything can be counted."""
        return None

    def apply(self, state: dict[Hashable, int], operation: Hashable) -> Applied:
        """One more."""
        state[operation] = state.get(operation, 0) + 1
        return Applied(state, state[operation])


def ask_alone(bench: Bench, times: int) -> None:
    """Let the server, which is alone, lead, and carry out so many commands, one after the other."""
    bench.lead()
    for serial in range(1, times + 1):
        bench.server.submit(serial % 7, client="c", serial=serial).result(PATIENCE_S)


def test_open_options_are_on_in_real_servers_and_off_in_scenarios() -> None:
    """Options that the user sets stay as they are in both."""
    servers, scenarios = Options(prevote=True).for_servers(), parse_options({"prevote": "on"})
    given = Options(
        sessions=False, transfer=False, pipelining=False, reject_hint=False, batch_bytes=0, snapshot_every=0
    )

    assert servers == Options(
        prevote=True,
        transfer=True,
        pipelining=True,
        inflight=INFLIGHT,
        reject_hint=True,
        sessions=True,
        filter_retries=True,
        batch_bytes=BATCH_BYTES,
        snapshot_every=SNAPSHOT_EVERY,
        snapshot_keeps=SNAPSHOT_EVERY,
    )
    assert scenarios == scenarios.for_servers() == Options(prevote=True).for_scenarios()
    assert given == given.for_servers() == Options().for_scenarios()


def test_a_server_applies_a_retry_once_also_after_a_restart() -> None:
    with Bench(app=Inventory(), options=Options()) as bench:
        ask_alone(bench, 2)

    with Bench(app=Inventory(), options=Options(), stored=bench.store.synced) as again:
        ask_alone(again, 3)

        assert again.server.state.app_state == {1: 1, 2: 1, 3: 1}


def test_a_log_that_was_written_without_sessions_keeps_its_repeated_commands() -> None:
    """Its snapshot can be read back too, although the session has met each serial twice."""
    stored = DurableState(1, None, Log(tuple(Entry(1, Command("old", at % 10 + 1, "x")) for at in range(25))))

    with Bench(app=Inventory(), options=Options(snapshot_every=5), stored=stored, codec=Codec()) as bench:
        ask_alone(bench, 2)
        state = bench.server.state

    assert state.app_state == {"x": 25, 1: 1, 2: 1}
    assert Codec().decode_snapshot(Codec().encode_snapshot(state.snapshot)) == state.snapshot


def test_a_serial_that_comes_again_with_another_operation_is_refused() -> None:
    with Bench(app=Inventory(), options=Options()) as bench:
        ask_alone(bench, 3)

        outcome = bench.server.submit("new", client="c", serial=1).result(PATIENCE_S)

    assert outcome == Refused("request 1 of c was another operation: use a new name or serial")


def test_a_first_read_opens_a_session_once_others_have_closed() -> None:
    app = Inventory()
    app.only_reads = lambda operation: operation == "read"
    with Bench(app=app, options=Options(linearizable_reads=True, most_sessions=1)) as bench:
        ask_alone(bench, 1)
        commands = [("x", "d", 1), ("read", "e", 1), ("y", "e", 2)]

        outcomes = [bench.server.submit(one, client=name, serial=n).result(PATIENCE_S) for one, name, n in commands]

    assert outcomes[-1] == Done(1)


def test_an_ordinary_state_is_cut_into_parts() -> None:
    """Each fits into a message, and together they are the state again."""
    state = {"names": ["ann", "bob"] * 1000, "open": {1, 2, 3}}
    cut = EncodedParts(Codec(), 500)

    parts = cut.parts_of(state)

    assert len(parts) > 10
    assert all(isinstance(part, bytes) and len(part) <= 500 for part in parts)
    assert cut.joined(parts) == state


def test_a_server_takes_snapshots_by_itself_and_begins_again_from_them() -> None:
    """Of an application that knows nothing of snapshots, and changes its state in place."""
    stored = DurableState(
        1, None, Log(tuple(Entry(1, Command("earlier", at, at % 7)) for at in range(1, 2 * SNAPSHOT_EVERY)))
    )
    with Bench(app=Inventory(), stored=stored) as bench:
        ask_alone(bench, 2)
        before = bench.server.state

    with Bench(app=Inventory(), stored=bench.store.synced) as again:
        after = again.server.state

    assert before.snapshot is not None
    assert len(before.log) < stored.log.last_index
    assert after.applied_index == before.snapshot.last_index >= SNAPSHOT_EVERY


def test_a_server_whose_state_has_no_bytes_goes_on_without_snapshots(caplog: pytest.LogCaptureFixture) -> None:
    """A cluster of which every server ended at the same command would be worse than a log that grows."""
    bench = Bench(app=Inventory(has_bytes=False), options=Options(noop=False, snapshot_every=5), codec=Codec())
    with bench, caplog.at_level(logging.WARNING):
        ask_alone(bench, 20)
        state = bench.server.state

    assert (state.applied_index, state.snapshot) == (20, None)
    assert "s1 takes no snapshots" in caplog.text
    assert "a complex is neither a plain value" in caplog.text
