"""Sampled runs on live nodes: what they draw, what they notice, and what a pass needs."""

import itertools
import re
import sys
import time
from contextlib import nullcontext, suppress

import pytest

from checker import (
    Bounds,
    Deliver,
    ObjectSystem,
    PipeSystem,
    RaftAdapter,
    Send,
    Step,
    StepRule,
    Unbounded,
    UsageError,
    check,
    open_cluster,
    promised_properties,
)
from checker.model.properties import ExactProperties
from checker.raft.adapter.builtin import adapt
from checker.runs.replaying import repeat_move
from checker.runs.run import Found
from checker.search.facts import Shortfall
from checker.simulation.guide import Inconclusive
from checker.simulation.recovery import FaultEnding
from checker.simulation.variants import Mode
from examples import small_raft
from examples.small_raft import Server, server
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp
from tests.clocks import clock_ending_in, ticking_clock
from tests.differential.sampling import new_run, open_variant
from tests.unit.checker.ledgers import Ledger
from tests.unit.checker.pipes import gossip
from tests.unit.checker.raft.adapter import calling_rafts
from tests.unit.checker.verdicts import passes_so_far


def adapted(program=Server, **arguments):
    return RaftAdapter(lambda names: small_raft.cluster(names, program), server=server, **arguments)


def search(raft, runs=30, seed=0, **arguments):
    return check(raft, properties=raft.properties, strategy=Unbounded(runs=runs, seed=seed), **arguments)


# Sizes and settings


class HalfIsEnough(Server):
    def is_majority(self, count):
        return 2 * count >= len(self.peers) + 1


def test_a_bug_that_needs_an_even_number_of_servers_is_found():
    found = search(adapted(HalfIsEnough), seed=1).violations[0]

    assert len(found.space.system.actors) in (2, 4)


@pytest.mark.usefixtures("no_core")
def test_a_number_of_servers_that_was_named_stays():
    report = search(adapted(HalfIsEnough, servers=3), runs=12)

    assert (passes_so_far(report), report.sampling.sizes) == (True, (3,))


def three_only(names):
    assert len(names) == 3
    return small_raft.cluster(names)


class OneOfThree(Server):
    def __init__(self, name, names, send):
        assert len(names) == 3
        super().__init__(name, names, send)


@pytest.mark.parametrize(
    "cluster", [three_only, lambda names: small_raft.cluster(names, OneOfThree)], ids=["system", "server"]
)
@pytest.mark.usefixtures("no_core")
def test_a_system_that_cannot_be_made_in_other_sizes_keeps_its_own(cluster):
    report = search(RaftAdapter(cluster, server=server), runs=12)

    assert (passes_so_far(report), report.sampling.sizes) == (True, (3,))
    assert re.search(r"does not start with \d: .*AssertionError.*--servers 3", report.not_explored)


@pytest.mark.usefixtures("no_core")
def test_no_server_is_left_out_that_a_property_of_the_user_may_name():
    raft = adapted()

    def s3_is_sane(servers):
        return servers["s3"].term >= 0

    report = check(raft, properties=[*raft.properties, s3_is_sane], strategy=Unbounded(runs=40))

    assert passes_so_far(report)
    assert min(report.sampling.sizes) == 3 < max(report.sampling.sizes)


def with_settings():
    def cluster(names, careless, label):
        return small_raft.cluster(names, small_raft.CarelessServer if careless else Server)

    return RaftAdapter(cluster, server=server, servers=3, settings={"careless": [False, True], "label": ["a", "b"]})


def test_a_bug_that_needs_a_setting_is_found_without_the_other_settings():
    raft, strategy = with_settings(), Unbounded(runs=400, seed=3, workers=1)

    # The clock stands still, or a busy machine would end the shrinking before it reaches the settings.
    found = check(raft, properties=raft.properties, strategy=strategy, clock=lambda: 0.0).violations[0]

    assert found.space.system.arguments.chosen_settings == {"careless": True}
    assert found.trace.about["settings"] == "careless=True"


