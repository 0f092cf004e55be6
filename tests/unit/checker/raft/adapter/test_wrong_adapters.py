"""A wrong adapter is told what is wrong with it, before its Raft is judged."""

from __future__ import annotations

import pytest

from checker import AdapterError, Bounds, ObjectSystem, RaftAdapter, check
from checker.raft.adapter.reading.spellings import canonical_type
from examples.small_raft import Server, cluster, server
from scenarios.raft.adapter.portable import FOLDER
from scenarios.runner import run_file


def servers_with(**changes):
    return {"server": lambda s: {**server(s), **{name: change(s) for name, change in changes.items()}}}


def messages_with(kind, **changes):
    def message(m):
        return {**m, **{name: change(m) for name, change in changes.items()}} if m["type"] == kind else m

    return {"message": message}


def system_with(**events):
    return lambda names: ObjectSystem(
        names,
        lambda name, node: Server(name, names, node.send),
        Server.receive,
        events={"tick": Server.tick, "command": Server.propose, **events},
    )


class Forgetful(Server):
    def save(self):
        pass


WRONG = {
    "unknown field 'comit' for <Server>; did you mean 'commit'": servers_with(comit=lambda s: 0),
    "returned no 'log'": servers_with(log=lambda s: None),
    "role = '2'": servers_with(role=lambda s: 2),
    "server= raised AttributeError": servers_with(term=lambda s: s.current_term),
    "term = '0'.*whole number": servers_with(term=lambda s: str(s.term)),
    "commit = -1.*first_index=0": servers_with(commit=lambda s: s.commit - 1),
    "`commit` is not that of the last one": servers_with(commit=lambda s: 0),
    "`log` lacks an entry at its beginning": servers_with(applied=lambda s: s.commit + 1),
    "the vote 1.*one of the actors: s1, s2, s3": servers_with(vote=lambda s: s.vote and int(s.vote[1])),
    r"as a pair \(term, command\)": servers_with(log=lambda s: [term for term, _ in s.log]),
    "has the term 0": servers_with(log=lambda s: [(command, term) for term, command in s.log]),
    "two commands are both": servers_with(log=lambda s: [(term, "x") for term, _ in s.log]),
    "the logs differ": servers_with(log=lambda s: [(term, (s.name, command)) for term, command in s.log]),
    "appends no entry": servers_with(log=lambda s: s.log[: s.commit]),
    "`data` differs": servers_with(data=lambda s: s.name),
    "check `term`": servers_with(term=lambda s: 0),
    "starts no election": {"system": system_with(timeout=lambda s: None)},
    "without a RequestVoteResponse.*Ballot": messages_with("vote_reply", type=lambda m: "ballot"),
    "no 'grant' in a RequestVoteResponse": messages_with("vote_reply", grant=lambda m: None),
    "no AppendEntriesResponse has `grant` True": messages_with("append_reply", grant=lambda m: not m["grant"]),
    "not the next one": messages_with("append_reply", index=lambda m: m["index"] + 1),
    "the entry before the new ones": messages_with("append", index=lambda m: m["index"] + 1),
    "check `term` in message=": messages_with("append", term=lambda m: m["log_term"]),
    "`open_requests` in server= stayed as it was": servers_with(open_requests=lambda s: []),
    "reply= raised TypeError.* on None": {"reply": lambda number, result: result["ok"]},
    "reply.number, result. must accept": {"reply": lambda number, result: False},
    "replies confirm": {"reply": lambda output: None},
    "knows no feature 'snapshot'; did you mean 'snapshots'": {"features": ["snapshot"]},
    "no event 'compact'": {"features": ["snapshots"]},
    "without a message of the type PreVote": {"features": ["prevote"]},
    "maps 'timeout' to 'tik'.*did you mean 'tick'": {"events": {"timeout": "tik"}},
    "knows no event 'election'": {"events": {"election": "tick"}},
    r"write features=\['reads'\]": {"events": {"read": "command"}},
    "knows no network 'udp'": {"network": "udp"},
    "'command' must be numbered": {"system": system_with(command=lambda s: s.propose("x"))},
    "sends nothing on the event 'heartbeat'": {"system": system_with(heartbeat=lambda s: None)},
    "make one for each name": {"system": lambda names: cluster(("a", "b"))},
    "is not a system": {"system": 3},
    '"restart": None': {"system": lambda names: cluster(names, Forgetful)},
}


