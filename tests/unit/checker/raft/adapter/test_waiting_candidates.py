"""A candidate's RPC times out if its response cannot arrive, and not before its request has had a chance."""

import asyncio
import inspect
import json
from contextlib import closing, suppress

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.objects.world.network.packets import Datagram
from checker.traces.recorder import MessagesInFlight
from examples import small_raft
from tests.unit.checker.raft.adapter import calling_rafts


class Gathers(small_raft.Server):
    """Each RPC has a connection and a timeout. A candidate counts its votes when all its RPCs have ended."""

    async def start(self):
        self.outbox, self.send = [], lambda *letter: self.outbox.append(letter)
        self.listener = await asyncio.start_server(self.serve, self.name, 7000)
        self.task = asyncio.create_task(self.run())
        return self

    async def run(self):
        while True:
            await asyncio.sleep(0.1)
            self.tick()
            requests, self.outbox = self.outbox, []
            for response in filter(None, await self.call_all(requests)):
                self.receive(*response)

    async def call_all(self, requests):
        return await asyncio.gather(*(self.call(*request) for request in requests))

    async def call(self, peer, message):
        with suppress(OSError, ValueError):
            async with asyncio.timeout(0.2):
                reader, writer = await asyncio.open_connection(peer, 7000)
                with closing(writer):
                    writer.write(json.dumps([self.name, message]).encode() + b"\n")
                    return json.loads(await reader.readline())

    async def serve(self, reader, writer):
        with closing(writer), suppress(OSError, ValueError):
            request, known = json.loads(await reader.readline()), len(self.outbox)
            self.receive(*request)
            if self.outbox[known:]:
                writer.write(json.dumps([self.name, self.outbox.pop()[1]]).encode() + b"\n")

    def propose(self, command):
        if self.role == "leader":
            self.log.append([self.term, command])
            self.save()

    def replicate(self):
        self.outbox.clear()
        super().replicate()


class CallsInTurn(Gathers):
    """A candidate calls one voter after the other."""

    async def call_all(self, requests):
        if self.role == "leader":
            return await super().call_all(requests)
        return [await self.call(*request) for request in requests]


class ChecksItsPort(Gathers):
    """It connects to itself before it starts its timers. That is a greeting, which looks like the start of an RPC."""

    async def run(self):
        await asyncio.sleep(0.2)
        _, writer = await asyncio.open_connection(self.name, 7000)
        writer.close()
        await super().run()


def adapt(program):
    def cluster(names):
        events = {"command": program.propose}
        return ObjectSystem(names, lambda name, _: program(name, names, None).start(), events=events, interleave="none")

    return RaftAdapter(cluster, server=small_raft.server, message=lambda data: json.loads(data)[1], network="tcp")


@pytest.fixture
def play(result_of, tmp_path):
    """Return a function that runs lines as a scenario outside the suite."""

    def play(raft, *lines):
        (tmp_path / "own.scenario").write_text("\n".join(("scenario: own", "system: raft", "", *lines, "")))
        return result_of(raft, f"{tmp_path.name}/own", tmp_path.parent)

    return play


def assert_passes(result):
    assert result.verdict == "pass", (result.reason, result.failure_texts())


def test_a_timeout_does_not_end_the_connect_that_it_starts(play):
    assert_passes(play(adapt(CallsInTurn), "isolate s1", "elect s2", "expect s2.term == 1"))


def test_the_suite_passes_a_candidate_that_calls_in_turn(result_of):
    assert_passes(result_of(adapt(CallsInTurn), "replication/conflicting_entry_is_replaced"))


PROGRAM = f"""from __future__ import annotations
import asyncio, json, os, sys
from contextlib import closing, suppress
from pathlib import Path
ELECTION_TICKS, HEARTBEAT_TICKS = 25, 2
{inspect.getsource(small_raft.Server)}
{inspect.getsource(Gathers).replace("small_raft.", "")}
async def main(name, *names):
    server = await Gathers(name, names, None).start()
    await server.task
asyncio.run(main(*sys.argv[1:]))
"""


def test_the_rpcs_of_a_program_that_polls_time_out(result_of, play, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "node.py").write_text(PROGRAM)
    raft = RaftAdapter(
        "python node.py {name} {all:{name} }",
        command=lambda s, number: s.server.propose(number),
        server=lambda s: small_raft.server(s.server),
        decode=lambda data: json.loads(data)[1],
    )

    without_majority = play(raft, "campaign s2", "campaign s1", "exchange s1 s2 until s1 is leader")

    assert raft.probes.facts.stated.has_timer_work is not None
    assert "s1 is candidate" in without_majority.failure_texts()[0]
    assert_passes(play(raft, "campaign s1", "exchange s1 s2 until s1 is leader", "expect s1.term == 1"))
    assert_passes(result_of(raft, "persistence/vote_survives"))


def test_a_campaign_that_begins_with_connects_is_no_greeting(play):
    raft = adapt(ChecksItsPort)

    assert_passes(play(raft, "elect s1", "expect all.term <= 1"))
    assert raft.probes.facts.timed_greetings


def test_an_election_ends_the_rpcs_that_keep_the_voters_from_answering(play):
    assert_passes(play(calling_rafts.holds_its_lock, "campaign s2", "campaign s3", "elect s1"))


def test_the_error_for_a_request_behind_a_connect_names_the_way_out(play):
    raft, request = adapt(Gathers), "deliver RequestVote s1 -> s2"

    error = " ".join(play(raft, "timeout s1", request).failure_texts()[0].split())

    assert "deliver the `connect` and its `accept` first" in error
    assert_passes(play(raft, "timeout s1", "deliver Other s1 -> s2", "deliver Other s2 -> s1", request))


def test_a_trace_shows_the_result_of_decode_in_place_of_bytes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "node.py").write_text(PROGRAM)
    raft = RaftAdapter(
        "python node.py {name} {all:{name} }",
        command=lambda s, number: s.server.propose(number),
        server=lambda s: small_raft.server(s.server),
        decode=lambda data: {"hello": 7} if data == b"\xff" else json.loads(data)[1],
    )

    sent = MessagesInFlight(raft).send("s1", "s2", Datagram(b"\xff", 1, ("s1", 1)))

    assert (sent.text, sent.own.description().text) == ("Other {hello: 7}", "{hello: 7}")