@pytest.mark.parametrize(
    ("values", "message"), [({"carless": True}, "did you mean `?'?careless"), ({"label": "c"}, "has no value 'c'")]
)
def test_an_unknown_setting_is_refused(values, message):
    with pytest.raises(UsageError, match=message):
        with_settings().with_settings(values)


def test_a_pass_names_the_values_that_no_run_had():
    report = search(with_settings(), runs=1)

    assert report.sampling.never_drawn == ("careless=True", "label=b")
    assert "no run had the settings careless=True, label=b; allow more runs" in report.warnings


def test_a_pass_names_no_value_that_a_run_had():
    assert search(with_settings().with_settings({"careless": False}), runs=80).sampling.never_drawn == ()


@pytest.mark.parametrize("seed", range(3))
def test_few_runs_on_a_pipe_have_each_value_of_a_setting(seed, tmp_path):
    system = PipeSystem([sys.executable, gossip.__file__, str(tmp_path / "lines")])

    assert check(system, strategy=Unbounded(runs=60, seed=seed)).sampling.never_drawn == ()


@pytest.mark.parametrize("settings", [["prevote"], {"prevote": True}, {"prevote": []}, {"a b": [1]}, {"x": [object()]}])
def test_settings_that_cannot_be_drawn_or_written_are_refused(settings):
    with pytest.raises(UsageError, match="setting"):
        adapted(settings=settings)


# What is noticed


class VotesForAnyLog(Server):
    def is_up_to_date(self, index, log_term):
        return True


def test_a_broken_rule_of_figure_2_fails_with_a_short_run():
    report = check(
        adapted(VotesForAnyLog, servers=3), properties=ExactProperties(), strategy=Unbounded(runs=25, recovery=False)
    )

    (found,) = report.violations
    assert (found.property, len(found.schedule) <= 8) == ("election_restriction", True)
    assert "voted for a candidate with an older log" in found.reason


class RecordsItsLeader(Server):
    def on_append(self, sender, **fields):
        self.vote = sender
        super().on_append(sender, **fields)


class ForgetsItsVoteForItsLeader(Server):
    def on_append(self, sender, **fields):
        self.vote = None
        super().on_append(sender, **fields)


@pytest.mark.parametrize("mode", [Mode.FAST, Mode.STEPPED])
@pytest.mark.parametrize("program", [RecordsItsLeader, ForgetsItsVoteForItsLeader])
def test_a_server_that_records_its_leader_as_its_vote_may_grant_it_that_vote(program, mode):
    raft = adapted(program)
    run = new_run(open_variant(raft, raft.properties), 0, mode)
    run.fire(1, "timeout")
    run.fire(2, "timeout")
    late_request = run.sent[-1]
    for ends in (2, 0), (0, 2), (2, 1):  # a request, its vote, and a heartbeat
        run.deliver([one for one in run.flight if (one.source, one.target) == ends][-1])

    with nullcontext() if program is RecordsItsLeader else pytest.raises(Found, match="one_vote_per_term"):
        run.deliver(late_request)

    assert run.states[1].view.vote == "s3"


class ForgetsToCount(Server):
    """It commits its first entry only together with the second."""

    def advance_commit(self):
        if len(self.log) > 1:
            super().advance_commit()


def without_index(message):
    return {name: value for name, value in message.items() if name in ("type", "term", "grant")}


@pytest.mark.parametrize("message", [None, without_index], ids=["index", "no index"])
def test_a_log_must_commit_without_a_further_command(message):
    raft = adapted(ForgetsToCount, trial=False, message=message)
    variant = open_variant(raft)
    run = new_run(variant, 0)
    run.fire(0, "timeout")
    while run.flight:
        run.deliver(next(iter(run.flight)))
    run.fire(0, "command")

    stuck = variant.guide.recovery_problem(run, FaultEnding(loses_messages=False, gone=None, seed=0))

    assert (stuck.demand, stuck.about["waiting"]) == ("commit", "s1")


