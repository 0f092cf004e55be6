"""The key `edition` applies to every system and scenario of its project, and `--without` names each of its faults."""

import importlib
import os
import pickle
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from checker import Bounds, RaftAdapter, Unbounded, UsageError, check
from checker.model.editions import FAULTS_WITHOUT_BUDGET, SET_EDITION, edition_of, project_edition
from checker.model.support.own_code import ROOT
from checker.model.system_info import describe_edition
from examples import small_raft
from scenarios import ClusterMachine, ScenarioSession
from scenarios.language.project import LIBRARY
from scenarios.language.settings import settings_of
from scenarios.runner import run_file
from scenarios.runner.files import load_to_run
from scenarios.runner.importing import importing_from

SYSTEMS = """
import asyncio, socket, time
from pathlib import Path
from checker import ObjectSystem, RaftAdapter
from checker.workloads import Service
from examples.small_raft import Server, cluster, server


class VotesTwice(Server):
    def on_request_vote(self, sender, index, log_term):
        self.tell(sender, "vote_reply", grant=True)


class Transfer:
    def __init__(self, name, node):
        self.is_right = Path("debit").exists() == Path("credit").exists()

    def move(self):
        Path("debit").write_text("1")
        Path("credit").write_text("1")


class Lease:
    def __init__(self, name, node):
        self.end, self.is_right = None, True

    def use(self):
        self.end = self.end or time.time() + 10
        self.is_right = time.time() < self.end


class Account:
    def __init__(self, name, node):
        self.send, self.balance = node.send, 1

    def pay(self):
        self.send("b", "debit")

    async def on_message(self, sender, message):
        await asyncio.sleep(0)
        self.balance -= 2


class Flood:
    async def start(self):
        self.is_right, self.writers = True, []
        self.listener = await asyncio.start_server(self.accept, "0.0.0.0", 7000)
        return self

    def accept(self, reader, writer):
        self.writers.append(writer)
        writer.transport.pause_reading()

    async def flood(self):
        _, writer = await asyncio.open_connection("b", 7000)
        self.writers.append(writer)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 32768)
        writer.write(b"x" * 400_000)
        await writer.drain()
        self.is_right = False


def is_right(nodes):
    return nodes["a"].is_right


def transfers(**arguments):
    return ObjectSystem(["a"], Transfer, events={"move": Transfer.move}, **arguments)


def adapt(**arguments):
    events = {"tick": Server.tick, "command": Server.propose}
    make = lambda names: ObjectSystem(names, lambda n, node: Server(n, names, node.send), Server.receive, events=events)
    return RaftAdapter(make, server=server, **arguments)


def serve(**arguments):
    return Service(transfers(), **arguments)


def votes_twice(**arguments):
    return RaftAdapter(lambda names: cluster(names, VotesTwice), server=server, servers=2, **arguments)


lease = ObjectSystem(["a"], Lease, events={"use": Lease.use})
accounts = ObjectSystem(["a", "b"], Account, Account.on_message, events={"pay": Account.pay})
floods = ObjectSystem(["a", "b"], lambda *_: Flood().start(), events={"flood": Flood.flood})
flooded, unsynced, transfer = Service(floods, timers=[]), adapt(), transfers()
"""
EDITION = 'edition = "0.9"'
with_and_without = pytest.mark.parametrize(("table", "verdict"), [(EDITION, "fail"), ("", "pass")], ids=["key", "none"])
raft = RaftAdapter(small_raft.cluster, server=small_raft.server, edition="0.9")


@pytest.fixture
def table():
    return EDITION


@pytest.fixture
def project(tmp_path, table):
    """A project that is not the current folder."""
    (tmp_path / "pyproject.toml").write_text(f"[tool.raftframe]\n{table}\n")
    (tmp_path / "edited.py").write_text(SYSTEMS)
    return tmp_path


@pytest.fixture
def systems(project):
    with importing_from((project,)):
        yield vars(importlib.import_module("edited"))


def scenario(project, header, lines="elect"):
    (project / "a.scenario").write_text(f"scenario: a title\n{header}\n\n{lines}\n")
    return project / "a.scenario"


@with_and_without
def test_a_list_of_properties_hides_no_second_vote(systems, verdict):
    report = check(systems["votes_twice"](), properties=[lambda _: True], bounds=Bounds({"timeouts": 2}))

    assert report.verdict == verdict


@with_and_without
def test_settle_finishes_a_handler(project, verdict):
    file = scenario(project, "system: edited.py:accounts", "pay a\nsettle\nexpect b.balance >= 0")

    assert run_file(file).instances[0].verdict == verdict
    assert (SET_EDITION in str(load_to_run(file).instances[0].header_warnings)) == (verdict == "pass")


@with_and_without
def test_a_raft_needs_its_syncs(project, verdict):
    file = scenario(project, "system: edited.py:unsynced", "elect s1\nrestart s1\nexpect s1.term == 1")

    assert run_file(file).instances[0].verdict == verdict


