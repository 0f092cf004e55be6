"""The bugs of pyraft 1.0.0 without raftframe. Each test passes while its bug is there."""

import socket
from contextlib import ExitStack, closing

import pytest
from pyraft.common import Future
from pyraft.protocol.resp import resp_io
from pyraft.raft import RaftNode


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


def test_a_follower_with_an_empty_log_acknowledges_entry_2(ask):
    assert ask("b", ["append_entry", 11, 11, 1, 0, "0.0", 0, "set", "x", "2"]) == "ack 2"


def test_a_follower_raises_on_the_third_entry_with_one_index(ask):
    entries = [["append_entry", 11, 0, 0, 0, "0.0", 0, "set", "x", value] for value in "123"]
    assert [ask("b", entry) for entry in entries[:2]] == ["ack 1", "ack 1"]

    with pytest.raises(AttributeError, match="'NoneType' object has no attribute 'index'"):
        ask("b", entries[2])


@pytest.fixture
def caller(tmp_path, monkeypatch):
    """Return a server, and the other end of its connection to the only peer that it reaches."""
    monkeypatch.chdir(tmp_path)
    server = RaftNode("a", "a:5010", {"b": "b:5010", "c": "c:5010"})
    near, far = socket.socketpair()
    with closing(server.log), near, far:
        server.peers["b"].raft_req = resp_io(near)
        yield server, resp_io(far)


def test_a_leader_sends_two_commands_with_the_same_index_and_term(caller):
    leader, follower = caller
    leader.state, leader.term = "l", 11

    for value in "12":
        leader.append_entry(Future(["set", "x", value], 0))  # it gives up when no acknowledgement comes

    assert [(sent[1], sent[3], sent[-1]) for sent in follower.read_all(5)] == [(11, 0, "1"), (11, 0, "2")]


def test_a_candidate_counts_a_vote_of_an_earlier_term(caller, monkeypatch):
    monkeypatch.setattr("random.randint", min)  # the library passes a float, which Python 3.12 refuses
    candidate, voter = caller
    candidate.do_candidate()
    assert (voter.read(5), candidate.state) == ("vote 1", "c")

    voter.write("yes")
    candidate.do_candidate()

    assert (voter.read(5), candidate.state) == ("vote 2", "l")


def test_a_candidate_follows_the_winner_of_an_earlier_election(caller, monkeypatch):
    monkeypatch.setattr("random.randint", min)
    candidate, peer = caller
    candidate.term, candidate.peers["b"].raft_wait = 1, resp_io(None)
    peer.write(["append_entry", 11, 0, 0, 0, "0.0"])  # b has won term 1, and added 10

    candidate.do_candidate()

    assert (peer.read(5), candidate.state) == ("vote 2", "f")
