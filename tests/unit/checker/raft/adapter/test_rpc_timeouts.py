"""A heartbeat or an election timeout never fires the timeout of an RPC that it has begun."""

import asyncio
import json
import threading
import time
from contextlib import suppress

import pytest
from attrs import evolve

from checker import ObjectSystem, RaftAdapter
from checker.raft.adapter import fault_free
from checker.raft.adapter.facts import Facts
from checker.raft.adapter.fault_free import FaultFreeRun, first_leader
from checker.raft.adapter.timers import timers_ms
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.fair import FairScheduler
from checker.runs.run import Run
from examples import small_raft


class TaskPerFollower(small_raft.Server):
    """A leader calls each follower in a loop of its own, and drops a response that comes after the RPC's timeout."""

    timeout_s = 0.03

    async def start(self):
        self.calls, self.tasks = {}, []
        asyncio.get_running_loop().call_later(1, self.campaign)
        return self

    def campaign(self):
        self.ticks = small_raft.ELECTION_TICKS
        self.tick()

    def replicate(self):
        self.tasks = self.tasks or [*map(self.spawn, self.peers)]

    def spawn(self, peer):
        return asyncio.create_task(self.feed(peer))

    def call(self, peer, answered):
        self.calls[peer] = answered
        self.tell(peer, "append", entries=[*self.log], index=0, log_term=0, commit=self.commit)
        return answered

    async def feed(self, peer):
        while True:
            try:
                await asyncio.wait_for(self.call(peer, asyncio.Event()).wait(), self.timeout_s)
            except TimeoutError:
                del self.calls[peer]
                await asyncio.sleep(0.05)
            await asyncio.sleep(0.2)

    def on_append_reply(self, sender, index, grant):
        if sender in self.calls:
            self.calls.pop(sender).set()
            super().on_append_reply(sender, index, grant)


class ThreadPerFollower(TaskPerFollower):
    def start(self):
        self.calls, self.tasks = {}, []
        threading.Timer(1, self.campaign).start()
        return self

    def spawn(self, peer):
        threading.Thread(target=self.feed, args=[peer]).start()

    def feed(self, peer):
        while True:
            if not self.call(peer, threading.Event()).wait(self.timeout_s):
                del self.calls[peer]
            time.sleep(0.2)


class PollsForEachFollower(TaskPerFollower):
    """Its RPCs have no timeout, and the followers are due at different polls."""

    async def feed(self, peer):
        while peer == "s2":
            for follower in self.peers:
                await asyncio.sleep(0.1)
                self.call(follower, asyncio.Event())


def adapt(program):
    def cluster(names):
        def make(name, node):
            return program(name, names, node.send).start()

        interleave = "locks" if program in (ThreadPerFollower, LoopInAThread) else "none"
        return ObjectSystem(names, make, program.receive, events={"command": program.propose}, interleave=interleave)

    return RaftAdapter(cluster, server=small_raft.server)


def elected(raft, *, gone=(), live=False):
    scheduler = RunScheduler(Run.of(raft, live=live), (), gone)
    scheduler.run.fire(0, "timeout")
    scheduler.settle()
    return scheduler.run, scheduler


@pytest.mark.parametrize(
    ("program", "live"), [(TaskPerFollower, False), (TaskPerFollower, True), (ThreadPerFollower, False)]
)
def test_each_rpc_of_a_heartbeat_is_still_open_after_it(program, live):
    run, scheduler = elected(adapt(program), gone=[2], live=live)
    run.fire(0, "command")

    for _ in range(6):
        run.fire(0, "heartbeat")
        assert set() < {f"s{packet.target + 1}" for packet in run.sent} <= {*run.states[0].calls}
        scheduler.settle()
    assert run.states[1].commit == 1
    run.nodes.close()


@pytest.mark.parametrize("program", [TaskPerFollower, PollsForEachFollower])
def test_a_heartbeat_reaches_all_followers_if_no_rpc_times_out_before(program):
    run, _ = elected(adapt(program))

    run.fire(0, "heartbeat")

    assert sorted(packet.target for packet in run.sent) == [1, 2]


def test_recovery_lets_no_follower_time_out_whose_heartbeat_is_only_later():
    raft = adapt(TaskPerFollower)
    run, scheduler = elected(raft, gone=[2])
    run.fire(0, "heartbeat")
    scheduler.settle()
    fair = FairScheduler(AdapterGuide(raft), run)

    fair.beat()
    fair.fire_timers(0)

    assert [server.role for server in run.states] == ["leader", "follower", "follower"]


