"""`raftframe maelstrom test` accepts the nodes and the flags that Maelstrom accepts, and counts messages as it does."""

import json
import subprocess
import sys
from pathlib import Path
from textwrap import indent

import pytest

from checker.errors import UsageError
from checker.workloads.maelstrom import MaelstromTest
from tests.unit.checker.workloads.maelstrom.invoking import _in_empty_folder, invoke  # noqa: F401  # a fixture

NODE = """{first}
import json, sys
{setup}
for line in {lines}:
    message = json.loads(line)
    name, request = message["dest"], message["body"]
    kind = request["type"]
    reply = {{"type": kind + "_ok", "in_reply_to": request["msg_id"]}}
    reply |= {{"echo": {{"echo": request.get("echo")}}, "read": {{"messages": []}}}}.get(kind, {{}})
    envelope = {{"src": name, "dest": message["src"], "body": reply}}
{change}
    print(json.dumps(envelope), flush={flush})
"""


def run_text(flags, change="", *, first="", setup="", lines="sys.stdin", flush=True):
    text = NODE.format(first=first, setup=setup, lines=lines, change=indent(change, "    "), flush=flush)
    Path("node.py").write_text(text)
    words = f"maelstrom test --bin node.py --workers 1 --runs 2 --time-limit 2 --shrink-time 1 {flags}"
    return invoke(*words.split())


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ("if kind == 'init': reply |= {'msg_id': None, 'more': 1}", None),
        ("reply['msg_id'] = 7", None),
        ("if kind == 'topology': reply['in_reply_to'] = 1; assert message['src'] != 'c0'", None),
        ("if kind == 'topology': reply['topology'] = {}", "no key topology in topology_ok"),
        ("if kind == 'topology': reply['msg_id'] = None", "must be an integer"),
        ("if kind == 'topology': reply |= {'type': 'error', 'code': 10}", "must have the type topology_ok"),
        ("if kind == 'init': reply['in_reply_to'] = True", "as in_reply_to"),
        ("envelope['id'] = 'first'", "the id of a message must be an integer"),
    ],
)
def test_replies_to_the_setup_have_maelstroms_schema(change, problem):
    code, output = run_text("-w broadcast --node-count 1 --rate 0", change)

    assert (code, (problem or "pass") in output) == (1 if problem else 0, True), output


def test_init_may_take_longer_than_topology():
    with pytest.raises(UsageError, match="did not reply to topology with topology_ok within 5 s"):
        run_text("-w broadcast --node-count 1", "time.sleep(6)", setup="import time")


@pytest.mark.parametrize(
    ("flags", "names"),
    [("", "n1 n2 n3 n4 n5"), ("--nodes b,a -n c", "b a c"), ("--nodes a,b --node-count 3", "n0 n1 n2")],
)
def test_nodes_have_maelstroms_names(flags, names):
    code, output = run_text(f"-w echo {flags}", f"assert kind != 'init' or request['node_ids'] == {names.split()}")

    assert code == 0, output


def test_a_saved_test_without_names_keeps_counting_from_n0():
    Path("node.py").touch()

    assert MaelstromTest("node.py", "echo").servers == ("n0", "n1", "n2", "n3", "n4")


@pytest.mark.parametrize("names", ["a,a", "c1", "lin-kv", 'a"b'])
def test_an_ambiguous_name_is_refused(names):
    with pytest.raises(UsageError, match="a node cannot be named"):
        run_text(f"-w echo --nodes {names}")


def test_a_scenario_can_name_any_node():
    flags = "-w g-set --nodes all,10.0.0.1 --nemesis partition --workers 1 --runs 50 -- g-set"

    found = invoke("maelstrom", "test", "--bin", Path(__file__).with_name("node.py"), *flags.split())

    for code, output in (found, invoke("run", "reports/recovers.scenario")):
        assert (code, "which was acknowledged" in output) == (1, True), output


@pytest.mark.parametrize(
    ("first", "variable", "is_unbuffered"),
    [
        ("#!/usr/bin/env -S python3 -u", "", True),
        ("#!/opt/python3/bin/python3.11 -Bu", "", True),
        ("#!/usr/bin/env -S PYTHONUNBUFFERED=1 python3", "", True),
        ("#!/usr/bin/env python3", "yes", True),
        ("#!/usr/bin/env python3", "0", False),
        ("#!/usr/bin/python3 -Xutf8", "", False),
    ],
)
def test_an_unbuffered_node_needs_no_flush(first, variable, is_unbuffered, monkeypatch):
    monkeypatch.setenv("PYTHONUNBUFFERED", variable)

    if is_unbuffered:
        assert run_text("-w echo --node-count 1", first=first, flush=False)[0] == 0
    else:
        with pytest.raises(UsageError, match="still in the buffer"):
            run_text("-w echo --node-count 1", first=first, flush=False)