@pytest.mark.parametrize("error", WRONG)
def test_a_wrong_adapter_is_told_its_mistake(error):
    arguments = {"system": cluster, "server": server, **WRONG[error]}

    with pytest.raises(AdapterError, match=error):
        RaftAdapter(**arguments).validate()


def test_a_search_tests_the_adapter_first():
    raft = RaftAdapter(cluster, **servers_with(commit=lambda s: 0))

    with pytest.raises(AdapterError, match="fails a run without faults"):
        check(raft, properties=raft.properties, bounds=Bounds({"timeouts": 1}))


@pytest.mark.parametrize(
    "wrong",
    [
        servers_with(term=lambda s: [0, 1, 2][s.term]),
        servers_with(role=lambda s: s.role if s.term < 3 else "unknown"),
        messages_with("request_vote", term=lambda m: [0, 1, 2][m["term"]]),
    ],
)
def test_a_late_error_of_the_adapter_ends_a_search_without_a_violation(wrong):
    raft = RaftAdapter(cluster, **{"server": server, **wrong}, servers=2)
    raft.validate()

    with pytest.raises(AdapterError, match="the adapter's"):
        check(raft, bounds=Bounds({"timeouts": 3}))


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("request_vote", "RequestVote"),
        ("VOTE_REQUEST", "RequestVote"),
        ("RequestVoteReply", "RequestVoteResponse"),
        ("MsgPreVoteResp", "PreVoteResponse"),
        ("AppendEntriesArgs", "AppendEntries"),
        ("append-entries-result", "AppendEntriesResponse"),
        ("apply_command", "ApplyCommand"),
    ],
)
def test_common_names_of_messages_become_those_of_the_paper(given, expected):
    assert canonical_type(given) == expected


class KeepsItsVote(Server):
    def receive(self, sender, message):
        if message["type"] != "request_vote" or self.vote in (None, sender):
            super().receive(sender, message)


class NeverLearnsTheCommit(Server):
    def on_append(self, sender, **fields):
        super().on_append(sender, **{**fields, "commit": 0})


class CannotRestart(Server):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        if self.log:
            raise ValueError("cannot read my log")


class CountsBelowZero(Server):
    def on_append(self, sender, **fields):
        super().on_append(sender, **fields)
        if self.term > 1 and self.log:
            self.tell(sender, "append", index=-1, log_term=0, entries=[], commit=0)


class NeverCommits(Server):
    def advance_commit(self):
        pass


under_test = None


@pytest.mark.parametrize(
    ("program", "trial", "file", "reason"),
    [
        (KeepsItsVote, True, "elections/leadership_goes_round", "was not elected"),
        (NeverLearnsTheCommit, True, "commit/followers_learn_the_commit", "only up to 0"),
        (CannotRestart, True, "persistence/acknowledged_entry_survives", "cannot read my log"),
        (CountsBelowZero, True, "clients/client_finds_the_new_leader", "has index = -1"),
        (NeverCommits, False, "commit/majority_commits", "committed only up to 0"),
    ],
)
def test_a_bug_of_the_raft_fails_a_file_and_not_the_adapter(monkeypatch, program, trial, file, reason):
    raft = RaftAdapter(lambda names: cluster(names, program), server=server, trial=trial)
    monkeypatch.setitem(globals(), "under_test", raft)

    raft.validate()
    (result,) = run_file(FOLDER / f"{file}.scenario", system=f"{__name__}:under_test").instances

    text = str(result.failures[0].diagnostic)
    assert reason in text and "first_index" not in text and result.trace.steps