class ConnectsForEachRpc(small_raft.Server):
    """It asks for pre-votes, and has the role `waiting` meanwhile."""

    async def start(self, waiting):
        self.waiting, self.send = waiting, lambda *given: asyncio.create_task(self.call(*given))
        self.listener = await asyncio.start_server(self.serve, self.name, 7000)
        asyncio.get_running_loop().call_later(1, self.ask)
        return self

    def ask(self):
        asyncio.get_running_loop().call_later(1, self.ask)
        self.role = self.waiting
        for peer in self.peers:
            self.tell(peer, "pre_vote")

    async def call(self, peer, message):
        with suppress(OSError):
            _, writer = await asyncio.wait_for(asyncio.open_connection(peer, 7000), 0.1)
            writer.write(json.dumps([self.name, message]).encode())
            writer.close()

    async def serve(self, reader, writer):
        if data := await reader.read():
            self.receive(*json.loads(data))
        writer.close()

    def on_pre_vote(self, sender):
        self.tell(sender, "pre_vote_reply", grant=True)

    def on_pre_vote_reply(self, sender, grant):
        TaskPerFollower.campaign(self)


@pytest.mark.parametrize("role", ["precandidate", "follower"])
def test_a_timeout_ends_when_the_server_connects_for_its_pre_votes(role):
    def cluster(names):
        def make(name, _node):
            return ConnectsForEachRpc(name, names, None).start(role)

        return ObjectSystem(names, make, events={"command": ConnectsForEachRpc.propose}, interleave="none")

    raft = RaftAdapter(cluster, server=small_raft.server, message=lambda data: json.loads(data)[1], network="tcp")

    assert first_leader(raft.stepper, ["timeout"]).view("s1").role == "leader"
    unanswered = FaultFreeRun(raft.stepper)
    assert [unanswered.take("s1", "timeout") for _ in range(2)] == [True, True]


class LoopInAThread(TaskPerFollower):
    """Such a loop fires its overdue timers whenever it wakes."""

    def start(self):
        self.loop = asyncio.new_event_loop()
        self.loop.run_until_complete(super().start())
        threading.Thread(target=self.loop.run_forever).start()
        return self

    def receive(self, sender, message):
        self.loop.call_soon_threadsafe(super().receive, sender, message)


def test_a_tick_leaves_no_timeout_of_a_new_rpc_overdue():
    raft = adapt(LoopInAThread)
    run, _ = elected(raft)

    assert any(run.fire(0, "elapse") and run.sent for _ in range(20))
    assert min(timers_ms(raft.system, run.states[0].state)) > 0


def test_an_rpc_timeout_may_be_as_long_as_the_sleep_after_it():
    class Patient(TaskPerFollower):
        timeout_s = 0.2

    assert adapt(Patient).probes.facts.rpc_timeout_ms == 200


class CallsInTurn(TaskPerFollower):
    """One task calls the next follower when the last one has answered."""

    async def feed(self, peer):
        while peer == "s2":
            for follower in self.peers:
                with suppress(TimeoutError):
                    await asyncio.wait_for(self.call(follower, asyncio.Event()).wait(), self.timeout_s)
            await asyncio.sleep(0.2)


def probed(facts):
    return facts.beats_in_turn, facts.rpc_timeout_ms, facts.election_timeout_s


@pytest.mark.parametrize("servers", [2, 3, 5])
@pytest.mark.parametrize("program", [TaskPerFollower, ThreadPerFollower, PollsForEachFollower, CallsInTurn])
def test_shared_probes_on_live_nodes_agree_with_those_on_saved_states(program, servers):
    fast, other = (adapt(program).with_servers(servers).probes.facts for _ in range(2))
    slow = Facts(evolve(other.stated, make_live=None))

    assert probed(fast) == probed(slow)
    assert fast.beats_in_turn == (program is CallsInTurn and servers > 2)


def test_larger_clusters_run_no_probe_of_their_own(monkeypatch):
    raft, sizes, real = adapt(TaskPerFollower), [], fault_free.first_leader
    monkeypatch.setattr(
        fault_free,
        "first_leader",
        lambda one, *given, live: sizes.append(len(one.names)) or real(one, *given, live),
    )

    assert {raft.with_servers(size).probes.facts.rpc_timeout_ms for size in (5, 4, 3)} == {30}
    assert sizes == [3]
