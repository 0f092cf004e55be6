"""A Raft gets each fault and demand that it supports, unless `without` names it. Reports name the others."""

import os
import pickle
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, ObjectSystem, PipeSystem, RaftAdapter, UsageError, check
from checker.model.faults.table import FAULTS_AND_DEMANDS
from checker.model.faults.without import left_out, not_tried
from checker.model.system import Local, as_steps
from checker.model.system_info import describe_fault_model, has_faults_in_restarts
from checker.workloads import KeyValue, Service
from examples.small_raft import Server, cluster, server
from scenarios.cli import raftframe
from tests.quality import storage_mutants
from tests.unit.checker.raft.adapter import deployed_rafts

adapt = partial(RaftAdapter, cluster, server=server)
PLAIN = {"any_role", "strict_recovery", "clock"}
DISK = {"crash_points", "disk_faults"}
FILES = DISK | {"partial_writes"}


@pytest.mark.parametrize(
    ("arguments", "names", "restart", "lacking"),
    [
        ({}, PLAIN | FILES, "power_failure", {}),
        ({"events": {"restart": None}}, PLAIN, None, {}),
        ({"events": {"restart": "restart"}}, PLAIN | FILES, "restart", {"power_failures": "events= without `restart`"}),
        ({"without": [*DISK, "power_failures"]}, PLAIN, "restart", {}),
        ({"reply": dict}, PLAIN | FILES, "power_failure", {"answers": "the field `open_requests`"}),
        ({"reply": dict, "without": ["answers"]}, PLAIN | FILES, "power_failure", {}),
        ({"server": lambda s: server(s) | {"open_requests": []}}, PLAIN | FILES | {"answers"}, "power_failure", {}),
        ({"habits": ["unguarded_commands"]}, FILES | PLAIN - {"any_role"}, "power_failure", {}),
    ],
)
def test_an_adapter_gets_the_faults_and_demands_that_it_supports(arguments, names, restart, lacking):
    raft = adapt(**arguments).with_servers(2)

    assert (raft.features & {*FAULTS_AND_DEMANDS}, raft.stepper.events.get("restart")) == (names, restart)
    assert not_tried(raft) == lacking
    assert has_faults_in_restarts(raft)


def without_clock_or_disk(names):
    events = {"timeout": Server.tick, "heartbeat": Server.tick, "command": Server.propose, "restart": Server.save}
    return ObjectSystem(names, lambda name, node: Server(name, names, node.send), Server.receive, events=events)


def test_a_report_says_what_each_unsupported_fault_needs():
    raft = RaftAdapter(without_clock_or_disk, server=server, without=["promises"])

    assert raft.stepper.events["restart"] == "restart"
    assert describe_fault_model(raft, "fifo").endswith(
        "; without: promises; cannot be tried: clock (needs an event `elapse`), "
        "crash_points, disk_faults (needs the simulated `restart`)"
    )


class ConfirmsWhatItApplies(Server):
    """Its state machine confirms the command that it has accepted at an index, whichever entry is committed there."""

    applied, accepted = 0, ()

    def propose(self, command):
        super().propose(command)
        if self.role == "leader":
            self.accepted += ((len(self.log), command),)

    def apply(self):
        if self.applied == self.commit:
            return False
        self.applied += 1
        for index, command in self.accepted:
            if index == self.applied:
                self.reply({"command": command})
        return True


def with_a_state_machine(names, program=ConfirmsWhatItApplies):
    def make(name, node):
        one = program(name, names, node.send)
        one.reply = node.reply
        return one

    events = {"tick": program.tick, "command": program.propose, "apply": program.apply}
    return ObjectSystem(names, make, program.receive, events=events, unbounded=["apply"])


lagging = RaftAdapter(with_a_state_machine, server=lambda s: server(s) | {"applied": s.applied}, reply=dict)


@pytest.mark.parametrize(
    ("name", "raft", "scenario"),
    [
        ("crash_points", storage_mutants.rewrites_in_place[1], "persistence/crash_in_a_campaign"),
        ("disk_faults", storage_mutants.ignores_write_errors[1], "persistence/failed_write_in_a_campaign"),
        ("any_role", storage_mutants.appends_as_a_candidate[1], "clients/commands_in_every_role"),
        ("clock", storage_mutants.commits_after_a_long_wait[1], "elections/time_passes_in_every_role"),
        ("slow_apply", lagging, "clients/deposed_leader_with_a_lagging_state_machine"),
    ],
    ids=lambda value: value if value in FAULTS_AND_DEMANDS else "",
)
def test_a_bug_fails_its_scenario_unless_the_fault_is_left_out(name, raft, scenario, result_of):
    full, reduced = (result_of(one, scenario) for one in (raft, raft.with_settings({"without": name})))

    assert (full.verdict, reduced.verdict) == ("fail", "skip")
    assert name in reduced.reason


@pytest.mark.parametrize(
    ("name", "budget"),
    [
        ("crash_points", "tears"),
        ("disk_faults", "failed_writes"),
        ("any_role", "misdirected"),
        ("clock", "clock_ticks"),
    ],
)
def test_a_search_has_no_event_of_a_fault_that_is_left_out(name, budget):
    full, reduced = ({kind.budget for kind in adapt(without=names).local_kinds} for names in ([], [name]))

    assert budget in full - reduced


class NeverSyncsItsFolder(Server):
    def store(self, text):
        self.file.with_suffix(".new").write_text(text)
        with self.file.with_suffix(".new").open() as draft:
            os.fsync(draft)
        self.file.with_suffix(".new").replace(self.file)