@pytest.mark.usefixtures("no_core")
def test_the_run_of_a_stuck_cluster_ends_with_one_turn_of_its_loop():
    found = search(adapted(ForgetsToCount, servers=3, trial=False, without=["clock"])).violations[0]

    loop = [step.name.split()[0] for step in found.trace.steps[found.trace.loop :]]
    assert (found.property, sorted(loop)) == ("recovers", ["deliver"] * 4 + ["heartbeat"])
    assert len(found.schedule) <= 20


class IgnoresOlderLogs(Server):
    """It does not learn the term of a candidate that it would refuse."""

    def receive(self, sender, message):
        if message["type"] != "request_vote" or self.is_up_to_date(message["index"], message["log_term"]):
            super().receive(sender, message)


@pytest.mark.parametrize("lead", [2, 60])
def test_the_only_server_that_can_win_stands_until_its_term_has_caught_up(lead):
    variant = open_variant(adapted(IgnoresOlderLogs, trial=False))
    run = new_run(variant, 0)
    for event in "timeout", "command":
        run.fire(0, event)
        while packet := next((one for one in run.flight if one.target != 2), None):
            run.deliver(packet)
    for _ in range(1 + lead):
        run.fire(2, "timeout")

    stuck = variant.guide.recovery_problem(run, FaultEnding(loses_messages=True, gone=0, seed=0))

    assert (stuck, run.states[1].role) == (None, "leader")


@pytest.mark.parametrize(("events", "is_gone"), [([], True), (["remove s2"], False)])
def test_a_raft_with_membership_must_do_without_a_server_until_a_change_is_asked_for(events, is_gone):
    variant = open_variant(adapt(Options(membership=True)))
    run = new_run(variant, 0)
    for event in "timeout", "heartbeat", *events:
        assert run.fire(0, event)
        while run.flight:
            run.deliver(next(iter(run.flight)))

    stuck = variant.guide.recovery_problem(run, FaultEnding(loses_messages=True, gone=2, seed=0))

    assert (stuck, run.states[2].is_up) == (None, not is_gone)


def stuck_built_in(options, rules):
    system = open_cluster(StandardStateMap(RecordingApp(), options, mixin=rules), operations={"x": "x", "read": "read"})
    report = check(system, properties=promised_properties(system), strategy=Unbounded(runs=100))
    return report.violations[0].trace.about["demand"]


class RefusesChanges:
    def problem_with_newcomers(self, state, change):
        return "not today"


def test_a_change_of_members_must_succeed():
    assert stuck_built_in(Options(membership=True), RefusesChanges) == "change"


@pytest.mark.parametrize(("lost", "demand"), [("read", "read"), ("nothing", None)])
def test_each_of_several_reads_must_succeed(lost, demand):
    builtin = adapt(Options(linearizable_reads=True))
    read_server, read_message, read_reply = (
        builtin.arguments.stated.server,
        builtin.arguments.stated.message,
        builtin.arguments.reply,
    )

    def reply(output):
        answer = read_reply(output)
        return None if answer and answer.get(lost) == 1 else answer

    raft = RaftAdapter(
        builtin.system, server=read_server, message=read_message, reply=reply, features=["reads"], trial=False
    )
    variant = open_variant(raft)
    variant.guide.followers_answer_reads = True

    stuck = variant.guide.recovery_problem(new_run(variant, 0), FaultEnding(loses_messages=True, gone=None, seed=0))

    assert (stuck and stuck.demand) == demand


# Properties on live nodes


class Tally:
    def __init__(self, name, node):
        self.count = 0

    def up(self):
        self.count += 1

    def down(self):
        self.count -= self.count > 2