@with_and_without
@pytest.mark.parametrize("name", ["transfer", "lease"])
def test_a_search_tears_writes_and_lets_time_pass(systems, name, verdict):
    bounds, strategy = Bounds({"power_failures": 0}), Unbounded(runs=20, workers=1)

    report = check(systems[name], properties=[systems["is_right"]], bounds=bounds, strategy=strategy)

    assert report.verdict == verdict
    assert (SET_EDITION in report.fault_model) == (verdict == "pass")


@pytest.mark.parametrize("wrapper", ["adapt", "serve"])
def test_the_arguments_of_a_wrapper_override_the_project(systems, wrapper):
    assert edition_of(systems[wrapper](edition="0.6").system).name == "0.6"
    assert "torn_writes" not in edition_of(systems[wrapper](opt_out=["torn_writes"]).system).opt_ins
    assert "torn_writes" in edition_of(systems[wrapper]().system).opt_ins


def test_the_current_folder_gives_other_files_no_edition(project, monkeypatch):
    monkeypatch.chdir(project)
    shipped = next(file for file in sorted(LIBRARY.glob("etcd/*.scenario")) if "format:" not in file.read_text())

    assert not edition_of(small_raft.cluster(["s1"])).name
    assert load_to_run(shipped).header.format == 2


@pytest.mark.parametrize(("header", "number"), [("app: bank", 3), ("format: 1", 1), ("generated: a search", 2)])
def test_a_file_keeps_the_format_that_it_was_saved_in(project, header, number):
    assert load_to_run(scenario(project, header)).header.format == number


def test_a_session_writes_the_format_of_its_project(project, monkeypatch):
    monkeypatch.chdir(project)

    assert "format: 3" in ScenarioSession.begin().text


@pytest.mark.parametrize(("has_project", "answer"), [(True, "ok"), (False, "ok 1")])
def test_a_machine_reads_a_key(project, tmp_path_factory, monkeypatch, has_project, answer):
    monkeypatch.chdir(project if has_project else tmp_path_factory.mktemp("bare"))
    machine = type("Machine", (ClusterMachine,), {"__module__": "typed"})()

    for line in "elect s1", f"client c1 put x 7 => {answer}", "client c1 get x => ok 7":
        machine.execute(line)
    machine.teardown()

    assert machine.cluster.setup.header.behaviours.is_portable == has_project


@pytest.mark.parametrize("table", [f'{EDITION}\nsystem = "examples.small_raft:raft"'])
def test_a_machine_selects_a_message_of_the_projects_raft_by_its_index(project, monkeypatch):
    monkeypatch.chdir(project)
    machine = type("Machine", (ClusterMachine,), {"__module__": "typed"})()
    for line in "elect s1", "client c1 write to s1 => ok", "settle", "heartbeat s1":
        machine.execute(line)
    before = machine.cluster.step_count

    machine.execute("try deliver AppendEntries s1 -> s2 commit>=1")
    machine.teardown()

    assert machine.cluster.step_count == before + 1


@pytest.mark.parametrize("table", ["edition = 0.8", 'edition = "9.9"', 'edition = "0.8'])
def test_a_wrong_edition_is_refused(project):
    with pytest.raises(UsageError, match=r"pyproject\.toml"):
        runpy.run_path(project / "edited.py")
    with pytest.raises(UsageError, match=r"pyproject\.toml"):
        load_to_run(scenario(project, ""))


@pytest.mark.parametrize("table", ["no TOML"])
def test_a_system_ignores_other_mistakes_in_the_table(systems):
    assert not edition_of(systems["lease"]).name


@pytest.mark.parametrize("table", ['editon = "0.9"'])
def test_a_system_warns_of_a_misspelt_key(project):
    with pytest.warns(UserWarning, match="unknown key 'editon'; did you mean 'edition'"):
        assert not edition_of(runpy.run_path(project / "edited.py")["lease"]).name


@pytest.mark.parametrize("read", [project_edition, settings_of])
def test_a_file_of_settings_without_its_table_causes_a_warning(tmp_path, read):
    (tmp_path / "raftframe.toml").write_text(EDITION)

    with pytest.warns(UserWarning, match=r"raftframe\.toml has no table \[tool\.raftframe\]"):
        read(tmp_path)


def member_of(project, system, table=""):
    """Name *system* in the project, and return the file with the systems of a member of its workspace."""
    (project / "pyproject.toml").write_text(f'[tool.raftframe]\n{EDITION}\nsystem = "{system}"\n')
    (project / "member").mkdir()
    (project / "member/pyproject.toml").write_text(table)
    return (project / "edited.py").rename(project / "member/edited.py")


@pytest.mark.parametrize(("system", "edition"), [("member/edited.py:lease", "0.9"), ("other.py:lease", "")])
def test_the_edition_reaches_the_named_system_in_a_member(project, system, edition):
    assert edition_of(runpy.run_path(member_of(project, system))["lease"]).name == edition


