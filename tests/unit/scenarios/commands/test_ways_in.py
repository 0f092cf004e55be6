"""Every way to run something decides the same system, and makes the same checks."""

import json
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from scenarios.commands.explore import explore_file
from scenarios.runner import run_file
from scenarios.session import ScenarioSession

PEERS = """
from checker import EventKind, Send, Step

class Peers:
    actors = ("a", "b")
    local_kinds = (EventKind("ping", budget="pings"),)

    def initial(self, actor):
        return 0

    def step(self, actor, count, event):
        return Step(count, (Send("b", "note"),)) if hasattr(event, "kind") else Step(count + 1)

peers = Peers()

def nothing_arrives(states):
    return states["b"] == 0
"""
TABLE = '[tool.raftframe]\nsystem = "peers.py:peers"\ninvariants = ["peers.py:nothing_arrives"]\n'
OWN_RAFT = """
from checker.raft.adapter.builtin import raft
from checker.raft.adapter.properties import server_of

def s1_never_leads(servers):
    return server_of(servers["s1"]).view.role != "leader"
"""


class Bug(NamedTuple):
    """A project in which *lines* violate *check*. A search from the end of all lines but the last one finds it too."""

    check: str
    files: dict
    headers: dict
    lines: str
    bound: str


BUGS = {
    "invariant_of_the_table": Bug(
        "nothing_arrives", {"peers.py": PEERS, "pyproject.toml": TABLE}, {}, "ping a\nsettle", "pings=1"
    ),
    "system_of_the_table_named_again": Bug(
        "nothing_arrives",
        {"peers.py": PEERS, "pyproject.toml": TABLE},
        {"system": "peers:peers"},
        "ping a\nsettle",
        "pings=1",
    ),
    "any_raft_is_that_of_the_table": Bug(
        "s1_never_leads",
        {
            "mine.py": OWN_RAFT,
            "pyproject.toml": '[tool.raftframe]\nsystem = "mine.py:raft"\ninvariants = ["mine.py:s1_never_leads"]\n',
        },
        {"system": "raft"},
        "timeout s1\nsettle",
        "timeouts=0",
    ),
    "stale_read": Bug(
        "linearizable",
        {"pyproject.toml": ""},
        {"app": "bank", "options": "linearizable_reads=on", "state_map": "reads_without_a_quorum"},
        "elect s1\nclient c1 credit 10 to s1 => ok 10\nsettle\nisolate s1\nelect s2\n"
        "client c1 credit 5 to s2 => ok 15\nsettle\nclient c2 query to s1",
        "reads=1",
    ),
}


def write_scenario(bug, lines):
    header = "".join(f"{key}: {value}\n" for key, value in bug.headers.items())
    Path("bug.scenario").write_text(f"scenario: a bug\n{header}\n{lines}\n")


def checks_in(result):
    return [failure["check"] for failure in result["failures"]]


def by_run(call, bug, *words):
    return checks_in(json.loads(call("run", "bug.scenario", "--json", *words)[1])["results"][0]["instances"][0])


def by_run_to_the_last_line(call, bug):
    return by_run(call, bug, "--to", str(Path("bug.scenario").read_text().count("\n")))


def by_replay(call, bug):
    return checks_in(json.loads(call("replay", "bug.scenario", "--json")[1]))


def by_show(call, bug):
    return [json.loads(call("show", "bug.scenario", "--json")[1])["violation"]["property"]]


def by_explore(call, bug):
    return [broken.name for node in explore_file("bug.scenario", None).tree.nodes for broken in node.broken]


def by_check(call, bug):
    write_scenario(bug, bug.lines.rpartition("\n")[0])
    report = json.loads(call("check", "bug.scenario", "--bound", bug.bound, "--json")[1])
    return [violation["property"] for violation in report["violations"]]


def by_run_file(call, bug):
    return [failure.check for failure in run_file("bug.scenario").instances[0].failures]


def by_session(call, bug):
    session = ScenarioSession.open("bug.scenario")
    session.step(len(session.next_lines))
    return [failure.check for failure in (*session.failures, *session.finish())]


def under_pytest(bug, file):
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", file]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1, done.stdout
    headlines = (f"FAILED invariant {bug.check} ", f"FAILED {bug.check}, at the end")
    return [bug.check for headline in headlines if headline in done.stdout]


def by_pytest(call, bug):
    return under_pytest(bug, "bug.scenario")


def by_fixture(call, bug):
    test = f"def test(simulated_cluster):\n    simulated_cluster(**{bug.headers!r}).execute({bug.lines!r})\n"
    Path("test_bug.py").write_text(f"from scenarios import simulated_cluster\n{test}")
    return under_pytest(bug, "test_bug.py")


def by_machine(call, bug):
    Path("test_bug.py").write_text(
        "from hypothesis.stateful import initialize\nfrom scenarios import ClusterMachine\n"
        "class Machine(ClusterMachine):\n"
        + "".join(f"    {key} = {value!r}\n" for key, value in bug.headers.items())
        + "    @initialize()\n    def elect(self):\n"
        + "".join(f"        self.execute({line!r})\n" for line in bug.lines.splitlines())
        + "TestIt = Machine.TestCase\n"
    )
    return under_pytest(bug, "test_bug.py")


IN_THIS_PROCESS = (by_run, by_run_to_the_last_line, by_replay, by_show, by_explore, by_check, by_run_file, by_session)
UNDER_PYTEST = [by_pytest, by_fixture, by_machine]


@pytest.mark.parametrize("way", [*IN_THIS_PROCESS, *UNDER_PYTEST])
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_every_way_in_finds_the_same_bug(call, bug, way):
    for name, text in bug.files.items():
        Path(name).write_text(text)
    write_scenario(bug, bug.lines)

    assert way(call, bug) == [bug.check]


