"""Files of the suite on pyraft 1.0.0, and its bugs without raftframe. Each test passes while its bug is there."""

import json
import socket
from contextlib import ExitStack, closing

import pytest
from pyraft.protocol.resp import resp_io
from pyraft.raft import RaftNode

from scenarios.adapted.portable import short_name
from tests.rafts.tools import BIN, run
from tests.tidy.repository import ROOT

FAILURES = {
    "portable/elections/first_election": set(),
    "portable/elections/bare_majority_of_three": set(),
    "portable/elections/half_is_no_majority": set(),
    "portable/elections/heartbeats_keep_the_term": set(),
    "portable/commit/majority_commits": set(),
    "portable/commit/followers_learn_the_commit": set(),
    "portable/elections/missing_entry_loses": {"action", "elect", "leader_completeness"},
    "portable/elections/shorter_log_of_the_same_term_loses": {"elect", "leader_completeness"},
    "portable/elections/one_vote_for_two_candidates": {"action", "election_safety", "expect", "one_vote_per_term"},
}


def test_files_of_the_suite_fail_as_recorded():
    system = "examples/other_rafts/pyraft_servers.py:raft"

    report = run(ROOT, BIN / "raftframe", "run", *FAILURES, "--system", system, "--json", code=1)

    results = [one for file in json.loads(report)["results"] for one in file["instances"] if one["verdict"] != "skip"]
    found = {short_name(one["id"]): {each["check"] for each in one["failures"]} for one in results}
    assert found == FAILURES


@pytest.fixture
def ask(tmp_path, monkeypatch):
    """Return a function that sends a message to a follower in the name of a peer, and returns the answer."""
    monkeypatch.chdir(tmp_path)
    follower, ends = RaftNode("a", "a:5010", {"b": "b:5010", "c": "c:5010"}), {}
    follower.state, follower.last_append_entry_ts = "f", 0  # it never stands
    with ExitStack() as stack:
        stack.enter_context(closing(follower.log))
        for name, peer in follower.peers.items():
            peer.raft_wait, ends[name] = (resp_io(stack.enter_context(end)) for end in socket.socketpair())

        def ask(peer, message):
            ends[peer].write(message)
            follower.do_follower()
            return ends[peer].read(5)

        yield ask


def test_a_follower_votes_for_two_candidates_of_one_term(ask):
    assert [ask("b", "vote 1"), ask("c", "vote 1")] == ["yes", "yes"]


def test_a_follower_with_a_committed_entry_votes_for_a_candidate_that_says_nothing_of_its_log(ask):
    assert ask("b", ["append_entry", 11, 0, 0, 1, "0.0", 0, "set", "x", "1"]) == "ack 1"

    assert ask("c", "vote 12") == "yes"
