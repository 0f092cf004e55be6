"""A server keeps what it has acknowledged, and the terms of its log never decrease."""

import json
import os
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import pytest

from checker import Bounds, RaftAdapter, check
from checker.model.system import Local
from checker.raft.adapter.properties import promise_properties
from checker.raft.simulation.witnesses import Witnesses
from checker.runs.run import Found
from examples import small_raft
from scenarios.commands.check.counterexamples import scenario_of_system
from scenarios.language.loaded import Header
from scenarios.raft.adapter.dialect import AdaptedRaft
from scenarios.runner import run_file
from tests.differential.sampling import new_run, open_variant
from tests.unit.checker.raft.simulation.core_runs import failures_of


def adapted(program, **arguments):
    arguments = {"server": small_raft.server, "servers": 5, **arguments}
    return RaftAdapter(partial(small_raft.cluster, program=program), **arguments)


class StoresAPart(small_raft.Server):
    def store(self, _text):
        super().store(json.dumps(self.stored()))

    def save(self):
        self.saved = ""
        super().save()

    def stored(self):
        return [self.term, self.vote, self.log]


class FollowerStoresNoEntries(StoresAPart):
    def stored(self):
        return [self.term, self.vote, self.log if self.role == "leader" else []]


class VoterStoresNoTerm(StoresAPart):
    def stored(self):
        return [0, None, []] if self.role == "follower" and not self.log else super().stored()


class TruncatesAlways(StoresAPart):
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
    run = run_of(StoresAPart)
    acknowledge(run)
    run.fire(1, "restart")
    elect(run, 2, [3, 4])
    run.fire(2, "command")

    deliver(run, 2, 1, place=-1)
    run.fire(1, "restart")

    assert run.states[1].view.log_end == (1, 2)


class SyncsAtItsNextMessage(StoresAPart):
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


class StoresOnlyItsFirstEntry(StoresAPart):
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

    raft = adapted(StoresAPart, server=server, trial=False)
    before, event = raft.initial("s1"), Local("timeout")
    _, monitor = promise_properties(raft.stepper.reader)

    step = raft.step("s1", before, event)

    assert monitor.advance(monitor.initial, monitor.observe("s1", before, event, step)).broken == reason


@pytest.mark.parametrize(("without", "violated"), [([], ["promises_kept"]), (["promises"], [])])
def test_a_broken_promise_fails_or_is_left_out_and_never_warns(without, violated, monkeypatch):
    raft = adapted(VoterStoresNoTerm, events={"restart": "restart"}, without=without)
    monkeypatch.setattr(Witnesses, "add", lambda *_: None)

    failures = failures_of(raft, ["persistence/vote_survives"])

    assert [(one.name, one.is_warning) for one in failures if "promise" in one.name] == [
        (name, False) for name in violated
    ]


@pytest.mark.parametrize(("without", "is_known"), [(["promises"], False), ([], True)])
@pytest.mark.parametrize("name", ["promises_kept", "monotonic_log_terms"])
def test_a_scenario_can_expect_a_promise_only_where_it_is_checked(name, without, is_known):
    vocabulary = AdaptedRaft.vocabulary_of(adapted(StoresAPart, without=without))

    assert (name in vocabulary.invariants) == is_known


class SyncsNoDirectory(small_raft.Server):
    def store(self, text):
        with self.file.with_suffix(".new").open("w") as draft:
            print(text, file=draft, flush=True)
            os.fsync(draft)
        self.file.with_suffix(".new").replace(self.file)


class AppendsWithoutSync(small_raft.Server):
    def __init__(self, name, *given):
        super().__init__(name, *given)
        with Path(f"{name}.log").open("a+") as journal:
            os.fsync(journal)
            journal.seek(0)
            for line in journal:
                self.term, self.vote, self.log = json.loads(line)

    def store(self, text):
        with Path(f"{self.name}.log").open("a") as journal:
            print(text, file=journal)


@pytest.mark.parametrize(("program", "lacking"), [(AppendsWithoutSync, "file"), (SyncsNoDirectory, "directory")])
def test_the_rule_of_persistence_names_the_missing_sync(program, lacking):
    raft = adapted(program, servers=3)

    report = check(
        raft, bounds=Bounds({"timeouts": 1}), properties=[one for one in raft.rules if one.name == "persistence"]
    )

    assert f"no fsync of the {lacking} has succeeded" in report.violations[0].reason


unsynced = adapted(SyncsNoDirectory, servers=3)


def test_a_line_that_names_the_rule_of_persistence_checks_it(tmp_path):
    path = tmp_path / "rule.scenario"
    path.write_text(f"scenario: rule\nsystem: {__name__}:unsynced\n\nelect s1\nexpect persistence\n")

    (result,) = run_file(path).instances

    assert (result.verdict, result.cause_signature.check) == ("fail", "persistence")


def test_the_saved_counterexample_of_that_rule_fails(tmp_path):
    rules, path = [one for one in unsynced.rules if one.name == "persistence"], tmp_path / "saved.scenario"
    (failure,) = check(unsynced, bounds=Bounds({"timeouts": 1}), properties=rules).violations

    path.write_text(scenario_of_system(failure, Header(system=f"{__name__}:unsynced"), path, {}))

    assert run_file(path).instances[0].cause_signature.check == "persistence"