@pytest.fixture
def peers(call):
    Path("peers.py").write_text(PEERS)
    Path("pyproject.toml").write_text(TABLE)
    Path("ping.scenario").write_text("scenario: a ping\n\nping a\nsettle\n")


@pytest.mark.parametrize("words", [["run"], ["run", "own.scenario"], ["replay"], ["show"]], ids=" ".join)
def test_the_portable_suite_runs_on_the_raft_of_the_table(call, words):
    for name, text in BUGS["any_raft_is_that_of_the_table"].files.items():
        Path(name).write_text(text)
    Path("own.scenario").write_text("scenario: nothing happens\n\nexpect s1 is follower\n")

    _, output, _ = call(*words, "portable/elections/missing_entry_loses")

    assert "s1_never_leads" in output


def test_the_portable_suite_refuses_a_system_of_the_table_that_is_no_raft(call, peers):
    code, _, errors = call("replay", "portable/elections/missing_entry_loses")

    assert code == 2 and "peers.py:peers is not a RaftAdapter" in errors


def test_a_file_for_any_raft_is_an_error_if_the_table_has_another_kind_of_system(call, peers):
    Path("any.scenario").write_text("scenario: an election\nsystem: raft\n\nelect s1\n")

    code, _, errors = call("run", "any.scenario")

    assert code == 2 and "that is no RaftAdapter" in errors


def test_system_replaces_that_of_the_table_in_a_folder(call, peers):
    Path("broken.py").write_text(PEERS.replace("count + 1", "count / 0"))

    code, output, _ = call("run", ".", "--system", "broken.py:peers")

    assert code == 1 and "ZeroDivisionError" in output


@pytest.mark.parametrize("other", ["other.py", "old/peers.py"])
def test_another_function_with_the_name_of_an_invariant_of_the_table_is_refused(call, peers, other):
    Path("old").mkdir()
    Path("old/__init__.py").touch()
    Path(other).write_text("def nothing_arrives(states):\n    return True\n")
    Path("ping.scenario").write_text(f"scenario: a ping\ninvariant: {other}:nothing_arrives\n\nping a\nsettle\n")

    results = call("run", "ping.scenario"), call("check", "--bound=pings=1", f"--invariant={other}:nothing_arrives")

    assert [(code, "two properties" in errors) for code, _, errors in results] == [(2, True)] * 2


def test_an_invariant_of_the_table_may_be_named_again_through_another_module(call, peers):
    Path("other.py").write_text("from peers import nothing_arrives\n")
    Path("ping.scenario").write_text("scenario: a ping\ninvariant: other.py:nothing_arrives\n\nping a\nsettle\n")

    results = call("run", "ping.scenario"), call("check", "--bound=pings=1", "--invariant=other.py:nothing_arrives")

    assert [(code, "nothing_arrives" in output) for code, output, _ in results] == [(1, True)] * 2


@pytest.mark.parametrize(
    ("bug", "words"),
    [
        ("invariant_of_the_table", "--bound pings=1"),
        ("invariant_of_the_table", "bug.scenario --bound pings=0"),
        ("stale_read", "bug.scenario --bound reads=1"),
    ],
)
def test_the_trace_of_a_search_fails_again_when_it_is_replayed(call, bug, words):
    bug = BUGS[bug]
    for name, text in bug.files.items():
        Path(name).write_text(text)
    write_scenario(bug, bug.lines.rpartition("\n")[0])
    call("check", *words.split(), "--trace", "found.json")

    code, output, _ = call("replay", "found.json")

    assert code == 1 and f"({bug.check}: " in output


def test_the_trace_of_a_search_without_bounds_is_replayed_with_its_properties(call):
    call("check", "--mutant", "stands_against_its_candidate", "--trace", "found.json")

    assert call("replay", "found.json")[0] == 1


def test_check_keeps_an_earlier_never_and_writes_it_into_the_counterexample(call, peers):
    Path("pyproject.toml").write_text("")
    Path("ping.scenario").write_text("scenario: a ping\nsystem: peers.py:peers\n\nnever b.state == 2\nping a\n")

    found = call("check", "ping.scenario", "--bound", "pings=1", "--write", "found.scenario")

    assert found[0] == 1 and call("run", "found.scenario")[0] == 1
    assert "never b.state == 2" in Path("found.scenario").read_text()


def test_a_failure_without_bounds_says_how_to_leave_out_its_events(call, peers):
    assert "--without pings" in call("check", "-v")[1]


def test_a_bound_on_crashes_implies_restarts_only_if_the_system_has_them(call, peers):
    Path("peers.py").write_text(PEERS.replace('"ping", budget="pings"', '"crash", budget="crashes"'))

    assert call("check", "--bound", "crashes=1")[0] == 1


def test_a_path_may_have_brackets(call, peers):
    Path("[id]").mkdir()
    Path("[id]/a.scenario").write_text("scenario: a\nparam: N = 0, 1\n\nexpect a.state == $N\n")

    assert [call("run", f"[id]/a.scenario{binding}")[0] for binding in ("", "[N=0]")] == [1, 0]


@pytest.mark.parametrize("system", [[], ["--system", "checker.raft.adapter.builtin:raft"]], ids=["built_in", "adapted"])
def test_a_property_that_compares_servers_is_not_listed_as_checked_for_one_server(call, system):
    checked = json.loads(call("check", *system, "--servers", "1", "--bound", "timeouts=1", "--json")[1])["properties"]

    assert "monotonic_term" in checked and not {"election_safety", "log_matching"} & {*checked}
