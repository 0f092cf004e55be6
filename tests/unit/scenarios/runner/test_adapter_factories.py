"""A function that makes a Raft adapter gives the same results as a variable that holds one."""

import json
from pathlib import Path

import pytest

ADAPTER = """
from checker import RaftAdapter
from examples.small_raft import cluster, server

def make():
    return RaftAdapter(cluster, server=server)

raft = make()
"""


@pytest.fixture(autouse=True)
def adapter(call):
    Path("adapter.py").write_text(ADAPTER)


@pytest.mark.parametrize("name", ["raft", "make"])
@pytest.mark.parametrize("is_in_header", [False, True])
def test_a_scenario_sets_the_size(call, name, is_in_header):
    header, flags = (f"system: adapter.py:{name}\n", []) if is_in_header else ("", [f"--system=adapter.py:{name}"])
    Path("a.scenario").write_text(f"scenario: five\nformat: 3\nservers: 5\n{header}\nelect s5\nexpect s5 is leader\n")

    _, output, errors = call("run", "a.scenario", "--json", *flags)

    assert json.loads(output)["results"][0]["instances"][0]["verdict"] == "pass", errors


@pytest.mark.parametrize("name", ["raft", "make"])
def test_a_search_sets_the_size(call, name):
    _, output, errors = call("check", f"--system=adapter.py:{name}", "--servers=5", "--runs=1", "--json")

    assert json.loads(output)["sampling"]["sizes"] == [5], errors
