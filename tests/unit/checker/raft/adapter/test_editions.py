"""An edition turns on the opt-ins that a system supports, and reports name the others."""

import pickle
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, ObjectSystem, PipeSystem, RaftAdapter, UsageError, check
from checker.model import editions
from checker.model.system_info import describe_edition, has_faults_in_restarts
from checker.workloads import KeyValue, Service
from examples.small_raft import Server, cluster, server
from scenarios.cli import raftframe

adapt = partial(RaftAdapter, cluster, server=server, edition="0.6")
PLAIN = {"guarded_commands", "any_role", "forward_only", "strict_recovery", "clock"}
DISK = {"crash_points", "disk_faults"}
NONE = 'edition: none (edition = "0.9" in [tool.raftframe] adds checks and faults)'


@pytest.mark.parametrize(
    ("arguments", "opt_ins", "restart", "text"),
    [
        ({}, PLAIN | DISK, "power_failure", "edition 0.6"),
        ({"edition": None}, set(), "restart", NONE),
        ({"events": {"restart": None}}, PLAIN, None, "edition 0.6"),
        ({"events": {"restart": "restart"}}, PLAIN | DISK, "restart", "power_failures (needs events= without"),
        ({"opt_out": ["lasting_faults"]}, PLAIN | DISK, "power_failure", "lasting_faults (opted out)"),
        ({"opt_out": [*DISK, "power_failures"]}, PLAIN, "restart", "disk_faults, power_failures (opted out)"),
        ({"reply": dict}, PLAIN | DISK, "power_failure", "without answers (needs the field `open_requests`)"),
        ({"server": lambda s: server(s) | {"open_requests": []}}, PLAIN | DISK | {"answers"}, "power_failure", "0.6"),
        ({"habits": ["unguarded_commands"]}, DISK | PLAIN - {"guarded_commands", "any_role"}, "power_failure", "0.6"),
    ],
)
def test_an_adapter_gets_the_opt_ins_that_it_supports(arguments, opt_ins, restart, text):
    raft = adapt(**arguments).with_servers(2)

    assert (raft.features & {*editions.OPT_INS}, raft.stepper.events.get("restart")) == (opt_ins, restart)
    assert text in describe_edition(raft)
    assert has_faults_in_restarts(raft) == (text != NONE)


def without_clock_or_disk(names):
    events = {"timeout": Server.tick, "heartbeat": Server.tick, "command": Server.propose, "restart": Server.save}
    return ObjectSystem(names, lambda name, node: Server(name, names, node.send), Server.receive, events=events)


def test_a_report_says_what_each_unsupported_opt_in_needs():
    raft = RaftAdapter(without_clock_or_disk, server=server, edition="0.6")

    assert raft.stepper.events["restart"] == "restart"
    assert describe_edition(raft) == (
        "edition: 0.6 without crash_points, disk_faults (needs the simulated `restart`), "
        "clock (needs an event `elapse`)"
    )


class Pair:
    def __init__(self, _name, _node):
        self.is_torn = Path("first").exists() != Path("second").exists()

    def save(self):
        Path("first").write_text("1")
        Path("second").write_text("2")


def is_whole(nodes):
    return not nodes["a"].is_torn


pairs = partial(ObjectSystem, ["a"], Pair, events={"save": Pair.save})
plain, with_edition = pairs(), pairs(edition="0.6")
service = Service(plain, edition="0.6")


@pytest.mark.parametrize("name", ["with_edition", "service"])
def test_a_counterexample_of_an_edition_replays_in_another_process(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[5]))
    file, subject = tmp_path / "torn.scenario", [f"--system={__file__}:{name}", f"--invariant={__file__}:is_whole"]
    bounds = ["--bound=save=1", "--bound=tears=1"]

    found = CliRunner().invoke(raftframe, ["check", *subject, *bounds, f"--write={file}"])
    command = [Path(sys.executable).with_name("raftframe"), "run", "-v", file, f"--reports={tmp_path}"]
    again = subprocess.run(command, capture_output=True, text=True)

    assert (found.exit_code, again.returncode) == (1, 1), found.output + again.stderr
    assert "is_whole" in again.stdout and "edition 0.6" in again.stdout


def test_the_system_inside_a_service_keeps_its_own_edition():
    assert NONE in check(plain, properties=[is_whole], bounds=Bounds({"save": 1, "restarts": 1})).fault_model
    assert pickle.loads(pickle.dumps(service.system)) is service.system


@pytest.mark.parametrize(
    ("system", "arguments", "cas"),
    [
        (plain, {}, "cas"),
        (plain, {"edition": "0.6"}, "cas-none"),
        (with_edition, {}, "cas-none"),
        (plain, {"edition": "0.6", "opt_out": ["cas-none"]}, "cas"),
    ],
)
def test_the_edition_of_a_service_lets_cas_create_keys(system, arguments, cas):
    assert Service(system, KeyValue(), **arguments).workload.templates == KeyValue(["get", "put", cas]).templates


SHOWS_OPT_INS = """
import json, os, sys
print(json.dumps({"nodes": ["a"], "events": []}), flush=True)
for line in sys.stdin:
    print(json.dumps({"state": os.environ["RAFTFRAME_OPT_INS"]}), flush=True)
"""
program = partial(PipeSystem, [sys.executable, "-S", "-c", SHOWS_OPT_INS])


@pytest.mark.parametrize(
    "make",
    [
        program,
        lambda **edition: Service(program(), **edition).system,
        lambda **edition: RaftAdapter(lambda _: program(), servers=1, **edition).system,
    ],
)
def test_a_program_gets_the_opt_ins_in_each_process(make):
    system = make(edition="0.6", opt_out=["crash_points"])
    restore, (name, *arguments) = system.__reduce__()

    for copy in system, restore(f"{name} in a worker", *arguments):
        assert DISK.intersection(copy.initial("a").contents.split()) == {"disk_faults"}


def test_a_later_demand_is_no_part_of_an_earlier_edition(monkeypatch):
    monkeypatch.setattr(editions, "EDITIONS", ("0.6", "0.10"))
    monkeypatch.setitem(editions.OPT_INS, "later", editions.OptIn("0.10", (editions.SERVICE,), ""))
    old, new = (Service(plain, edition=name) for name in editions.EDITIONS)

    assert editions.edition_of(new).opt_ins ^ editions.edition_of(old).opt_ins == {"later"}
    assert describe_edition(old) == "edition 0.6"


@pytest.mark.parametrize(
    ("make", "error"),
    [
        (lambda: adapt(edition=0.6), 'edition is 0.6; write edition="0.9"'),
        (lambda: adapt(opt_out=["clok"]), "did you mean.*clock"),
        (lambda: adapt(edition=None, opt_out=["clock"]), "add edition="),
        (lambda: adapt(features=["clock"], opt_out=["clock"]), "remove one"),
        (lambda: pairs(edition="0.6", opt_out=["answers"]), "has no 'answers'"),
        (lambda: pairs(edition="0.6", disk_faults=True, opt_out=["disk_faults"]), "remove one"),
        (lambda: RaftAdapter(with_edition).system, "only to the RaftAdapter"),
        (lambda: Service(pairs(edition="0.6", opt_out=DISK), edition="0.6"), "only to the Service"),
        (lambda: RaftAdapter(without_clock_or_disk, edition="0.6", deadlines={"election": 3}).stepper, "no clock"),
    ],
)
def test_a_wrong_use_of_an_edition_is_refused(make, error):
    with pytest.raises(UsageError, match=error):
        make()
