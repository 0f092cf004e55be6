"""`replay` shows what a node prints, stops in its code, and explains its exceptions."""

from __future__ import annotations

import io
import itertools
import json
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest

from checker.objects.steps.driver import NodeDriver
from checker.objects.world.guard import GUARD

NODES = """
import asyncio
import logging
from dataclasses import dataclass
from pathlib import Path

from checker import ObjectSystem

log = logging.getLogger("counter")


class Counter:
    def __init__(self):
        self.count = 0

    def add(self):
        self.count += 1
        Path("count").write_text(f"on disk: {self.count}")
        print("count is", self.count)
        log.debug("added")
        logging.warning("through the root")

    async def wait(self):
        print("before")
        await asyncio.sleep(1)
        print("after")

    def stop(self):
        breakpoint()
        self.count += 10

    def fail(self):
        return self.share(self.count - 1)

    def share(self, parts):
        return 6 // parts

    def load(self):
        import colorsys

        self.count = Amount(1).value

    def leave(self):
        code = 3
        raise SystemExit(code)

    async def gather(self):
        async def part(parts):
            self.share(parts)

        async with asyncio.TaskGroup() as group:
            group.create_task(part(0))


@dataclass
class Amount:
    value: int


def small(nodes):
    limit = 1 + 1
    for node in nodes.values():
        assert node.count < limit or node.count >= 10


events = {name: getattr(Counter, name) for name in ("add", "wait", "stop", "fail", "load", "leave", "gather")}
system = ObjectSystem(["ann", "bob"], lambda name, node: Counter(), events=events)
"""
NUMBERS = itertools.count()


@pytest.fixture
def replay(call, monkeypatch):
    """Return a function that replays the lines of a scenario while the user types commands."""

    def run(lines, *flags, typed=(), command="replay"):
        module = f"counters{next(NUMBERS)}.py"
        Path(module).write_text(NODES)
        header = f"scenario: a\nformat: 3\nsystem: {module}:system\ninvariant: {module}:small"
        Path("a.scenario").write_text(f"{header}\n{lines}\n")
        monkeypatch.setattr("sys.stdin", typed if isinstance(typed, io.StringIO) else io.StringIO("\n".join(typed)))
        code, output, errors = call(command, "a.scenario", *flags)
        return code, (output + errors).replace(module, "nodes.py")

    return run


def printed(output):
    return [step.get("printed", []) for step in json.loads(output)["trace"]["steps"]]


def test_each_step_has_its_own_lines_once(replay):
    _, output = replay("add ann\nwait ann\nadd bob\ntimer ann", "--json")
    added = ["count is 1", "DEBUG counter: added", "WARNING root: through the root"]

    assert printed(output) == [added, ["before"], added, ["after"]]


def test_the_lines_stand_below_their_step(replay):
    lines = replay("add ann")[1].splitlines()

    assert [line.strip() for line in lines if "count is" in line] == ["│ count is 1"]
    assert "add ann" in lines[[line.strip() for line in lines].index("│ count is 1") - 1]


def test_an_adapted_raft_shows_the_step_that_was_taken_and_none_that_was_tried(call):
    call("init", "--for", "raft")
    vote = "        if self.vote in (None, sender) and"
    Path("my_raft.py").write_text(Path("my_raft.py").read_text().replace(vote, f"        print(sender)\n{vote}"))
    command = [sys.executable, "-c", "import raftframe_entry; raftframe_entry.main()"]

    done = subprocess.run([*command, "replay", "tests/vote.scenario", "--json"], capture_output=True, check=True)

    assert printed(done.stdout) == [[], ["s1"], [], [], [], ["s2"]]


def test_a_breakpoint_stops_once_and_evaluates_on_the_node(replay):
    code, output = replay("add ann\nstop ann\nadd ann", typed=["p open('count').read()", "where", "continue"])

    assert (code, output.count("(Pdb)")) == (0, 3)
    assert "'on disk: 1'" in output
    assert "checker/" not in output
    assert not Path("count").exists()


def test_the_time_at_the_prompt_is_no_hang(replay, monkeypatch):
    class SlowUser(io.StringIO):
        def readline(self):
            time.sleep(1.2)
            return "continue\n"

    monkeypatch.setattr(GUARD, "limit_s", 0.5)

    assert replay("stop ann", typed=SlowUser())[1].splitlines()[-1] == "pass: a.scenario"


def test_quitting_the_debugger_interrupts_the_run(replay):
    assert "interrupted" in replay("stop ann\nadd ann", typed=["quit"])[1]


