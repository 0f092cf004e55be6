"""A file is skipped if the Raft never does what it is about, and fails only for what the Raft does."""

from __future__ import annotations

import pytest

from checker import Bounds, ObjectSystem, RaftAdapter, check
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.trial import sends_snapshots, writes_in_background
from examples.small_raft import Server, server
from raftframe import Options
from tests.unit.checker.raft.adapter import unusual_rafts


def with_events(program, *events, unbounded=(), fields=server, **arguments):
    handlers = {"tick": program.tick, "command": program.propose} | {name: getattr(program, name) for name in events}

    def make(name, node, names):
        one = program(name, names, node.send)
        one.reply = node.reply
        return one

    def cluster(names):
        return ObjectSystem(
            names, lambda name, node: make(name, node, names), program.receive, events=handlers, unbounded=unbounded
        )

    return RaftAdapter(cluster, server=fields, **arguments)


class AppliesInTheBackground(Server):
    applied = 0

    def apply(self):
        if self.applied == self.commit:
            return False
        self.applied += 1
        return True


def test_background_work_that_writes_nothing_is_no_slow_disk():
    applying, writing = (
        with_events(AppliesInTheBackground, "apply", unbounded=["apply"]),
        adapt(Options(async_storage=True)),
    )

    assert [raft.probes.shows(writes_in_background) for raft in (applying, writing)] == [False, True]


class KeepsCompactedEntries(Server):
    base = 0

    def compact(self):
        self.base = self.commit

    def fields(self):
        return {**server(self), "log": self.log[self.base :], "snapshot": (self.base, self.term_at(self.base))}


def test_a_file_about_sent_snapshots_is_skipped_if_the_leader_still_has_the_entries(result_of):
    raft = with_events(KeepsCompactedEntries, "compact", fields=KeepsCompactedEntries.fields, features=["snapshots"])

    assert result_of(raft, "snapshots/lost_snapshot").reason.startswith("requires sent_snapshots")
    assert adapt(Options(snapshots=True)).probes.shows(sends_snapshots)


class CompactsWithItsOwnTerm(KeepsCompactedEntries):
    base_term = 0

    def compact(self):
        self.base, self.base_term = self.commit, self.term

    def fields(self):
        return {**super().fields(), "snapshot": (self.base, self.base_term)}


@pytest.mark.parametrize(("program", "verdict"), [(KeepsCompactedEntries, "pass"), (CompactsWithItsOwnTerm, "fail")])
def test_a_snapshot_with_the_term_of_its_server_fails(result_of, program, verdict):
    raft = with_events(program, "compact", fields=program.fields, features=["snapshots"])

    assert result_of(raft, "snapshots/snapshot_has_the_term_of_its_entry").verdict == verdict


class AsksAsAnOutsider(Server):
    """s3 is no voter. It asks for votes without giving itself one, and yields to any other candidate."""

    def tick(self):
        super().tick()
        if self.vote == self.name == "s3":
            self.vote, self.votes = None, set()


def test_a_server_without_a_vote_may_ask_for_votes_and_then_grant_a_request():
    raft = with_events(AsksAsAnOutsider, fields=lambda one: {**server(one), "members": ["s1", "s2"]}, trial=False)
    votes = [one for one in raft.properties if one.name == "one_vote_per_term"]

    report = check(raft, properties=votes, bounds=Bounds({"timeouts": 2}))

    assert [found.property for found in report.violations] == ["majority_of_votes"]  # the others count its vote


class ReadsInItsLease(Server):
    """A leader of three servers answers reads for two ticks after an acknowledgement. A follower passes them on."""

    lease, leader, answered = 0, None, 0

    def tick(self):
        self.lease = max(0, self.lease - 1)
        super().tick()

    def on_append(self, sender, **fields):
        self.leader = sender
        super().on_append(sender, **fields)

    def on_append_reply(self, sender, index, grant):
        super().on_append_reply(sender, index, grant)
        self.lease = 2
        for _, command in self.log[self.answered : self.commit]:
            self.reply({"command": command})
        self.answered = self.commit

    def read(self, number):
        if self.may_read():
            self.reply({"read": number, "value": self.value()})
        elif self.role == "follower" and self.leader:
            self.tell(self.leader, "read", number=number)

    def may_read(self):
        return self.role == "leader" and self.lease and self.term_at(self.commit) == self.term

    def value(self):
        return self.log[self.commit - 1][1]

    def on_read(self, sender, number):
        if self.may_read():
            self.tell(sender, "value", read=number, value=self.value())

    def on_value(self, sender, **answer):
        self.reply(answer)


