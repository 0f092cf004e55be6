"""The brief report of `raftframe check`, and the files that it saves by itself."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scenarios.saved_reports import scenarios_in

SHOP = """
import pickle
from checker import ObjectSystem

STOCK = {"tea": 2}
sales = 0

class Shop:
    def __init__(self, name, node):
        self.node, self.is_empty = node, False

    def order(self):
        if self.node.name != "a":
            return False
        self.node.send("b", pickle.dumps({"type": "buy", "item": "tea"}))

    def receive(self, sender, message):
        global sales
        sales += 1
        STOCK["tea"] -= 1
        if not STOCK["tea"]:
            self.is_empty = True

def stocked(nodes):
    return "is_empty is set" if nodes["b"].is_empty else None

shops = ObjectSystem(["a", "b"], Shop, on_message=Shop.receive, events={"order": Shop.order})
"""
SCENARIO, PAGE = Path("reports/stocked.scenario"), Path("reports/stocked.html")


@pytest.fixture
def check(call):
    Path("tea_shop.py").write_text(SHOP)
    words = "check", "--system=tea_shop.py:shops", "--invariant=tea_shop.py:stocked"
    return lambda *flags, orders=2: call(*words, f"--bound=order={orders}", *flags)


def test_a_failure_names_its_source_line_and_can_be_replayed(check, call):
    code, output, _ = check()

    assert (code, output.count("is_empty is set")) == (1, 1)
    assert output.splitlines()[:1] + output.partition("\n\n")[0].splitlines()[-4:] == [
        "stocked violated after step 4: is_empty is set",
        "In step 4, b changed `sales`, `STOCK`, `is_empty`:",
        "  tea_shop.py:19 in receive: sales += 1",
        '  tea_shop.py:20 in receive: STOCK["tea"] -= 1',
        "  tea_shop.py:22 in receive: self.is_empty = True",
    ]
    assert all(part in output for part in ("buy a -> b item=tea", "STOCK['tea']: 2 -> 1", "sales: 0 -> 1"))
    assert output.endswith(f"  replay: raftframe replay {SCENARIO}\n  trace:  {PAGE}\n")
    assert call("replay", str(SCENARIO))[0] == 1


@pytest.mark.parametrize("file", [SCENARIO, PAGE], ids=str)
def test_only_an_unedited_report_is_replaced(check, file):
    check()
    assert str(file) in check()[1]
    file.write_text(edited := f"# mine\n{file.read_text()}")

    assert "reports/stocked_2.scenario" in check()[1]
    assert file.read_text() == edited


def test_an_unwritable_folder_changes_no_verdict(check):
    Path("reports").write_text("mine")

    code, output, errors = check()

    assert (code, "no scenario was saved" in errors, "search again: raftframe check" in output) == (1, True, True)


def test_a_pass_and_json_save_nothing(check):
    assert (check(orders=1)[0], check("--json")[0], Path("reports").exists()) == (0, 1, False)


def test_a_saved_scenario_is_a_test_only_if_its_folder_is_named(check):
    check()

    assert (scenarios_in(Path()), scenarios_in(Path("reports"))) == ([], [SCENARIO])


@pytest.mark.parametrize(("named", "code"), [(".", pytest.ExitCode.NO_TESTS_COLLECTED), ("reports", 1)])
def test_pytest_runs_a_saved_scenario_only_if_its_folder_is_named(check, named, code):
    check()

    assert subprocess.run([sys.executable, "-m", "pytest", named], capture_output=True).returncode == code


SETTINGS_READER = """
import os
from checker import ObjectSystem

class Reader:
    is_done = False

    def read(self):
        os.listdir(".")
        self.is_done = not os.path.exists("max-tries.conf")

def waits(nodes):
    assert not nodes["a"].is_done

readers = ObjectSystem(["a"], lambda name, node: Reader(), events={"read": Reader.read})
"""


def test_a_failure_warns_of_a_missing_file_of_any_name_but_not_of_the_working_folder(call):
    Path("settings_reader.py").write_text(SETTINGS_READER)
    Path("max-tries.conf").touch()

    words = "--system=settings_reader.py:readers", "--invariant=settings_reader.py:waits", "--bound=read=1"
    code, output, _ = call("check", *words)

    assert (code, re.findall(r"looked for (\S+),", output)) == (1, ["'max-tries.conf'"])


COUNTER = """
from types import SimpleNamespace
from checker import ObjectSystem

def count(node):
    node.count += 1

def is_low(nodes):
    return nodes["a"].count < LIMIT

counter = ObjectSystem(["a"], lambda *_: SimpleNamespace(count=0), events={"count": count})
"""


@pytest.mark.parametrize(("limit", "is_unfinished"), [(24, True), (3, False)])
def test_an_unfinished_shrink_says_so_in_the_text_and_in_the_report_of_the_json(call, limit, is_unfinished):
    Path(file := f"counter_{limit}.py").write_text(COUNTER.replace("LIMIT", str(limit)))
    words = "check", f"--system={file}:counter", f"--invariant={file}:is_low", "--runs=500", "--workers=1"

    text, as_json = (call(*words, "--shrink-time=1", *flags)[1] for flags in ([], ["--json"]))

    assert ("shrinking reached its limit of attempts" in text) == is_unfinished
    assert ("limit of attempts" in json.loads(as_json)["violations"][0]["report"]) == is_unfinished
    assert "ran out of time" not in text