def test_a_member_keeps_its_own_edition_and_names_the_conflict(project):
    file = member_of(project, "member/edited.py:lease", '[tool.raftframe]\nedition = "0.7"')

    with pytest.warns(UserWarning, match=r"names edition 0\.9 .* has edition 0\.7"):
        assert edition_of(runpy.run_path(file)["lease"]).name == "0.7"


def test_a_named_factory_gives_its_caller_no_edition(project):
    (project / "caller").mkdir()
    file = member_of(project, "member/edited.py:transfers")
    code = f"import runpy; first = runpy.run_path({str(file)!r})['transfers']()\n{SYSTEMS}"
    (project / "caller/pyproject.toml").touch()
    (project / "caller/main.py").write_text(code)

    made = runpy.run_path(project / "caller/main.py")

    assert [edition_of(made[name]).name for name in ("first", "lease")] == ["0.9", ""]


@pytest.mark.parametrize("named", ["edited:lease", "glue.py:lease", "glue.py:built"])
def test_the_edition_reaches_an_installed_system_and_its_workers(tmp_path, named):
    for name, text in {
        "installed/edited.py": SYSTEMS,
        "own/glue.py": "from edited import lease, transfers\nbuilt = transfers()",
        "own/pyproject.toml": f'[tool.raftframe]\n{EDITION}\nsystem = "{named}"',
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    module, name = named.replace(".py", "").split(":")
    worker = "import edited; print(edited.lease._edition.name)"
    code = f"import {module}, subprocess, sys; print({module}.{name}._edition.name)\n"
    code += f"subprocess.run([sys.executable, '-c', {worker!r}])"
    paths = {"PYTHONPATH": os.pathsep.join([str(tmp_path / "installed"), str(ROOT)])}

    output = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path / "own", env=os.environ | paths)

    assert output.split() == [b"0.9", b"0.9"]


@pytest.mark.parametrize("table", ['edition = "0.7"'])
@pytest.mark.parametrize(
    ("line", "opt_in"),
    [
        ("sigterm a", "graceful_stops"),
        ("try wipe disk a", "media_faults"),
        ("repeat first start at a", "faults_in_starts"),
        ('event "tear writes" a', "torn_writes"),
        ("explore\n  vary preempt", "preemptions"),
    ],
)
def test_an_event_of_a_later_edition_names_it(call, project, line, opt_in):
    code, output, errors = call("run", str(scenario(project, "system: edited.py:transfer", line)))

    assert code == 2 and f"`{opt_in}` of edition 0.8" in output + errors


@pytest.mark.parametrize("table", [""])
def test_a_budget_of_a_later_edition_names_it(systems):
    with pytest.raises(UsageError, match=r"`graceful_stops` of edition 0\.8"):
        check(systems["transfer"], bounds=Bounds({"graceful_stops": 1}))


def test_a_report_names_an_opt_out_of_the_own_properties(systems):
    system = systems["votes_twice"](opt_out=["own_properties"])

    report = check(system, properties=[lambda _: True], bounds=Bounds({"timeouts": 2}))

    assert report.verdict == "pass"
    assert "own_properties (opted out)" in report.fault_model


@pytest.mark.parametrize(("text", "edition"), [("", "0.9"), ("[tool.raftframe]\npaths = ['old']", None)])
def test_init_gives_an_edition_only_to_a_new_project(call, text, edition):
    Path("pyproject.toml").write_text(text)

    errors = call("init", "--for", "class")[2]

    assert project_edition(Path()) == edition
    assert (SET_EDITION in errors) == (edition is None)
    assert load_to_run("tests/pass_on.scenario").header.format == 3


@pytest.mark.parametrize("name", ["floods", "flooded"])
def test_without_backpressure_a_flood_ends_and_replays(call, project, name):
    words = f"check --system edited.py:{name} --invariant edited.py:is_right --network tcp --runs 3 --workers 1"
    faults = [f"--without={one}" for one in ("restarts", "power_failures", "disconnects", "tears")]

    code, output, errors = call(*words.split(), *faults, "--without=backpressure", "--write=a.scenario")

    assert code == 1, output + errors
    assert run_file("a.scenario").instances[0].failures[0].check == "is_right"
    assert call(*words.split(), *faults)[0] == 0


@pytest.mark.parametrize("fault", sorted(FAULTS_WITHOUT_BUDGET))
def test_without_names_a_fault_that_has_no_budget(call, project, fault):
    code, output, errors = call("check", "--system=edited.py:transfer", "--runs=1", "--workers=1", "--without", fault)

    assert code == 0, errors
    assert f"{fault} (opted out)" in output


def test_each_variant_of_a_raft_lacks_the_fault_in_a_worker_too():
    variant = raft.with_settings({"opt_out": "backpressure"}).with_servers(2)

    assert pickle.loads(pickle.dumps(variant)) is variant
    assert "backpressure" in edition_of(raft.system).opt_ins - edition_of(variant.system).opt_ins
    assert "backpressure (opted out)" in describe_edition(variant)