def test_a_rule_that_reads_the_state_before_a_step_gets_that_state():
    system = ObjectSystem(["a"], Tally, events={"up": Tally.up, "down": Tally.down})
    rule = StepRule(
        "grows", lambda _actor, before, _event, step: "it fell" if step.state.count < before.count else None
    )

    report = check(
        system, properties=[rule], bounds=Bounds({"restarts": 0, "power_failures": 0}), strategy=Unbounded(runs=20)
    )

    assert [action.kind for action in report.violations[0].schedule] == ["up", "up", "up", "down"]


def test_a_finding_that_does_not_repeat_is_shown_and_called_so():
    calls = itertools.count()

    def fails_once(states):
        return "only this once" if next(calls) == 9 else None

    first, found = check(Ledger(), properties=[fails_once], strategy=Unbounded(runs=20)).violations

    assert (first.property, first.is_confirmed) == ("fails_once", False)
    assert "the run that breaks fails_once does not happen again" in found.reason
    assert "only this once" in found.reason
    assert found.schedule


class SendsTwins(Ledger):
    def step(self, actor, state, event):
        return Step(event.message) if isinstance(event, Deliver) else Step(state, (Send("b", 1), Send("b", 2)))

    def describe_message(self, message):
        return "Payment"


def test_a_repeated_run_takes_the_same_one_of_two_messages_that_read_alike():
    variant = open_variant(SendsTwins())
    run = new_run(variant, 0)
    run.fire(0, "pay")
    run.deliver([*run.flight][1])

    again = new_run(variant, 0)

    assert all(repeat_move(again, move) for move in run.moves)
    assert again.states[1] == 2


# What a pass needs


class Sleeper(Ledger):
    def step(self, actor, state, event):
        time.sleep(600)


def test_a_step_that_does_not_return_ends_with_the_time_and_is_named():
    report = check(Sleeper(), strategy=Unbounded(), clock=clock_ending_in(Sleeper.step))

    assert (report.verdict, report.sampling.shortfall) == ("unknown", Shortfall.FEW_RUNS)
    assert report.sampling.slowest[0] == "step in test_forward_runs.py"
    assert "0 runs ended, and a pass needs 100" in str(report)


def spins(log):
    while not log:
        pass


def spins_and_catches(log):
    with suppress(BaseException):
        spins(log)
    raise ValueError("the loop has ended")


@pytest.mark.parametrize("event", [spins, spins_and_catches])
def test_the_end_of_the_time_within_the_step_of_an_object_is_no_finding(event):
    system = ObjectSystem(["it"], lambda _name, _node: [], events={"go": event})
    system.initial("it")

    report = check(system, strategy=Unbounded(workers=1), clock=clock_ending_in(spins))

    assert (report.verdict, report.violations) == ("unknown", ())


@pytest.mark.parametrize("name", ["waits_for_all_calls", "calls_in_turn", "holds_its_lock"])
def test_a_raft_on_blocking_calls_recovers_without_one_server(name):
    variant = open_variant(getattr(calling_rafts, name))
    run = new_run(variant, 0)

    assert variant.guide.recovery_problem(run, FaultEnding(loses_messages=True, gone=0, seed=0)) is None
    assert len(run.moves) < 200


class ResignsOnce(Server):
    """A leader may step down at any time. This one does when it has nearly found the match, and begins anew."""

    has_resigned = False

    def on_append_reply(self, sender, index, grant):
        super().on_append_reply(sender, index, grant)
        if not grant and index == 5 and not self.has_resigned:
            self.role, self.has_resigned = "follower", True


@pytest.mark.parametrize("program", [Server, ResignsOnce])
@pytest.mark.parametrize("message", [None, without_index], ids=["index", "no index"])
def test_a_leader_that_goes_back_one_entry_with_each_heartbeat_recovers(program, message):
    variant = open_variant(adapted(program, servers=3, message=message))
    run = new_run(variant, 0)

    def lead(server, voter, commands):
        while run.states[server].role != "leader":
            run.fire(server, "timeout")
            for target in voter, server:
                for packet in [one for one in run.flight if one.target == target]:
                    run.deliver(packet)
        for _ in range(commands):
            run.fire(server, "command")
        run.lose_flight()

    lead(0, 2, commands=80)
    lead(1, 2, commands=80)
    run.fire(1, "restart")
    lead(1, 2, commands=1)

    assert variant.guide.recovery_problem(run, FaultEnding(loses_messages=True, gone=2, seed=0)) is None


