"""Every verdict names the system that ran, and its fault model."""

import json
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from checker import Bounds, ObjectSystem, RaftAdapter, Unbounded, check
from checker.model.system_info import SystemInfo, describe_crashes, summarize_systems
from examples import small_raft
from scenarios.runner import run_file

pytestmark = pytest.mark.filterwarnings("ignore::checker.EmptyPassWarning")

COUNTERS = """
from checker import ObjectSystem

class Counter:
    count = 0
    def add(self):
        self.count += 1

counters = ObjectSystem(["a"], lambda name, node: Counter(), events={"add": Counter.add})

def is_small(nodes):
    return nodes["a"].count < 2
"""
NAME, RESTARTS = "mine.py:counters", "a restart keeps unsynced writes"
CHECK = "check", "--bound", "restarts=1", "--bound"


class Idle:
    def poke(self):
        pass


idle = ObjectSystem(["a"], lambda _name, _node: Idle(), events={"poke": Idle.poke})


@pytest.fixture
def project(call):
    Path("mine.py").write_text(COUNTERS)
    Path("pyproject.toml").write_text(f"[tool.raftframe]\nsystem = '{NAME}'\ninvariants = ['mine.py:is_small']")
    Path("tests").mkdir()
    Path("tests/good.scenario").write_text("scenario: a\n\nadd a\n")
    Path("tests/bad.scenario").write_text("scenario: a\n\nadd a\nadd a\n")


@pytest.mark.parametrize("form", ["text", "json", "sarif", "github"])
@pytest.mark.parametrize(
    "words", [("run", "tests/good.scenario"), ("run", "tests/bad.scenario"), (*CHECK, "add=1"), (*CHECK, "add=2")]
)
def test_each_format_has_the_system_and_its_fault_model(call, project, monkeypatch, words, form):
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", "summary.md")

    _, output, errors = call(*words, "--format", form)

    text = (Path("summary.md").read_text() if form == "github" else output).replace('"', "").replace("_", " ")
    assert f"system: {NAME}" in text and f"fault model: {RESTARTS}" in text, errors


def test_each_page_has_the_system_and_its_fault_model(call, project):
    call("run", "tests", "--html", "index.html")
    call(*CHECK, "add=2", "--html", "check.html")

    for page in "index.html", "check.html", "reports/tests/bad.html":
        assert NAME in Path(page).read_text() and RESTARTS in Path(page).read_text(), page


@pytest.mark.parametrize("source", ["found.json", "tests/bad.scenario"])
def test_replay_names_the_system_of_the_replay(call, project, source):
    call(*CHECK, "add=2", "--trace", "found.json")
    Path("other.py").write_text(COUNTERS)
    words = "replay", source, "--system", "other.py:counters"

    output = " ".join(call(*words)[1].split())

    assert "system: other.py:counters faults that the system supports" in output
    assert RESTARTS in output and "fault model" not in output
    assert json.loads(call(*words, "--json")[1])["system"] == "other.py:counters"


@pytest.mark.parametrize(
    ("header", "name"),
    [
        ("app: bank", "built-in Raft (app BankingApp)"),
        ("state_map: counts_stale_votes", "built-in Raft (app KeyValueStore, rules counts_stale_votes)"),
        ("system: raft", "built-in Raft (app KeyValueStore)"),
    ],
)
def test_the_built_in_raft_is_named_and_the_counts_stay_last(call, header, name):
    Path("a.scenario").write_text(f"scenario: a\n{header}\n\nelect s1\n")

    lines = call("run", "a.scenario")[1].splitlines()

    assert lines[0] == f"system: {name}" and lines[-1].startswith("pass: 1 passed")


def test_check_warns_if_a_flag_replaces_the_system_of_the_project(call, project):
    _, output, errors = call("check", "--app", "bank", "--servers", "1", "--bound", "timeouts=1")

    assert "system: built-in Raft" in output and f"{NAME} is not checked" in errors