def test_an_option_of_python_without_an_effect_is_refused():
    with pytest.raises(UsageError, match="option -O is not modelled"):
        run_text("-w echo --node-count 1", first="#!/usr/bin/python3 -O")


POLLING = """
import select, time
def lines(stream, pause_s):
    while select.select([stream], [], []):
        time.sleep(pause_s)
        yield stream.readline()
"""


@pytest.mark.parametrize(
    ("lines", "concurrency", "expected"),
    [
        ("lines(sys.stdin, 0.05)", 4, (1, True)),
        ("lines(sys.stdin, 0)", 1, (0, True)),
        ("lines(open(0, 'rb', 0), 0.05)", 4, (0, False)),
    ],
)
def test_a_line_in_the_buffer_of_stdin_is_hidden_from_select(lines, concurrency, expected):
    flags = f"-w echo --node-count 1 --concurrency {concurrency} --rate 100 --runs 5"

    code, output = run_text(flags, setup=POLLING, lines=lines)

    assert (code, "reads it through a buffer" in output) == expected, output


@pytest.mark.parametrize(("change", "code"), [("", 0), ("threading.Timer(1.5, os._exit, [1]).start()", 1)])
def test_a_rate_of_zero_lets_time_pass_without_requests(change, code):
    result = run_text("-w lin-kv --rate 0", f"assert kind == 'init'\n{change}", setup="import os, threading")

    assert result[0] == code, result[1]


@pytest.mark.parametrize(("fraction", "code"), [("0.4", 0), ("0.6", 3), ("1.0", 1)])
def test_a_pass_needs_the_fraction_of_availability(fraction, code):
    change = """if kind == 'generate':
    number = next(numbers)
    reply |= {'type': 'error', 'code': 11} if number % 2 else {'id': number}"""
    flags = f"-w unique-ids --node-count 1 --availability {fraction}"

    result = run_text(flags, change, setup="numbers = iter(range(999))")

    assert (result[0], "of the requests succeeded, which is below" in result[1]) == (code, code == 3), result[1]


def run_process(*words):
    command = [sys.executable, "-c", "from raftframe_entry import main; main()", "maelstrom", "test"]
    return subprocess.run([*command, "--workers", "1", *words], capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("padding", "flags", "restarts"), [(0, [], False), (10**6, [], True), (10**6, ["--control", "ids"], False)]
)
def test_each_node_has_its_own_state_of_an_installed_library(padding, flags, restarts, monkeypatch):
    """Nodes share a large library until the search sees it change, and begins again."""
    package = Path("site-packages/ids").absolute()
    package.mkdir(parents=True)
    (package / "__init__.py").write_text(f"from ids.state import this\n#{' ' * padding}\n")
    (package / "state.py").write_text("this = {}")
    monkeypatch.setenv("PYTHONPATH", str(package.parent))
    change = "assert ids.this.setdefault('name', name) == name"
    Path("node.py").write_text(
        NODE.format(first="", setup="import ids", lines="sys.stdin", change=f"    {change}", flush=True)
    )

    done = run_process("-w", "echo", "--bin", "node.py", "--runs", "2", "--time-limit", "1", *flags)

    assert (done.returncode, "withdrawn" in done.stderr) == (0, restarts), done.stdout + done.stderr


def test_lost_messages_and_those_of_the_setup_count_for_each_operation():
    change = """if kind == 'echo':
    print(json.dumps({'src': name, 'dest': 'n1' if name == 'n0' else 'n0', 'body': {'type': 'note', 'msg_id': 1}}))
elif kind == 'note':
    continue"""

    _, output = run_text("-w echo --node-count 2 --nemesis partition --runs 9 --time-limit 10", change)

    # Each of the 51 calls has a request, a note and a reply. Two nodes add four messages for `init`.
    assert "messages per operation: 3.08 in all, 1.00 between servers (operations in the longest run: 51)" in output


def test_the_json_report_has_the_messages_per_operation():
    node = Path(__file__).with_name("node.py")

    done = run_process(
        "-w", "unique-ids", "--bin", node, "--runs", "1", "--rate", "0.1", "--json", "--", "unique-ids", "oracle"
    )

    sampling = json.loads(done.stdout)["sampling"]
    rates = sampling["messages_per_operation"]
    assert (rates["all"], rates["servers"]) == (pytest.approx(4 + 10 / rates["operations"]), 2)
    assert sampling["availability"] == 1
