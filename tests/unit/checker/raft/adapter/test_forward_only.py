"""No event that a server has executed is discarded. The slow twin looks ahead on saved states."""

from functools import partial

import pytest

from checker import ObjectSystem, RaftAdapter, UsageError
from checker.model.system import EVENT_IGNORED, Local, as_steps
from checker.raft.adapter.fault_free import first_leader
from checker.raft.adapter.live import _MomentSystem
from checker.raft.adapter.timers import MOST_TICKS
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from examples import small_raft
from scenarios.raft.adapter.cluster import AdaptedCluster
from scenarios.runner import run_file
from tests.unit.checker.raft.adapter.forward_walks import KINDS, walk
from tests.unit.checker.raft.adapter.ordinary_rafts import AsksAgain
from tests.unit.checker.raft.adapter.stubborn_raft import Stubborn


class BusyServer(small_raft.Server):
    """s3 is a learner. A leader takes one command at a time, and counts the others."""

    refusals = answered = 0

    def tick(self):
        if self.name != "s3":
            super().tick()

    def on_vote_reply(self, sender, grant):
        super().on_vote_reply(sender, grant and sender != "s3")

    def propose(self, command):
        if self.commit == len(self.log) or self.log[-1][0] < self.term:
            super().propose(command)
        else:
            self.refuse(command)

    def refuse(self, _command):
        self.refusals += 1

    def advance_commit(self):
        self.match["s3"] = 0
        super().advance_commit()
        for term, command in self.log[self.answered : self.commit]:
            if term == self.term:
                self.reply({"command": command})
        self.answered = self.commit


class ConfirmsRefusals(BusyServer):
    def refuse(self, command):
        self.reply({"command": command})


class QueuesCommands(BusyServer):
    queued = ()

    def refuse(self, command):
        self.queued += (command,)

    def advance_commit(self):
        super().advance_commit()
        if self.queued and self.commit == len(self.log):
            command, self.queued = self.queued[0], self.queued[1:]
            self.propose(command)


class PollsItsInbox(BusyServer):
    inbox = ()

    def receive(self, sender, message):
        self.inbox += ((sender, message),)

    def tick(self):
        inbox, self.inbox = self.inbox, ()
        for sender, message in inbox:
            super().receive(sender, message)
        if not inbox:
            super().tick()


def adapt(program=BusyServer, **options):
    names = "s1", "s2", "s3"

    def make(name, node):
        server = program(name, names, node.send)
        server.reply = node.reply
        return server

    events = {"tick": program.tick, "command": program.propose}
    options = {"server": fields, "reply": dict, **options}
    return RaftAdapter(ObjectSystem(names, make, on_message=program.receive, events=events), **options)


def fields(server):
    return small_raft.server(server) | {"members": ["s1", "s2"], "learners": ["s3"]}


def ticks_left(server):
    return 0 if server.name == "s3" else small_raft.ticks_left(server)


busy, confirming, queueing = adapt(), adapt(ConfirmsRefusals), adapt(QueuesCommands)
answering = adapt(server=lambda one: fields(one) | {"open_requests": one.log[one.commit :]})


def replays_in_a_walk(raft, monkeypatch, kinds=KINDS):
    raft.validate()
    run, replays, return_to = Run.of(raft), [], _MomentSystem.return_to
    monkeypatch.setattr(_MomentSystem, "return_to", lambda *given: replays.append(given) or return_to(*given))
    list(walk(run, kinds))
    run.nodes.close()
    return len(replays)


def play(tmp_path, system, lines):
    (file := tmp_path / "one.scenario").write_text("scenario: one\n\n" + "\n".join(lines))
    (result,) = run_file(file, system=f"{__name__}:{system}").instances
    return result


def test_live_servers_replay_nothing(monkeypatch):
    assert replays_in_a_walk(adapt(ticks_left=ticks_left), monkeypatch) == 0
    assert replays_in_a_walk(adapt(), monkeypatch) > 0


def test_a_poller_that_tells_its_work_replays_less(monkeypatch):
    kinds = ["timeout", "heartbeat", "timer", "timer"]
    telling = adapt(PollsItsInbox, has_timer_work=lambda server: bool(server.inbox))

    assert 2 * replays_in_a_walk(telling, monkeypatch, kinds) < replays_in_a_walk(
        adapt(PollsItsInbox), monkeypatch, kinds
    )
    assert telling.probes.background_kinds == ("timer",)


def test_an_exception_in_has_timer_work_names_the_argument():
    with pytest.raises(UsageError, match="has_timer_work= raised AttributeError"):
        adapt(PollsItsInbox, has_timer_work=lambda server: server.mailbox).validate()


def test_only_the_steps_that_a_look_ahead_discards_are_marked_as_ignored():
    run, ignored = Run.of(busy, live=False), set()
    for _ in walk(run):
        for name, server in zip(busy.actors, run.states, strict=True):
            for event in map(Local, ("timeout", "heartbeat", "command")):
                steps = as_steps(busy.step(name, server, event))
                effective = tuple(step for step in steps if EVENT_IGNORED not in step.marks)
                assert effective == busy.probes.facts.original.step(name, server, event)
                ignored |= {event.kind} if effective != steps else set()
    assert ignored == {"timeout", "command"}


class HasATimerForEachFollower(small_raft.Server):
    def tick(self):
        if self.role != "leader":
            return super().tick()
        self.ticks = (self.ticks + 1) % len(self.peers)
        return self.tell(self.peers[self.ticks], "append", entries=[], index=0, log_term=0, commit=0)


