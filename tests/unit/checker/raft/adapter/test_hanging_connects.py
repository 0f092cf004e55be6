"""A real `connect` always ends. The suite does not blame an asyncio Raft whose messages wait behind one."""

import asyncio
import json
import socket
from contextlib import closing, suppress

import pytest

from checker import ObjectSystem, RaftAdapter, Unbounded, check
from checker.raft.operations.scheduler import RunScheduler
from checker.runs.run import Run
from examples import small_raft
from tests.unit.checker.raft.adapter import socket_rafts


class OneSender(small_raft.Server):
    """One task sends to all peers, and connects without a timeout."""

    handled = OSError

    async def start(self):
        self.queues, self.tasks, self.writers, self.send = {}, [], {}, self.post
        self.listener = await asyncio.start_server(self.serve, self.name, 7000)
        return self

    def queue_of(self, peer):
        return "all"

    def post(self, peer, message):
        if (key := self.queue_of(peer)) not in self.queues:
            self.queues[key] = asyncio.Queue()
            self.tasks.append(asyncio.create_task(self.pump(self.queues[key])))
        self.queues[key].put_nowait((peer, json.dumps([self.name, message]).encode() + b"\n"))

    async def pump(self, queue):
        while True:
            peer, line = await queue.get()
            with suppress(self.handled):
                if peer not in self.writers or self.writers[peer].is_closing():
                    _, self.writers[peer] = await asyncio.open_connection(peer, 7000)
                self.writers[peer].write(line)

    async def serve(self, reader, writer):
        with suppress(OSError):
            async for line in reader:
                self.receive(*json.loads(line))


class SenderPerPeer(OneSender):
    def queue_of(self, peer):
        return peer


class DiesOfARefusal(OneSender):
    handled = TimeoutError


class PausesBeforeItReconnects(SenderPerPeer):
    """After the loss of a connection, its sender waits for the next tick."""

    async def start(self):
        self.ticked = asyncio.Event()
        return await super().start()

    def tick(self):
        self.ticked.set()
        super().tick()

    async def pump(self, queue):
        writer = None
        while True:
            peer, line = await queue.get()
            if writer and writer.is_closing():
                writer = self.ticked.clear()
                await self.ticked.wait()
            with suppress(OSError):
                writer = writer or (await asyncio.open_connection(peer, 7000))[1]
                writer.write(line)


def adapt(program):
    def cluster(names):
        events = {"tick": program.tick, "command": program.propose}
        return ObjectSystem(names, lambda name, _: program(name, names, None).start(), events=events, interleave="none")

    def message(data):
        return json.loads(data.splitlines()[-1])[1]

    timers = {"timeout": "tick", "heartbeat": "tick"}
    return RaftAdapter(
        cluster, server=small_raft.server, message=message, events=timers, network="tcp", without=["split_votes"]
    )


CRASH = "timing/crashed_leader_is_replaced"


@pytest.mark.parametrize("name", [CRASH, "partitions/leader_in_the_minority", "replication/empty_follower_catches_up"])
def test_the_suite_ends_a_connect_that_blocks_a_server(result_of, name):
    result = result_of(adapt(OneSender), name)

    assert result.verdict == "pass", (result.reason, result.failure_texts())


def test_the_suite_lets_time_pass_at_a_follower_that_pauses_before_it_reconnects(result_of):
    result = result_of(adapt(PausesBeforeItReconnects), "replication/lost_acknowledgements")

    assert result.verdict == "pass", (result.reason, result.failure_texts())


def test_a_raft_that_cannot_handle_the_refusal_fails(result_of):
    result = result_of(adapt(DiesOfARefusal), CRASH)

    assert "ConnectionRefusedError" in result.failure_texts()[0]


def test_a_file_is_skipped_if_the_refusal_loses_a_message_that_it_delays(result_of):
    result = result_of(adapt(OneSender), "messages/slow_request_of_an_earlier_term")

    assert (result.verdict, "behind a pending connect" in result.reason) == ("skip", True), result.reason


def test_a_connect_that_blocks_nothing_stays_pending(result_of):
    result = result_of(adapt(SenderPerPeer), "elections/bare_majority_of_three")

    assert result.verdict == "pass"
    assert not [event for event in result.replayable_events if str(event).startswith("disconnect")]


def test_an_own_scenario_keeps_its_steps_and_names_the_connect(result_of, tmp_path):
    (tmp_path / "own.scenario").write_text("scenario: own\nsystem: raft\n\ncrash s1\nelect s2\n")

    result = result_of(adapt(OneSender), f"{tmp_path.name}/own", tmp_path.parent)

    assert result.verdict == "fail"
    assert "`disconnect s2 s1`" in result.warnings[0].message


def test_recovery_refuses_a_connect_to_a_server_that_is_gone():
    raft = adapt(OneSender)

    report = check(raft, properties=raft.properties, network="tcp", strategy=Unbounded(runs=8))

    assert [found.reason for found in report.violations] == []


def test_recovery_refuses_a_connect_that_a_crashed_server_has_lost():
    run = Run.of(adapt(OneSender), live=False, network="tcp")
    for server, kind in (0, "crash"), (1, "timeout"):
        run.fire(server, kind)
        RunScheduler(run, ()).settle()
    scheduler = RunScheduler(run, (), gone=[0])

    assert [scheduler.fail_call(1), scheduler.fail_call(1), scheduler.fail_call(2)] == [True, False, False]


class ConnectsInTurn(socket_rafts.ConnectsForEachMessage):
    """Its blocking `connect` has no timeout, so a silent peer holds up the others."""

    def post(self, peer, line):
        with suppress(OSError), socket.create_connection((peer, socket_rafts.PORT)) as connection:
            connection.sendall(line)


class ConnectsTwice(ConnectsInTurn):
    def post(self, peer, line):
        for _ in range(2):
            super().post(peer, line)


@pytest.mark.parametrize("program", [ConnectsInTurn, ConnectsTwice])
def test_recovery_ends_each_blocking_connect_to_a_server_that_is_gone(program):
    raft = socket_rafts.adapt(program, "tcp")
    run = Run.of(raft, network="tcp")
    scheduler = RunScheduler(run, raft.probes.background_kinds, gone=[0])

    with closing(run.nodes):
        assert run.fire(0, "crash") and scheduler.settle() and run.fire(1, "timeout") and scheduler.settle()
        scheduler.give_up_calls()

        assert run.states[2].view.term == 1