def test_a_run_ignores_a_breakpoint(replay):
    code, output = replay("stop ann", command="run")

    assert (code, "(Pdb)" in output) == (0, False)


def test_pdb_opens_at_an_exception(replay):
    code, output = replay(
        "add ann\nfail ann", "--pdb", typed=["p parts, 'here'", "up", "p self.count, 'up'", "continue"]
    )

    assert code == 1
    assert "(0, 'here')" in output
    assert "(1, 'up')" in output


@pytest.mark.parametrize(("line", "name", "value"), [("leave ann", "code", 3), ("gather ann", "parts", 0)])
def test_pdb_opens_at_an_exit_and_in_the_member_of_a_group(line, name, value, replay):
    code, output = replay(line, "--pdb", typed=[f"p {name}, 'here'", "continue"])

    assert code == 1
    assert f"({value}, 'here')" in output


@pytest.mark.parametrize(
    ("lines", "flags"), [("add bob\nadd ann\nadd ann", ()), ("add ann\nwait ann\nwait bob", ("--to", "6"))]
)
def test_pdb_stops_before_the_failing_step_or_at_a_line(lines, flags, replay):
    assert "('before', 1)" in replay(lines, "--pdb", *flags, typed=["p 'before', self.count", "continue"])[1]


def test_pdb_steps_over_hooks_of_imports_and_generated_methods(replay, monkeypatch):
    monkeypatch.delitem(sys.modules, "colorsys", raising=False)

    output = replay("add ann\nload ann", "--pdb", "--to", "6", typed=[*["step"] * 5, "continue"])[1]

    assert set(re.findall(r"^> .*?(\w+)\(\)", output.replace("(Pdb) ", "\n"), re.MULTILINE)) == {"load"}


OWN_MESSAGES = """
from dataclasses import dataclass

from checker import ObjectSystem


@dataclass
class Gift:
    value: int


class Child:
    def __init__(self, node):
        self.node, self.total = node, 0

    def give(self):
        self.node.send("bob", Gift(7))

    def take(self, sender, gift):
        self.total += gift.value


def empty(nodes):
    return nodes["bob"].total == 0


system = ObjectSystem(["ann", "bob"], lambda _, node: Child(node), on_message=Child.take, events={"give": Child.give})
"""


@pytest.mark.parametrize("source", ["gift.scenario", "gift.json"])
def test_pdb_stops_at_a_message_of_a_class_of_the_user(source, call, monkeypatch):
    Path("gifts.py").write_text(OWN_MESSAGES)
    named = ["--system", "gifts.py:system", "--invariant", "gifts.py:empty"]
    call("check", *named, "--bound", "give=1", "--write", "gift.scenario", "--trace", "gift.json")
    monkeypatch.setattr("sys.stdin", io.StringIO("p gift.value * 111\ncontinue"))

    assert "777" in call("replay", source, "--pdb")[1]


def test_pdb_says_why_it_has_not_stopped(replay):
    assert "--pdb has not stopped: no step has failed" in replay("add ann", "--pdb")[1]


def test_an_exception_has_the_traceback_of_the_user_alone(replay):
    details = json.loads(replay("add ann\nfail ann", "--json")[1])["trace"]["violation"]["details"]

    assert details[:-1] == [
        "traceback, with the most recent call last:",
        "  nodes.py:33 in fail: return self.share(self.count - 1)",
        "  nodes.py:36 in share: return 6 // parts",
    ]
    assert details[-1].startswith("  ZeroDivisionError: ")


def test_a_failed_assert_shows_its_values_and_the_node(replay):
    output = replay("add bob\nadd bob", command="run")[1]

    assert "where node.count = 2 (bob)" in output
    assert "where limit = 2\n" in output


def test_a_search_keeps_the_details_in_its_trace_and_page(replay, call):
    replay("add ann")
    (module,) = Path().glob("counters*.py")
    searched = ["--system", f"{module}:system", "--bound", "add=1", "--bound", "fail=1"]

    outputs = [call("check", *searched, "--trace", "t.json", "--html", "t.html")[1], call("show", "t.json")[1]]

    assert all("in fail: return self.share" in text for text in (*outputs, Path("t.html").read_text()))
    assert "│ count is 1" in call("replay", "t.json")[1]


def test_a_trace_in_which_a_node_exits_is_replayed(replay, call):
    replay("add ann")
    (module,) = Path().glob("counters*.py")
    call("check", "--system", f"{module}:system", "--bound", "leave=1", "--trace", "t.json")

    code, output, _ = call("replay", "t.json")

    assert (code, "raised SystemExit: 3" in output) == (1, True)


