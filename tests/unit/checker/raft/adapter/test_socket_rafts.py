"""The portable suite on Rafts with blocking sockets: a file passes, or says why it cannot run."""

import shutil

import pytest

from checker import Deliver, Local
from checker.model.preemption import PREEMPTION
from checker.model.system import as_steps
from scenarios.raft.adapter.portable import FOLDER
from tests.unit.checker.raft.adapter import socket_rafts
from tests.unit.checker.raft.adapter.socket_rafts import connects_for_each_message, keeps_connections
from tests.unit.checker.raft.adapter.suite_failures import failures_of

ONE_WAY = "elections/leader_yields_to_a_later_leader"


@pytest.mark.parametrize("name", ["sends_datagrams", "connects_for_each_message", "keeps_connections"])
def test_a_right_raft_fails_no_file(run, name):
    results = run(getattr(socket_rafts, name))

    assert failures_of(results) == {}
    assert sum(one.verdict == "pass" for one in results.values()) > 110


def test_a_candidate_connects_before_its_request_is_held(result_of):
    assert result_of(keeps_connections, "elections/forgetting_the_leader_keeps_the_vote").verdict == "pass"


def test_a_file_is_skipped_if_a_connection_has_to_open_over_a_link_that_is_cut_in_one_direction(result_of):
    result = result_of(keeps_connections, ONE_WAY)

    assert (result.verdict, "works in one direction" in result.reason) == ("skip", True)


def test_the_same_lines_fail_in_a_file_of_the_user(result_of, tmp_path, monkeypatch):
    shutil.copytree(FOLDER, tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)

    assert result_of(keeps_connections, ONE_WAY, tmp_path).cause.check == "expect"


def test_a_file_about_failed_calls_runs_only_if_the_leader_waits_for_something(result_of):
    rafts = keeps_connections, connects_for_each_message

    assert [result_of(raft, "calls/leader_calls_again").verdict for raft in rafts] == ["skip", "pass"]


class LeadsAlone(socket_rafts.KeepsConnections):
    def is_majority(self, count):
        return self.role == "candidate"


def test_a_violated_property_fails_a_file_that_would_be_skipped(result_of):
    result = result_of(socket_rafts.adapt(LeadsAlone, "tcp", trial=False), ONE_WAY)

    assert (result.verdict, result.cause.check) == ("fail", "majority_of_votes")


def test_a_file_stops_waiting_for_a_raft_that_has_violated_a_property(result_of):
    result = result_of(socket_rafts.adapt(LeadsAlone, "tcp", trial=False), "elections/everybody_stands")

    assert result.cause.check == "majority_of_votes"
    assert "the rest of the run is left out" in result.failures[-1].violation.reason


def test_data_is_held_back_only_where_threads_are_held():
    raft = keeps_connections
    with PREEMPTION.only_if(False):
        (connects,) = as_steps(raft.step("s1", raft.initial("s1"), Local("timeout")))
        (accepts,) = as_steps(raft.step("s2", raft.initial("s2"), Deliver("s1", connects.sends[0].message)))
        (asks,) = as_steps(raft.step("s1", connects.state, Deliver("s2", accepts.sends[0].message)))
        arrival = "s2", accepts.state, Deliver("s1", asks.sends[0].message)
        plain = as_steps(raft.step(*arrival))

    assert [step.choice for step in plain] == [""]
    assert "the data is held back" in [step.choice for step in as_steps(raft.step(*arrival))]


def test_a_trace_counts_the_timers_of_a_timeout(result_of):
    steps = result_of(keeps_connections, "elections/first_election").trace.steps

    assert "timeout (5 times sleep in Threaded.keep_time)" in [step.name for step in steps]