@pytest.mark.parametrize(
    ("budgets", "options", "fault_model"),
    [
        ({"poke": 1}, {"network": "fifo"}, "no crashes; network fifo (no faults)"),
        ({"restarts": 1, "drops": 1}, {}, f"{RESTARTS}; network unordered (reorder, drop)"),
        ({"poke": 1}, {"network": "ever-sent"}, "no crashes; network ever-sent (reorder, drop, duplicate)"),
        (
            {"restarts": 0, "drops": 0},
            {"strategy": Unbounded(runs=1, workers=1)},
            "a power failure loses unsynced writes; network unordered (reorder, duplicate); without: drops, restarts",
        ),
    ],
)
def test_a_report_has_only_the_faults_that_its_search_allowed(budgets, options, fault_model):
    report = check(idle, bounds=Bounds(budgets), **options)

    assert (report.system, report.fault_model) == (f"{__name__}:idle", fault_model)
    assert all(
        line in str(report) for line in f"fault model: {fault_model}".replace("; without", "\nwithout").splitlines()
    )


@pytest.mark.parametrize(
    ("events", "text"),
    [
        ({}, "a crash or restart loses unsynced writes"),
        ({"restart": "restart"}, "a crash or restart keeps unsynced writes"),
        ({"restart": None}, "a crash is final, without a restart"),
    ],
)
def test_the_restart_event_of_an_adapter_decides_its_fault_model(events, text):
    assert describe_crashes(RaftAdapter(small_raft.cluster, server=small_raft.server, events=events)) == text


def test_a_summary_counts_variants_and_hides_no_system_or_fault_model():
    infos = [("a (x)", "f"), ("a (y)", "f"), ("a (x)", "f"), ("a (x)", "g"), ("b", "f"), ("", "")]

    lines = summarize_systems(SystemInfo(*pair) for pair in infos)

    assert [line.partition(": ")[2] for line in lines] == ["a (2 variants)", "f", "a (x)", "g", "b", "f"]


@pytest.mark.parametrize("test", ["tests/good.scenario", "test_fixture.py"])
def test_pytest_names_the_system_in_its_summary_and_in_junit(project, test):
    code = "from scenarios import simulated_cluster\ndef test_a(simulated_cluster):\n    simulated_cluster()\n"
    Path("test_fixture.py").write_text(code)

    output = subprocess.check_output([sys.executable, "-m", "pytest", "-q", test, "--junitxml=j.xml"], text=True)

    assert f"raftframe system: {NAME}\nraftframe fault model: {RESTARTS}" in output
    assert f'name="raftframe_system" value="{NAME}"' in Path("j.xml").read_text()


PASSING_TESTS = """
from hypothesis import settings
from checker import Bounds, check
from checker.regression import check_schedule
from mine import counters, is_small
from scenarios import ClusterMachine, check_scenario, pausing_cluster

def test_check():
    assert check(counters, properties=[is_small], bounds=Bounds({"add": 1})).verdict == "pass"

def test_unrelated():
    pass

def test_schedule():
    check_schedule(counters, "")

def test_text():
    check_scenario("scenario: a\\n\\nadd a\\n", beside=__file__)

def test_threads(pausing_cluster):
    pausing_cluster()

class Machine(ClusterMachine):
    pass

TestMachine = Machine.TestCase
TestMachine.settings = settings(TestMachine.settings, max_examples=1, stateful_step_count=1)
"""


def test_every_kind_of_passing_test_names_its_own_system(project):
    Path("test_all.py").write_text(PASSING_TESTS)

    subprocess.check_call([sys.executable, "-m", "pytest", "-q", "test_all.py", "--junitxml=j.xml"])

    systems = {
        case.get("name"): [named.get("value") for named in case.iterfind(".//*[@name='raftframe_system']")]
        for case in ElementTree.parse("j.xml").iter("testcase")
    }
    assert systems == {
        "test_check": ["mine:counters"],
        "test_unrelated": [],
        "test_schedule": ["mine:counters"],
        "test_text": [NAME],
        "test_threads": ["built-in Raft (PausingCluster, app RecordingApp)"],
        "runTest": [NAME],
    }


def test_a_failed_setup_names_the_system(project):
    Path("tests/good.scenario").write_text("scenario: a\ninvariant: mine.py:absent\n\nadd a\n")

    (result,) = run_file("tests/good.scenario").instances

    assert (result.failures[0].check, result.system) == ("setup", NAME)


def test_the_fault_model_names_crashes_between_writes():
    events = {"save": lambda _: Path("a").write_text("a")}
    system = ObjectSystem(["a"], lambda *_: Idle(), events=events)

    assert check(system, bounds=Bounds({"save": 1, "tears": 1})).fault_model.startswith("crashes only between writes;")