def test_the_files_of_a_search_have_the_output_of_each_step(replay, call):
    replay("add ann")
    (module,) = Path().glob("counters*.py")
    module.write_text(NODES.replace('log.debug("added")', "breakpoint()"))
    searched = ["--system", f"{module}:system", "--invariant", f"{module}:small", "--bound", "add=2"]

    _, output, errors = call("check", *searched, "--trace", "t.json", "--html", "t.html")

    steps = json.loads(Path("t.json").read_text())["steps"]
    assert [step["printed"][0] for step in steps] == ["count is 1", "count is 2"]
    assert "count is 2" in Path("t.html").read_text()
    assert "(Pdb)" not in output + errors


def test_show_draws_the_output_of_each_step_and_stops_nowhere(replay):
    _, output = replay("add ann\nstop ann", "-o", "a.html", command="show")

    assert output == "wrote a.html\n"
    assert "count is 1" in Path("a.html").read_text()


def test_the_page_and_the_json_of_a_failed_run_have_the_output_of_each_step(replay):
    code, output = replay("add ann\nstop bob\nadd ann", "--json", "--html", "index.html", command="run")

    (instance,) = json.JSONDecoder().raw_decode(output)[0]["results"][0]["instances"]
    firsts = [step.get("printed", [])[:1] for step in instance["trace"]["steps"]]
    assert (code, firsts) == (1, [["count is 1"], [], ["count is 2"]])
    assert "count is 2" in Path("reports/a.html").read_text()
    assert "(Pdb)" not in output


LOUD_RAFT = """
from checker import RaftAdapter
from examples.small_raft import Server, cluster, server


class Loud(Server):
    def is_up_to_date(self, index, log_term):
        print("any log", "will do")  # A page may quote this line, which is no output.
        return True


raft = RaftAdapter(lambda names: cluster(names, Loud), server=server)
"""


def test_the_suite_repeats_only_the_shortest_file_of_a_cause_for_its_output(call):
    Path("loud_raft.py").write_text(LOUD_RAFT)
    files = [f"portable/elections/{name}_loses" for name in ("missing_entry", "shorter_log_of_the_same_term")]

    _, output, _ = call("run", *files, "--system", "loud_raft.py:raft")

    pages = [page.as_posix() for page in Path("reports").rglob("*.html") if "any log will do" in page.read_text()]
    assert "2 scenarios fail" in output
    assert pages == re.findall(r"trace:  (\S+)", output)


NEVER_WINS = """
from checker import ObjectSystem, RaftAdapter
from examples import small_raft
from tests.unit.checker.raft.adapter.timed_rafts import WaitsForAnEvent


class Plain(small_raft.Server):
    def tick(self):
        self.role, self.term, self.vote = "candidate", self.term + 1, self.name
        print(f"term {self.term}.")


class Waits(WaitsForAnEvent):
    stand = Plain.tick


def on_asyncio(names):
    async def make(name, node):
        return Waits(name, names, node.send, True)

    return ObjectSystem(names, make, Waits.receive, events={"command": Waits.propose})


plain = RaftAdapter(lambda names: small_raft.cluster(names, Plain), server=small_raft.server, trial=False)
waits = RaftAdapter(on_asyncio, server=small_raft.server, trial=False)
"""


@pytest.mark.parametrize(("system", "is_whole"), [("plain", True), ("waits", False)])
def test_a_long_suite_failure_has_all_output_or_says_which_it_has(call, monkeypatch, system, is_whole):
    monkeypatch.setattr("scenarios.commands.run.MOST_REPEATED_STEPS", 30)
    Path("never_wins.py").write_text(NEVER_WINS)

    call("run", "portable/elections/single_server", "--system", f"never_wins.py:{system}")

    page = Path("reports/portable/elections/single_server.html").read_text()
    assert ("term 200." in page, "term 1." in page, "only steps 198 to 200" in page) == (True, is_whole, not is_whole)


def test_a_page_gets_the_output_of_a_replay_without_making_the_server_for_each_step(call, monkeypatch):
    Path("never_wins.py").write_text(NEVER_WINS)
    header = "scenario: a\nsystem: never_wins.py:waits\n\n"
    Path("a.scenario").write_text(header + "timeout s1\n" * 40 + "expect s1 is leader\n")
    begin, begun = NodeDriver.begin, []
    monkeypatch.setattr(NodeDriver, "begin", lambda driver, node: (begun.append(None), begin(driver, node))[1])

    (result,) = json.loads(call("run", "a.scenario", "--json")[1])["results"][0]["instances"]

    assert len(begun) < 40
    printed = [line for step in result["trace"]["steps"] for line in step.get("printed", ())]
    assert printed == re.findall(r"term \d+\.", call("replay", "a.scenario")[1])[:40] != []


