"""A server keeps what it has acknowledged, and the terms of its log never decrease."""

import json
from contextlib import nullcontext
from functools import partial

import pytest

from checker import RaftAdapter, Unbounded, check
from checker.model.system import Local
from checker.raft.adapter.properties import promise_properties
from checker.raft.simulation.witnesses import Witnesses
from checker.runs.run import Found
from examples import small_raft
from scenarios.raft.adapter.dialect import AdaptedRaft
from tests.differential.sampling import new_run, open_variant


def adapted(program, **arguments):
    arguments = {"server": small_raft.server, "edition": "0.9", "servers": 5, **arguments}
    return RaftAdapter(partial(small_raft.cluster, program=program), **arguments)


class Durable(small_raft.Server):
    def save(self):
        with self.file.with_suffix(".new").open("w") as file:
            file.write(json.dumps(self.stored()))
        self.file.with_suffix(".new").replace(self.file)

    def stored(self):
        return [self.term, self.vote, self.log]


class FollowerStoresNoEntries(Durable):
    def stored(self):
        return [self.term, self.vote, self.log if self.role == "leader" else []]


class VoterStoresNoTerm(Durable):
    def stored(self):
        return [0, None, []] if self.role == "follower" and not self.log else super().stored()


class TruncatesAlways(Durable):
    def on_append(self, sender, index, log_term, entries, commit):
        if index <= len(self.log) and self.term_at(index) == log_term:
            del self.log[index:]
        super().on_append(sender, index, log_term, entries, commit)


def run_of(program, **arguments):
    raft = adapted(program, events={"restart": "restart"}, **arguments)
    return new_run(open_variant(raft, raft.properties), 0)


def deliver(run, source, target, place=0):
    assert run.deliver([packet for packet in run.flight if packet.link == (source, target)][place])


def elect(run, leader, voters):
    run.lose_flight()
    run.fire(leader, "timeout")
    for voter in voters:
        deliver(run, leader, voter)
        deliver(run, voter, leader)
    assert run.states[leader].view.role == "leader"


def acknowledge(run):
    """Let s2 acknowledge an entry to s1. Its first AppendEntries, which is empty, stays in flight."""
    elect(run, 0, [1, 2])
    run.fire(0, "command")
    deliver(run, 0, 1, place=1)


def test_a_restart_without_an_acknowledged_entry_fails_before_anything_is_committed():
    run = run_of(FollowerStoresNoEntries)
    acknowledge(run)

    with pytest.raises(Found, match="promises_kept") as found:
        run.fire(1, "restart")

    assert found.value.reason == "s2 restarted without the entry at index 1, which it had acknowledged"


def test_a_restart_without_the_term_of_a_vote_fails():
    run = run_of(VoterStoresNoTerm)
    run.fire(0, "timeout")
    deliver(run, 0, 1)

    with pytest.raises(Found, match="promises_kept") as found:
        run.fire(1, "restart")

    assert found.value.reason == "s2 restarted in term 0, although it had granted a vote in term 1"


def test_a_late_request_must_not_remove_an_acknowledged_entry():
    run = run_of(TruncatesAlways)
    acknowledge(run)

    with pytest.raises(Found, match="promises_kept") as found:
        deliver(run, 0, 1)

    assert found.value.reason == "s2 removed the entry at index 1, which it had acknowledged"


def test_a_later_leader_may_replace_an_acknowledged_entry():
    run = run_of(Durable)
    acknowledge(run)
    run.fire(1, "restart")
    elect(run, 2, [3, 4])
    run.fire(2, "command")

    deliver(run, 2, 1, place=-1)
    run.fire(1, "restart")

    assert run.states[1].view.log_end == (1, 2)


class SyncsAtItsNextMessage(Durable):
    """A correct Raft, whose response says how much is stored. Its adapter does not read that number."""

    synced = 0

    def stored(self):
        return [self.term, self.vote, self.log if self.role == "leader" else self.log[: self.synced]]

    def on_append(self, *given, **named):
        self.synced = len(self.log)
        super().on_append(*given, **named)

    def tell(self, peer, kind, **fields):
        if kind == "append_reply" and fields["grant"]:
            fields["index"] = min(fields["index"], self.synced)
        super().tell(peer, kind, **fields)


class StoresOnlyItsFirstEntry(Durable):
    def stored(self):
        return [self.term, self.vote, self.log if self.role == "leader" else self.log[:1]]


def without_index_of_responses(message):
    types = {"request_vote": "RequestVote", "vote_reply": "RequestVoteResponse", "append": "AppendEntries"}
    fields = {name: message[name] for name in ("term", "grant") if name in message}
    return {"type": types.get(message["type"], "AppendEntriesResponse"), **fields}


@pytest.mark.parametrize(("program", "fails"), [(SyncsAtItsNextMessage, False), (StoresOnlyItsFirstEntry, True)])
def test_a_yes_without_an_index_binds_only_if_the_leader_commits_on_it(program, fails):
    run = run_of(program, message=without_index_of_responses, servers=3)
    elect(run, 0, [1])
    run.lose_flight()
    run.fire(0, "command")
    deliver(run, 0, 1)
    deliver(run, 1, 0)
    run.fire(0, "command")
    deliver(run, 0, 1)

    with pytest.raises(Found, match="promises_kept") if fails else nullcontext():
        run.fire(1, "restart")

    assert len(run.states[1].view.log) == 1


@pytest.mark.parametrize(
    ("snapshot", "terms", "reason"),
    [
        ((0, 0), [1, 2, 2], None),
        ((4, 2), [2, 3], None),
        ((0, 0), [1, 3, 2], "s1 has an entry of term 2 at index 3, after one of term 3"),
        ((4, 2), [1], "s1 has an entry of term 1 at index 5, after its snapshot of term 2"),
    ],
)
def test_the_terms_of_a_log_never_decrease(snapshot, terms, reason):
    def server(s):
        return small_raft.server(s) | ({"log": [(term, 0) for term in terms], "snapshot": snapshot} if s.term else {})

    raft = adapted(Durable, server=server, trial=False)
    before, event = raft.initial("s1"), Local("timeout")
    _, monitor = promise_properties(raft.stepper.reader, raft._edition)

    step = raft.step("s1", before, event)

    assert monitor.advance(monitor.initial, monitor.observe("s1", before, event, step)).broken == reason


@pytest.mark.parametrize(("edition", "opt_out", "warnings"), [("0.8", (), 1), ("0.9", ["promises"], 0)])
def test_an_earlier_edition_only_warns_and_names_the_edition(edition, opt_out, warnings, monkeypatch):
    raft = adapted(VoterStoresNoTerm, events={"restart": "restart"}, edition=edition, opt_out=opt_out)
    monkeypatch.setattr(Witnesses, "add", lambda *_: None)

    report = check(raft, strategy=Unbounded(runs=1, recovery=False))

    reasons = [run.reason for run in report.departures if run.property == "promises_kept"]
    assert not report.violations
    assert [reason.endswith("`promises` of edition 0.9 fails this") for reason in reasons] == [True] * warnings


@pytest.mark.parametrize(("edition", "is_known"), [("0.8", False), ("0.9", True)])
@pytest.mark.parametrize("name", ["promises_kept", "monotonic_log_terms"])
def test_a_scenario_can_expect_a_promise_only_where_it_is_checked(name, edition, is_known):
    vocabulary = AdaptedRaft.vocabulary_of(adapted(Durable, edition=edition))

    assert (name in vocabulary.invariants) == is_known