@pytest.mark.parametrize(("without", "terms"), [([], {0, 1}), (["power_failures"], {1})])
def test_a_restart_loses_unsynced_writes_unless_power_failures_are_left_out(without, terms):
    raft = deployed_rafts.adapt(NeverSyncsItsFolder, without=without)
    candidate = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    restarts = as_steps(raft.step("s1", candidate, Local("restart")))

    assert {step.state.view.term for step in restarts} == terms


def inner_without_disk_faults(names):
    events = {"tick": Server.tick, "command": Server.propose}
    make = lambda name, node: Server(name, names, node.send)  # noqa: E731
    return ObjectSystem(names, make, Server.receive, events=events, without=["disk_faults"])


two_lists = RaftAdapter(inner_without_disk_faults, server=server, without=["clock"])


@pytest.mark.parametrize("servers", [3, 5])
@pytest.mark.parametrize("more", [[], ["any_role", "crash_points"]])
def test_the_lists_of_a_system_its_adapter_and_a_setting_add_up(more, servers):
    raft = (two_lists.with_settings({"without": "+".join(more)}) if more else two_lists).with_servers(servers)
    names = {"disk_faults", "clock", *more}

    assert left_out(raft) == left_out(raft.system) == names
    assert raft.features & (PLAIN | DISK) == (PLAIN | DISK) - names
    assert left_out(two_lists) == {"disk_faults", "clock"}


def test_another_process_unpickles_an_adapter_with_all_its_lists():
    raft = (
        two_lists.with_servers(5).with_settings({"without": "any_role+promises"}).with_settings({"without": "answers"})
    )
    code = "import pickle, sys; raft = pickle.load(sys.stdin.buffer); print(len(raft.actors), *sorted(raft._without))"

    done = subprocess.run(
        [sys.executable, "-c", code], input=pickle.dumps(raft), capture_output=True, cwd=Path(__file__).parents[4]
    )

    assert done.stdout.decode() == "5 answers any_role clock disk_faults promises\n", done.stderr.decode()


class Pair:
    def __init__(self, _name, _node):
        self.is_torn = Path("first").exists() != Path("second").exists()

    def save(self):
        Path("first").write_text("1")
        Path("second").write_text("2")


def is_whole(nodes):
    return not nodes["a"].is_torn


plain = ObjectSystem(["a"], Pair, events={"save": Pair.save})
service = Service(plain, without=["power_failures"])


@pytest.mark.parametrize("name", ["plain", "service"])
def test_a_counterexample_with_a_crash_point_replays_in_another_process(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[5]))
    file, subject = tmp_path / "torn.scenario", [f"--system={__file__}:{name}", f"--invariant={__file__}:is_whole"]
    bounds = ["--bound=save=1", "--bound=tears=1"]

    found = CliRunner().invoke(raftframe, ["check", *subject, *bounds, f"--write={file}"])
    command = [Path(sys.executable).with_name("raftframe"), "run", "-v", file, f"--reports={tmp_path}"]
    again = subprocess.run(command, capture_output=True, text=True)

    assert (found.exit_code, again.returncode) == (1, 1), found.output + again.stderr
    assert "is_whole" in again.stdout
    assert ("without: power_failures" in again.stdout) == (name == "service")


def test_the_list_of_a_service_does_not_change_the_system_that_it_was_given():
    assert "without" not in check(plain, properties=[is_whole], bounds=Bounds({"save": 1, "restarts": 1})).fault_model
    assert pickle.loads(pickle.dumps(service.system)) is service.system


@pytest.mark.parametrize(("without", "cas"), [([], "cas-none"), (["cas-none"], "cas")])
def test_cas_creates_keys_unless_that_is_left_out(without, cas):
    assert Service(plain, KeyValue(), without=without).workload.templates == KeyValue(["get", "put", cas]).templates


SHOWS_FAULTS = """
import json, os, sys
print(json.dumps({"version": 2, "nodes": ["a"], "events": []}), flush=True)
for line in sys.stdin:
    print(json.dumps([{"state": os.environ["RAFTFRAME_OPT_INS"]} for _ in json.loads(line)]), flush=True)
"""
program = partial(PipeSystem, [sys.executable, "-S", "-c", SHOWS_FAULTS])


@pytest.mark.parametrize(
    "make",
    [
        program,
        lambda without: Service(program(), without=without).system,
        lambda without: RaftAdapter(lambda _: program(), servers=1, without=without).system,
    ],
)
def test_a_program_gets_the_faults_in_each_process(make):
    system = make(without=["crash_points"])
    restore, (name, *arguments) = system.__reduce__()

    for copy in system, restore(f"{name} in a worker", *arguments):
        assert DISK.intersection(copy.initial("a").contents.split()) == {"disk_faults"}


@pytest.mark.parametrize(
    ("make", "error"),
    [
        (lambda: check(adapt(without=["clok"]), bounds=Bounds({"timeouts": 1})), "did you mean.*clock"),
        (lambda: adapt(without=[3]), "has 3; write names"),
        (lambda: adapt(features=["clock"]), "every test has 'clock' anyway; remove it"),
        (lambda: RaftAdapter(without_clock_or_disk, deadlines={"election": 3}).stepper, "no clock"),
        (lambda: adapt(without=["clock"], deadlines={"election": 3}).stepper, "a deadline needs 'clock'.*`without`"),
    ],
)
def test_a_wrong_name_or_a_contradiction_is_refused(make, error):
    with pytest.raises(UsageError, match=error):
        make()