class ReadsWithoutALease(ReadsInItsLease):
    def may_read(self):
        return self.role == "leader" and self.commit


class PassesOnAnOpenCommand(ReadsInItsLease):
    def on_value(self, sender, read, value):
        self.reply({"read": read, "value": self.log[-1][1] if self.log else value})


class AnswersNoRead(ReadsInItsLease):
    def read(self, number):
        pass


def with_reads(program):
    return with_events(program, "read", features=["reads"])


@pytest.mark.parametrize(("program", "verdict"), [(ReadsInItsLease, "pass"), (ReadsWithoutALease, "fail")])
def test_the_lease_of_a_leader_that_never_steps_down_runs_out(result_of, program, verdict):
    assert result_of(with_reads(program), "reads/deposed_leader_serves_no_read").verdict == verdict


PASSED_ON = """
scenario: s3 knows of no commit
system: raft

elect s1
exchange
hold AppendEntries to s3 as slow
client c1 write to s1 as x => ok
{more}
client c2 read to s3 => ok x
"""
OPEN_COMMAND = """
cut s1 -> s2
client c1 write to s1
release slow
deliver AppendEntries s1 -> s3 all
hold AppendEntriesResponse to s1
"""


@pytest.mark.parametrize(
    ("program", "more", "checks"),
    [(ReadsInItsLease, "", []), (PassesOnAnOpenCommand, OPEN_COMMAND, ["expect", "linearizable"])],
    ids=["committed", "open"],
)
def test_a_follower_may_pass_on_what_only_its_leader_has_committed(run, tmp_path, program, more, checks):
    (tmp_path / "read.scenario").write_text(PASSED_ON.format(more=more))

    (result,) = run(with_reads(program), [tmp_path / "read.scenario"]).values()

    assert [failure.check for failure in result.failures] == checks


def test_a_feature_that_goes_wrong_in_the_trial_fails_its_files_and_names_the_doubt(result_of):
    raft = with_reads(AnswersNoRead)

    other, read = (result_of(raft, name) for name in ("elections/first_election", "reads/read_sees_the_last_command"))

    assert (other.verdict, read.verdict) == ("pass", "fail")
    assert "check the event 'read' and reply=" in read.warnings[0].message


class CommitsNoFirstEntryAlone(Server):
    def advance_commit(self):
        if len(self.log) > 1:
            super().advance_commit()


def test_a_raft_that_stumbles_over_its_first_entry_fails_a_file_and_not_the_adapter(result_of):
    result = result_of(unusual_rafts.adapt(CommitsNoFirstEntryAlone), "commit/majority_commits")

    assert [failure.check for failure in result.failures] == ["expect"]


class TakesOneCommandAtATime(Server):
    def propose(self, command):
        if self.commit == len(self.log) or self.term_at(len(self.log)) < self.term:
            super().propose(command)


class TakesOneCommandOnly(Server):
    def propose(self, command):
        if not self.log:
            super().propose(command)


@pytest.mark.parametrize(("program", "verdict"), [(TakesOneCommandAtATime, "skip"), (TakesOneCommandOnly, "fail")])
def test_a_file_with_two_open_commands_is_skipped_if_the_leader_takes_one_at_a_time(result_of, program, verdict):
    result = result_of(with_events(program, trial=False), "clients/each_client_gets_its_own_answer")

    assert result.verdict == verdict


def test_timers_may_have_work_if_the_trial_has_ended_too_early_to_see_it():
    rafts = with_events(Server), with_events(TakesOneCommandOnly, trial=False)

    assert [raft.probes.background_kinds for raft in rafts] == [(), ("timer",)]


class ListensBeforeItAsks(Server):
    requests = ()

    def tell(self, peer, kind, **fields):
        if kind == "request_vote":
            self.requests += ((peer, fields),)
        else:
            super().tell(peer, kind, **fields)

    def tick(self):
        for peer, fields in self.requests if self.role == "candidate" else ():
            super().tell(peer, "request_vote", **fields)
        self.requests = ()
        super().tick()


@pytest.mark.parametrize("file", ["first_election", "candidate_concedes", "split_vote"])
def test_a_candidate_may_wait_before_it_asks_for_votes(result_of, file):
    assert result_of(with_events(ListensBeforeItAsks), f"elections/{file}").verdict == "pass"