class HasSlowVoters(small_raft.Server):
    pause = 0

    def tick(self):
        self.pause = 0 if self.name == "s1" or self.role == "leader" else (self.pause + 1) % 12
        if not self.pause:
            super().tick()


class CampaignsAfterAWrite(small_raft.Server):
    writes = 0

    def time_out(self):
        self.writes += 1

    def write(self):
        if not self.writes:
            return False
        self.writes, self.ticks = self.writes - 1, small_raft.ELECTION_TICKS
        return self.tick()


def with_a_write(names):
    program = CampaignsAfterAWrite
    events = {"timeout": program.time_out, "heartbeat": program.replicate, "command": program.propose}
    options = {"events": events | {"write": program.write}, "unbounded": ["write"]}
    return ObjectSystem(names, lambda name, node: program(name, names, node.send), program.receive, **options)


UNUSUAL = {
    program.__name__: partial(small_raft.cluster, program=program)
    for program in (HasATimerForEachFollower, HasSlowVoters, Stubborn, AsksAgain)
} | {"CampaignsAfterAWrite": with_a_write}


@pytest.mark.parametrize("system", UNUSUAL.values(), ids=UNUSUAL)
def test_unusual_timers_give_the_steps_of_looking_ahead(system):
    stepper = RaftAdapter(system, server=small_raft.server).stepper
    (campaign,) = stepper.step("s1", stepper.initial("s1"), Local("timeout"))
    cluster = first_leader(stepper, ["timeout"])
    cases = [("s1", campaign.state, "timeout"), ("s2", cluster.server("s2"), "timeout")]

    for name, server, kind in (*cases, ("s1", cluster.server("s1"), "heartbeat")):
        assert stepper.step(name, server, Local(kind)) == stepper.facts.original.step(name, server, Local(kind)) != ()


def test_a_refusal_that_open_requests_shows_is_a_step_without_a_heartbeat(tmp_path):
    result = play(tmp_path, "answering", ["elect s1", "event command s1", "try client c2 write to s1"])
    cluster = first_leader(answering.stepper)
    cluster.take("s1", "command")

    assert EVENT_IGNORED in result.trace.steps[-2].marks  # the last one is the note of `try`
    assert answering.step("s1", cluster.server("s1"), Local("command", 1)).sends == ()


def test_saved_states_repeat_the_moves_of_live_servers():
    live, saved = Run.of(busy), Run.of(busy, live=False)
    list(walk(live))

    assert all(repeat_move(saved, move) for move in live.moves)
    assert saved.counts.marks == live.counts.marks
    assert [(s.view, s.ticks, s.refusals) for s in saved.states] == [(s.view, s.ticks, s.refusals) for s in live.states]
    assert saved.states[0].refusals > 0
    live.nodes.close()


def test_an_ignored_event_is_a_move_but_no_success():
    run = Run.of(busy, live=False)

    assert not run.fire(2, "timeout")
    assert [move.kind for move in run.moves] == ["timeout"]


@pytest.mark.parametrize("line", ["event command s1", "client c2 write to s1"])
def test_a_leader_that_confirms_a_refused_command_violates_linearizability(tmp_path, line):
    result = play(tmp_path, "confirming", ["elect s1", "event command s1", line])

    assert "s1 confirmed command 1, which it has not committed" in str(result.failures)


def test_a_command_that_the_leader_appends_much_later_is_no_violation(tmp_path):
    lines = ["elect s1", "event command s1", "event command s1", "exchange", "expect s1.answered == 2"]

    assert play(tmp_path, "queueing", lines).verdict == "pass"


def test_the_scheduler_of_a_scenario_fires_only_the_timer_whose_turn_it_is(tmp_path, monkeypatch):
    tried, outcomes = set(), AdaptedCluster.outcomes
    monkeypatch.setattr(AdaptedCluster, "outcomes", lambda *given: tried.add(given[1:]) or outcomes(*given))

    assert play(tmp_path, "busy", ["eventually s1 is leader"]).verdict == "pass"
    assert {name for name, event in tried if event == Local("timeout")} == {"s1"}


class CampaignsOnce(small_raft.Server):
    def tick(self):
        if self.role != "candidate":
            super().tick()


def test_a_server_that_has_ignored_its_timers_is_not_probed_again(monkeypatch):
    run, events, take = Run.of(adapt(CampaignsOnce, trial=False)), [], _MomentSystem.take
    assert [run.fire(0, "timeout") for _ in range(2)] == [True, False]
    monkeypatch.setattr(_MomentSystem, "take", lambda *given: events.append(given) or take(*given))

    has_worked, ticks_for_work = run.fire(0, "timer"), len(events)
    run.fire(0, "timeout")

    run.nodes.close()
    assert (has_worked, ticks_for_work) == (False, 0)
    assert small_raft.ELECTION_TICKS < len(events) < MOST_TICKS


def test_a_server_that_has_ignored_its_timers_still_takes_its_own_event_expire():
    def cluster(names):
        events = {"tick": CampaignsOnce.tick, "command": CampaignsOnce.propose}
        events["expire"] = lambda server: setattr(server, "has_expired", True)
        return ObjectSystem(
            names, lambda name, node: CampaignsOnce(name, names, node.send), CampaignsOnce.receive, events=events
        )

    raft = RaftAdapter(cluster, server=small_raft.server, trial=False)
    candidate = raft.step("s1", raft.initial("s1"), Local("timeout")).state
    silent = raft.step("s1", candidate, Local("timeout")).state

    assert [step.state.has_expired for step in as_steps(raft.step("s1", silent, Local("expire")))] == [True]
