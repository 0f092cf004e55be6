"""Scenarios and validation keep their nodes running. Replays from saved states are the slow twin."""

import asyncio
from collections import Counter

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.model.forward import ForwardRun
from checker.objects.steps.driver import NodeDriver
from checker.raft.adapter.trial import run_trial
from checker.views import render_html
from examples import small_raft, threaded_raft
from scenarios.raft.adapter.cluster import AdaptedCluster
from scenarios.runner.cluster.trace_recorder import TraceRecorder
from tests.unit.checker.raft.adapter import timed_rafts


def adapt(module, program):
    return RaftAdapter(lambda names: module.cluster(names, program), server=module.server)


class CommitsInTick(small_raft.Server):
    def advance_commit(self):
        pass

    def tick(self):
        if self.role == "leader":
            super().advance_commit()
        super().tick()


class ReadsInTick(small_raft.Server):
    inbox = ()

    def receive(self, sender, message):
        self.inbox += ((sender, message),)

    def tick(self):
        inbox, self.inbox = self.inbox, ()
        for sender, message in inbox:
            super().receive(sender, message)
        if not inbox:
            super().tick()


class ChecksAFlag(threaded_raft.Server):
    """Its election timer fires in vain after a heartbeat."""

    has_heard = False

    def on_append(self, *arguments, **fields):
        super().on_append(*arguments, **fields)
        self.has_heard = True

    def stand(self):
        if self.has_heard:
            self.has_heard = False
            self.reset_timer()
        else:
            super().stand()


@pytest.mark.parametrize("program", [small_raft.Server, CommitsInTick, ReadsInTick])
def test_validation_on_live_nodes_learns_the_same_as_on_saved_states(program):
    raft = adapt(small_raft, program)

    live = run_trial(raft.stepper, raft.features, raft.probes.live)

    assert not any(view.commit for view in raft.stepper.reader._servers.values()), "it fell back to saved states"
    assert live == run_trial(raft.stepper, raft.features)
    assert ("timer" in live.worked) == (program is not small_raft.Server)


@pytest.mark.parametrize(("program", "name"), [(threaded_raft.Server, "Server.stand"), (ChecksAFlag, None)])
def test_only_a_callback_that_always_campaigns_is_the_election_timer(program, name):
    assert adapt(threaded_raft, program).probes.facts.election_timer == name


def test_running_threads_give_the_trace_of_replays_with_far_fewer_events(result_of, monkeypatch):
    file, events, handle = "persistence/replaced_entries_stay_replaced", Counter(), NodeDriver.handle
    monkeypatch.setattr(NodeDriver, "handle", lambda driver, *rest: events.update([driver]) or handle(driver, *rest))
    fast, slow = (adapt(threaded_raft, threaded_raft.Server) for _ in range(2))
    fast.validate()
    slow.validate()
    events.clear()

    forward, forward_events = result_of(fast, file), events.total()
    monkeypatch.setattr(ForwardRun, "is_on", False)
    monkeypatch.setattr(ObjectSystem, "pending_timers", lambda *_: ())
    monkeypatch.setattr(AdaptedCluster, "recorder_class", TraceRecorder)
    replayed = result_of(slow, file)

    assert forward.verdict == "pass"
    assert forward.log_steps == replayed.log_steps
    assert 2 * forward_events < events.total() - forward_events


def test_a_page_does_not_replay_a_waiting_server_for_each_step(result_of, monkeypatch):
    raft, starts, begin = timed_rafts.adapt("wait_for", restarts=True), [], NodeDriver.begin
    trace = result_of(raft, "replication/entries_keep_their_order").trace
    monkeypatch.setattr(NodeDriver, "begin", lambda driver, node: starts.append(node) or begin(driver, node))

    render_html(trace)

    assert 3 * len(starts) < len(trace.steps)


def test_the_suite_stops_waiting_for_an_asyncio_raft_that_keeps_raising(result_of, monkeypatch):
    monkeypatch.setattr(timed_rafts.WaitsForAnEvent, "on_append_reply", lambda *_, **__: 1 / 0)

    result = result_of(timed_rafts.adapt("wait_for", restarts=True), "clients/client_finds_the_new_leader")

    assert result.cause.check == "no_handler_error"
    assert sum("raised" in step.marks for step in result.trace.steps) < 100


@pytest.mark.parametrize("steps", [18, 200])
def test_the_suite_pauses_event_loops_only_early_in_a_run(result_of, monkeypatch, steps):
    async def receive(server, sender, message):
        await asyncio.sleep(0)
        small_raft.Server.receive(server, sender, message)

    monkeypatch.setattr(timed_rafts.WaitsForAnEvent, "receive", receive, raising=False)
    monkeypatch.setattr("scenarios.raft.adapter.cluster.STEPS_WITH_PAUSES", steps)

    result = result_of(timed_rafts.adapt("wait_for", restarts=True), "elections/heartbeats_keep_the_term")

    assert result.verdict == "pass"
    assert f"event loops pause only in the first {steps} steps" in result.fault_model
    assert (max(place for place, step in enumerate(result.trace.steps) if "pauses" in step.name) < 18) == (steps == 18)