def test_the_page_of_a_scenario_that_fails_under_pytest_has_the_output(replay):
    replay("add ann\nadd ann")
    command = [sys.executable, "-m", "pytest", "-q", "--scenario-pages", "pages", "a.scenario"]

    subprocess.run(command, capture_output=True, check=False)

    assert ["count is 2" in page.read_text() for page in Path("pages").rglob("*.html")] == [True]


FAULTY = """
from checker import ObjectSystem


def last(items):
    return items[-1]


def has_items(nodes):
    return last(nodes["ann"])


def stops(nodes):
    breakpoint()
    return None


lists = ObjectSystem(["ann"], lambda name, node: [], events={"add": lambda items: items.append(1)})
unmade = ObjectSystem(["ann"], lambda name, node: last([]), events={"add": lambda items: items.append(1)})
"""


@pytest.mark.parametrize(
    ("headers", "caller"),
    [("system: {0}:lists\ninvariant: {0}:has_items", ":10 in has_items"), ("system: {0}:unmade", ":19 in <lambda>")],
)
def test_an_exception_of_a_property_or_of_make_has_its_traceback(headers, caller, call):
    module = f"faulty{next(NUMBERS)}.py"
    Path(module).write_text(FAULTY)
    Path("a.scenario").write_text(f"scenario: a\n{headers.format(module)}\nadd ann\n")

    assert caller in "".join(call("run", "a.scenario")[1:])


@pytest.mark.usefixtures("call")
def test_a_breakpoint_outside_of_a_node_stops_in_the_code_of_the_user():
    Path("stopping.py").write_text(FAULTY)
    Path("a.scenario").write_text("scenario: a\nsystem: stopping.py:lists\ninvariant: stopping.py:stops\nadd ann\n")
    command = [sys.executable, "-c", "import raftframe_entry; raftframe_entry.main()", "replay", "a.scenario"]

    output = subprocess.run(command, input="c\nc\n", capture_output=True, text=True, check=True).stdout

    assert set(re.findall(r"> \S*?(\w+\.py)", output)) == {"stopping.py"}


REGRESSION_TESTS = {
    "schedule": "from checker import check_schedule\nfrom {0} import system\n"
    "def test_it():\n    check_schedule(system, 'add ann\\nstop bob\\nfail ann')",
    "scenario": "from pathlib import Path\nfrom scenarios import check_scenario\n"
    "def test_it():\n    check_scenario(Path('a.scenario').read_text(), beside=__file__)",
}


@pytest.mark.parametrize("kind", REGRESSION_TESTS)
def test_pytest_debugs_a_written_test_like_a_scenario(kind, replay):
    replay("add ann\nstop bob\nfail ann", command="run")
    (module,) = Path().glob("counters*.py")
    Path("test_it.py").write_text(REGRESSION_TESTS[kind].format(module.stem))
    command = [sys.executable, "-m", "pytest", "-q", "--pdb", "--tb=no", "-p", "no:cacheprovider", "test_it.py"]
    typed = "p self.count, 'stop'\nc\np parts, 'here'\nc\nc\n"

    done = subprocess.run(command, input=typed, capture_output=True, text=True, check=False)

    assert "(0, 'stop')" in done.stdout
    assert "(0, 'here')" in done.stdout
    assert done.stdout.count("ann, step 1: count is 1") == 1


def test_pytest_prints_the_lines_and_opens_the_debugger(replay):
    replay("add ann\nfail ann")
    command = [sys.executable, "-m", "pytest", "-q", "--pdb", "-p", "no:cacheprovider", "a.scenario"]

    done = subprocess.run(command, input="p parts, 'here'\nc\nc\n", capture_output=True, text=True, check=False)

    assert "(0, 'here')" in done.stdout
    assert done.stdout.count("ann, step 1: count is 1") == 1


def test_coverage_measures_the_handlers_and_adds_no_warning(replay):
    coverage = pytest.importorskip("coverage")
    replay("add ann")
    (module,) = Path().glob("counters*.py")
    Path("main.py").write_text("import raftframe_entry; raftframe_entry.main()")
    command = [
        sys.executable,
        "-m",
        "coverage",
        "run",
        "--source=.",
        "main.py",
        "check",
        "--system",
        f"{module}:system",
    ]

    done = subprocess.run([*command, "--bound", "add=1"], capture_output=True, text=True, check=True)
    measured = coverage.CoverageData()
    measured.read()

    assert {17, 33} & set(measured.lines(str(module.resolve()))) == {17}  # in `add`, and not in `fail`
    assert "does not see the real disk" not in done.stdout


