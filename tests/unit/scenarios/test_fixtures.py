"""The fixtures `simulated_cluster` and `pausing_cluster`, in a project of their own."""

from __future__ import annotations

import subprocess
import sys
from xml.etree import ElementTree

import pytest

TESTS = """
import threading

from bank_app.app import BankingApp, parse_operation
from checker.raft.mutants import find_mutant
from raftframe import Options, RecordingApp, StandardStateMap
from raftframe.effects import Timer
from raftframe.timers import ManualClock
from scenarios import pausing_cluster, simulated_cluster


def elect(cluster, name):
    cluster.fire(name, Timer.ELECTION)
    cluster.settle(timeout_s=20)


def test_simulated(simulated_cluster):
    simulated_cluster(app="bank", requires="prevote").execute("elect s1\\nclient c1 credit 1 to s1 => ok 1")


def test_simulated_violation(simulated_cluster):
    simulated_cluster(state_map="votes_for_everybody").execute("timeout s1\\ntimeout s2\\nsettle")


def test_simulated_assertion(simulated_cluster):
    simulated_cluster().execute("elect s1")
    assert False


def test_simulated_premise(simulated_cluster):
    simulated_cluster().execute("premise one leader")


def test_simulated_header(simulated_cluster):
    simulated_cluster(sevrers=3)


def test_threads(pausing_cluster):
    cluster = pausing_cluster(clock=ManualClock())
    cluster.start_all()
    for number in range(1, 7):
        name = f"s{number % 3 + 1}"
        elect(cluster, name)
        for outcome in [cluster.submit(name, "x", client=name, serial=10 * number + n) for n in range(10)]:
            outcome.result(20)
        cluster.settle(timeout_s=20)
        cluster.regenerate(name)


def test_threads_violation(pausing_cluster):
    cluster = pausing_cluster(3, find_mutant("commits_alone").states(RecordingApp()), clock=ManualClock())
    cluster.start_all()
    elect(cluster, "s1")
    cluster.submit("s1", "x", client="c1", serial=1).result(20)


def read_from_a_deposed_leader(make, rules):
    cluster = make(3, rules(BankingApp(), Options(linearizable_reads=True)), clock=ManualClock())
    cluster.start_all()
    elect(cluster, "s1")
    cluster.submit("s1", parse_operation("credit 1"), client="c1", serial=1).result(20)
    cluster.settle(timeout_s=20)
    cluster.network.partition(["s1"], ["s2", "s3"])
    elect(cluster, "s2")
    cluster.submit("s2", parse_operation("credit 2"), client="c1", serial=2).result(20)
    cluster.submit("s1", parse_operation("query"), client="c2", serial=1)
    cluster.settle(timeout_s=20)


def test_threads_read(pausing_cluster):
    read_from_a_deposed_leader(pausing_cluster, StandardStateMap)


def test_threads_stale_read(pausing_cluster):
    read_from_a_deposed_leader(pausing_cluster, find_mutant("reads_without_a_quorum").states)


def test_threads_exception(pausing_cluster):
    class Failing(RecordingApp):
        def apply(self, state, operation):
            raise KeyError(operation)

    cluster = pausing_cluster(1, StandardStateMap(Failing()), clock=ManualClock())
    cluster.start_all()
    elect(cluster, "s1")
    cluster.submit("s1", "x", client="c1", serial=1).result(20)


def test_no_thread_is_left():
    assert [thread.name for thread in threading.enumerate() if "raftframe" in thread.name] == []
"""


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("fixtures")
    (folder / "test_own.py").write_text(TESTS, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "--junitxml=report.xml", "--scenario-pages=pages"]
    subprocess.run(command, cwd=folder, capture_output=True, timeout=300, check=False)
    return folder


def problems_of(project, name):
    (case,) = ElementTree.parse(project / "report.xml").iterfind(f".//testcase[@name='test_{name}']")
    return [(child.tag, child.text) for child in case if child.tag != "properties"]


@pytest.mark.parametrize("name", ["simulated", "threads", "threads_read", "no_thread_is_left"])
def test_a_correct_cluster_passes_and_is_stopped(project, name):
    assert problems_of(project, name) == []


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("simulated_violation", "one_vote_per_term"),
        ("simulated_assertion", "assert False"),
        ("simulated_premise", "not exercised"),
        ("threads_violation", "commit_on_majority"),
        ("threads_stale_read", "linearizable: no order explains"),
        ("threads_exception", "no_handler_error: s1 raised KeyError"),
    ],
)
def test_a_failure_names_its_cause_and_has_a_page(project, name, text):
    ((kind, report),) = problems_of(project, name)

    assert kind == "failure"
    assert text in report
    assert (project / "pages" / "test_own.py" / f"test_{name}.html").exists()


def test_a_misspelt_header_is_named(project):
    assert "did you mean servers" in problems_of(project, "simulated_header")[0][1].replace("`", "").replace("'", "")