class NeglectsS3(Server):
    def tell(self, peer, kind, **fields):
        if (peer, kind) != ("s3", "append") or self.serves_s3():
            super().tell(peer, kind, **fields)

    def serves_s3(self):
        return False


class OnlyS2ServesS3(NeglectsS3):
    def serves_s3(self):
        return self.name == "s2"


class ServesS3Late(NeglectsS3):
    """It skips the first heartbeats of its term, which an election timeout may well outlast."""

    skipped = ()

    def serves_s3(self):
        self.skipped = (*self.skipped, self.term)
        return self.skipped.count(self.term) > 8


class NeglectsS3AndResigns(NeglectsS3):
    def tick(self):
        if self.role == "leader" and self.term_at(self.commit) == self.term:
            self.replicate()
            self.role = "follower"
        else:
            super().tick()


def recovery_of(program):
    variant = open_variant(adapted(program, servers=3, trial=False))
    run = new_run(variant, 0)
    try:
        return variant.guide.recovery_problem(run, FaultEnding(loses_messages=True, gone=None, seed=0))
    finally:
        assert len(run.moves) < 500


def test_a_follower_that_deposes_each_leader_and_is_never_repaired_is_stuck():
    stuck = recovery_of(NeglectsS3)

    assert (stuck.demand, stuck.about["waiting"]) == ("logs", "s3")


@pytest.mark.parametrize("program", [OnlyS2ServesS3, ServesS3Late])
def test_a_follower_that_another_leader_or_more_time_repairs_is_not_stuck(program):
    assert recovery_of(program) is None


def test_a_recovery_whose_leaders_keep_resigning_ends_early_without_a_result():
    with pytest.raises(Inconclusive):
        recovery_of(NeglectsS3AndResigns)


def test_an_adapter_whose_trial_takes_all_the_time_is_unknown():
    raft = adapted()
    raft.validate = lambda: time.sleep(600)

    assert check(raft, strategy=Unbounded(), clock=clock_ending_in(raft.validate)).verdict == "unknown"


class NeverCommits(Server):
    def advance_commit(self):
        pass


@pytest.mark.usefixtures("no_core")  # A scenario of the core would fail it.
def test_a_raft_that_confirms_no_command_does_not_pass(monkeypatch):
    monkeypatch.setattr("checker.simulation.ledger.TimeShare.EXHAUSTIVE", 0)
    monkeypatch.setattr("checker.simulation.guide.Guide.least_runs", 3)
    raft = adapted(NeverCommits, servers=3, trial=False)
    raft.validate()

    report = check(raft, strategy=Unbounded(recovery=False, workers=1), clock=ticking_clock(0.01))

    assert (report.verdict, report.sampling.shortfall) == ("unknown", Shortfall.NO_SUCCESS)
    assert "no command was ever committed" in str(report)


class CommitsOnItsTimer(Server):
    def on_append_reply(self, sender, index, grant):
        commit = self.commit
        super().on_append_reply(sender, index, grant)
        self.commit = commit

    def tick(self):
        commit = self.commit
        if self.role == "leader":
            self.advance_commit()
        if self.commit == commit:
            super().tick()

    def replicate(self):
        commit = self.commit
        super().replicate()
        self.commit = commit


def test_a_raft_that_works_on_its_timer_recovers():
    raft = adapted(CommitsOnItsTimer, servers=3)

    report = search(raft, runs=6)

    assert raft.probes.background_kinds == ("timer",)
    assert (passes_so_far(report), report.sampling.recoveries > 0, report.events["timer"] > 0) == (True, True, True)