APPLICATION = """
import logging

from raftframe import Applied


class Total:
    def initial_state(self):
        return 0

    def problem_with(self, command):
        return None

    def apply(self, total, command):
        print("adds", command)
        logging.getLogger("total").warning("was %s", total)
        if command == "7":
            breakpoint()
        return Applied(total + 12 // int(command), total)
"""


@pytest.fixture
def replay_application(call, monkeypatch):
    """Return a function that replays lines on the built-in Raft with the application above."""

    def run(lines, *flags, typed=()):
        module = f"totals{next(NUMBERS)}.py"
        Path(module).write_text(APPLICATION)
        Path("a.scenario").write_text(f"scenario: a\nformat: 3\nservers: 1\napp: {module}:Total\nelect s1\n{lines}\n")
        monkeypatch.setattr("sys.stdin", io.StringIO("\n".join(typed)))
        code, output, errors = call("replay", "a.scenario", *flags)
        return code, output + errors

    return run


def test_an_application_prints_once_in_the_step_that_applies_its_command(replay_application, caplog):
    _, output = replay_application("client c1 4 => ok 0\nclient c1 6 => ok 3", "--json")

    assert printed(output) == [[], ["adds 4", "WARNING total: was 0"], ["adds 6", "WARNING total: was 3"]]
    assert caplog.messages == []


def test_a_breakpoint_in_an_application_stops_once(replay_application):
    code, output = replay_application("client c1 4 => ok 0\nclient c1 7 => ok 3", typed=["p total * 111", "continue"])

    assert (code, output.count("(Pdb)")) == (0, 2)
    assert "333" in output


def test_pdb_opens_at_the_exception_of_an_application(replay_application):
    code, output = replay_application("client c1 4 => ok 0\nclient c1 0 to s1", "--pdb", typed=["p total * 111", "c"])

    assert (code, output.count("(Pdb)")) == (1, 2)
    assert "333" in output


def test_pdb_stops_in_the_application_at_a_line(replay_application):
    _, output = replay_application("client c1 4 => ok 0", "--pdb", "--to", "6", typed=["p command * 3", "continue"])

    assert "'444'" in output


def test_a_run_ignores_a_breakpoint_in_an_application(replay_application, call):
    replay_application("client c1 7 => ok 0", typed=["continue"])

    code, output, _ = call("run", "a.scenario")

    assert (code, "(Pdb)" in output) == (0, False)


def test_a_search_ignores_the_breakpoints_and_the_output_of_an_application(call, caplog):
    Path("quiet_total.py").write_text(APPLICATION)
    bounds = ["--servers", "1", "--bound", "timeouts=1", "--bound", "commands=1"]

    code, output, errors = call("check", "--app", "quiet_total.py:Total", "--command", "7", *bounds)

    assert (code, "adds" in output + errors, caplog.messages) == (0, False, [])


def test_replay_prints_nothing_of_an_application_outside_of_its_steps(call):
    Path("asking_total.py").write_text(APPLICATION.replace("return None", 'print("asked")'))
    Path("a.scenario").write_text("scenario: a\nservers: 1\napp: asking_total.py:Total\nelect s1\nclient c1 4\n")
    bounds = ["--servers", "1", "--bound", "timeouts=1", "--bound", "commands=1"]
    call("check", "--app", "asking_total.py:Total", "--command", "0", *bounds, "--trace", "t.json")

    texts = ["".join(call("replay", file)[1:]) for file in ("a.scenario", "t.json")]

    assert [re.findall(r"(│ )?asked", text) for text in texts] == [["│ "], ["│ "]]


@pytest.mark.parametrize(
    ("lines", "flags", "steps"),
    [
        ("add ann\nadd bob", [], ""),
        ("add ann\nfail ann", [], "2"),
        ("add ann\nfail ann", ["--step", "1"], "1"),
        ("add ann\nadd bob", ["--step", "all"], "12"),
    ],
)
def test_replay_lists_the_source_of_the_failing_step_or_of_the_chosen_ones(replay, lines, flags, steps):
    assert {*re.findall(r"^step (\d), nodes.py", replay(lines, *flags)[1], re.M)} == {*steps}


@pytest.mark.parametrize("flags", [["0"], ["2"], ["last"], ["1", "--json"]])
def test_replay_refuses_a_step_that_it_cannot_list(replay, flags):
    code, output = replay("add ann", "--step", *flags)

    assert code == 2 and "--step" in output
