"""`check()` means the same as the command, and pytest's options steer it."""

import subprocess
import sys
from weakref import WeakKeyDictionary

import pytest
from click.testing import CliRunner

from checker import Bounds, Local, ObjectSystem, RaftAdapter, check, make_state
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


raft = RaftAdapter(forgetful, server=server, servers=1, network="fifo", without=["split_votes"])
BOUNDS = Bounds({"timeouts": 1, "wipe": 1})


def has_no_term(servers):
    assert all(state.term == 0 for state in servers.values()), "a term has begun"


def has_servers(servers):
    return bool(servers)


@pytest.mark.parametrize("properties", [None, [], [has_servers]])
def test_an_adapter_brings_its_properties_and_its_network(properties):
    report = check(raft, properties=properties, bounds=BOUNDS)

    assert "monotonic_term" in [found.property for found in report.violations]
    assert "network fifo" in report.fault_model


@pytest.mark.parametrize("properties", [None, [has_servers]])
def test_an_initial_state_keeps_the_properties_of_an_adapter(properties):
    report = check(raft, properties=properties, bounds=BOUNDS, initial=make_state(raft))

    assert "monotonic_term" in [found.property for found in report.violations]
    assert "network fifo" in report.fault_model


def test_an_initial_state_keeps_the_order_of_a_fifo_network():
    system = ObjectSystem(["a", "b"], lambda name, node: [], lambda got, sender, number: got.append(number))
    service = Service(system, network="fifo")
    start = make_state(service, in_flight=[("a", "b", 1), ("a", "b", 2)])

    report = check(service, properties=[lambda nodes: nodes["b"][:1] != [2]], bounds=Bounds(), initial=start)

    assert (report.violations, report.states) == ((), 3)


def test_an_adapter_without_bounds_gets_a_random_simulation():
    report = check(raft)

    assert report.sampling is not None
    assert "monotonic_term" in [found.property for found in report.violations]


def test_the_command_can_ignore_a_property_of_an_adapter():
    words = ["check", f"--system={__name__}:raft", "--bound=timeouts=1", "--bound=wipe=1"]

    codes = [CliRunner().invoke(raftframe, [*words, *more]).exit_code for more in ([], ["--ignore=monotonic_term"])]

    assert codes == [1, 0]


@pytest.mark.parametrize(("given", "network"), [(None, "fifo"), ("unordered", "unordered")])
def test_a_service_brings_its_network(given, network):
    service = Service(cluster(["a"]), network="fifo")

    report = check(service, properties=[has_servers], network=given, bounds=Bounds({"tick": 1}))

    assert f"network {network}" in report.fault_model


def test_an_assert_over_a_generator_shows_its_values_under_pytest():
    text = str(check(raft, properties=[has_no_term], bounds=BOUNDS))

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
    monkeypatch.setattr(fresh, "_LIVING", WeakKeyDictionary())
    oldest, *_newer = [fresh.start(str, code=str(number)) for number in range(fresh.MAX_LIVING + 1)]

    with pytest.raises(fresh.NoAnswer, match="run this test alone"):
        oldest.ask(1)


def test_many_settings_of_one_system_give_no_warning_about_fresh_processes(monkeypatch):
    monkeypatch.delenv(fresh.SWITCH, raising=False)
    system = ObjectSystem(["a"], lambda *_: [], events={"go": lambda own: own.append(1)})
    variants = [system.with_settings({"max_delay_s": seconds}) for seconds in range(1, fresh.MAX_LIVING + 3)]
    states = [variant.initial("a") for variant in variants]

    for variant, state in zip(variants, states, strict=True):
        variant.step("a", state, Local("go"))

    assert [variant.not_explored() for variant in variants] == [None] * len(variants)
