"""`check()` means the same as the command, and pytest's options steer it."""

import subprocess
import sys
from collections import deque
from functools import partial

import pytest
from click.testing import CliRunner

from checker import Bounds, ObjectSystem, RaftAdapter, check, make_state
from checker.errors import UsageError
from checker.objects.audit import fresh
from checker.workloads import Service
from examples.small_raft import Server, cluster, server
from scenarios.cli import raftframe


class Forgetful(Server):
    def wipe(self):
        self.term = 0


def forgetful(names):
    events = {"tick": Server.tick, "command": Server.propose, "wipe": Forgetful.wipe}
    return ObjectSystem(names, lambda name, node: Forgetful(name, names, node.send), Server.receive, events=events)


adapt = partial(RaftAdapter, forgetful, server=server, servers=1, network="fifo")
old, new = adapt(), adapt(edition="0.6")
BOUNDS = Bounds({"timeouts": 1, "wipe": 1})


def has_no_term(servers):
    assert all(state.term == 0 for state in servers.values()), "a term has begun"


def has_servers(servers):
    return bool(servers)


@pytest.mark.parametrize(
    ("raft", "properties", "is_checked"),
    [(old, None, True), (old, [has_servers], False), (new, [has_servers], True)],
)
def test_an_adapter_brings_its_properties_and_its_network(raft, properties, is_checked):
    report = check(raft, properties=properties, bounds=BOUNDS)

    assert ("monotonic_term" in [found.property for found in report.violations]) == is_checked
    assert "network fifo" in report.fault_model


@pytest.mark.parametrize(("raft", "properties"), [(old, None), (new, [has_servers])])
def test_an_initial_state_keeps_the_properties_of_an_adapter(raft, properties):
    report = check(raft, properties=properties, bounds=BOUNDS, initial=make_state(raft))

    assert "monotonic_term" in [found.property for found in report.violations]


@pytest.mark.parametrize(
    ("raft", "properties", "is_warned"),
    [
        (old, [has_servers], True),
        (old, [], True),
        (old, None, False),
        (old, [*old.properties, has_servers], False),
        (new, [has_servers], False),
    ],
)
def test_a_pass_names_the_properties_that_a_list_has_replaced(raft, properties, is_warned):
    report = check(raft, properties=properties, bounds=Bounds({"timeouts": 1}))

    assert report.verdict == "pass"
    assert any("not checked" in text and "monotonic_term" in text for text in report.warnings) == is_warned


def test_an_adapter_without_bounds_is_refused():
    with pytest.raises(UsageError, match="nothing may happen"):
        check(new)


def test_the_command_can_ignore_a_property_of_an_adapter_with_an_edition():
    words = ["check", f"--system={__name__}:new", "--bound=timeouts=1", "--bound=wipe=1"]

    codes = [CliRunner().invoke(raftframe, [*words, *more]).exit_code for more in ([], ["--ignore=monotonic_term"])]

    assert codes == [1, 0]


@pytest.mark.parametrize(("given", "network"), [(None, "fifo"), ("unordered", "unordered")])
def test_a_service_brings_its_network(given, network):
    service = Service(cluster(["a"]), network="fifo")

    report = check(service, properties=[has_servers], network=given, bounds=Bounds({"tick": 1}))

    assert f"network {network}" in report.fault_model


def test_an_assert_over_a_generator_shows_its_values_under_pytest():
    text = str(check(old, properties=[has_no_term], bounds=BOUNDS))

    assert "a term has begun" in text and "where servers = " in text and "generator object" not in text


SEARCH = """
from checker import ObjectSystem, Unbounded, check

def test_it():
    system = ObjectSystem(["a"], lambda name, node: [], events={"add": lambda numbers, number: numbers.append(number)})
    sampling = check(system, properties=[bool], strategy=Unbounded(seed=1, runs=1)).sampling
    assert (sampling.seed, sampling.runs) == (7, 3)
"""


@pytest.mark.parametrize(("runs", "code"), [(3, 0), (0, 4)])
def test_options_of_pytest_set_the_seed_and_the_runs(runs, code, tmp_path):
    (tmp_path / "test_search.py").write_text(SEARCH)
    command = [sys.executable, "-m", "pytest", "--raftframe-seed=7", f"--raftframe-runs={runs}"]

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)

    assert done.returncode == code, done.stdout + done.stderr


def test_an_evicted_fresh_process_names_the_way_out(monkeypatch):
    monkeypatch.delenv(fresh.SWITCH, raising=False)
    monkeypatch.setattr(fresh, "_LIVING", deque())
    oldest, *_newer = [fresh.start(str) for _ in range(fresh.MAX_LIVING + 1)]

    with pytest.raises(fresh.NoAnswer, match="run this test alone"):
        oldest.ask(1)
