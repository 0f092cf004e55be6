"""Each system and each scenario gets the full test, unless `without` names a part of it."""

import importlib
import pickle

import pytest

from checker import Bounds, RaftAdapter, Unbounded, check
from checker.model.faults.without import left_out
from examples import small_raft
from scenarios import ClusterMachine, ScenarioSession
from scenarios.runner import run_file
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


class Unsynced(Server):
    def store(self, text):
        self.file.write_text(text)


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
    make = lambda all_: ObjectSystem(all_, lambda n, node: Unsynced(n, all_, node.send), Server.receive, events=events)
    return RaftAdapter(make, server=server, **arguments)


def votes_twice(**arguments):
    return RaftAdapter(lambda names: cluster(names, VotesTwice), server=server, servers=2, **arguments)


lease = ObjectSystem(["a"], Lease, events={"use": Lease.use})
accounts = ObjectSystem(["a", "b"], Account, Account.on_message, events={"pay": Account.pay})
floods = ObjectSystem(["a", "b"], lambda *_: Flood().start(), events={"flood": Flood.flood})
flooded, unsynced, transfer = Service(floods, timers=[]), adapt(), transfers()
"""
raft = RaftAdapter(small_raft.cluster, server=small_raft.server)


@pytest.fixture
def table():
    return ""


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


def test_a_list_of_properties_hides_no_second_vote(systems):
    report = check(systems["votes_twice"](), properties=[lambda _: True], bounds=Bounds({"timeouts": 2}))

    assert report.verdict == "fail"


def test_settle_finishes_a_handler(project):
    file = scenario(project, "system: edited.py:accounts", "pay a\nsettle\nexpect b.balance >= 0")

    assert run_file(file).instances[0].verdict == "fail"


def test_a_raft_needs_its_syncs(project):
    file = scenario(project, "system: edited.py:unsynced", "elect s1\nrestart s1\nexpect s1.term == 1")

    assert run_file(file).instances[0].verdict == "fail"


@pytest.mark.parametrize("name", ["transfer", "lease"])
def test_a_search_tears_writes_and_lets_time_pass(systems, name):
    bounds, strategy = Bounds({"power_failures": 0}), Unbounded(runs=20, workers=1)

    report = check(systems[name], properties=[systems["is_right"]], bounds=bounds, strategy=strategy)

    assert report.verdict == "fail"


@pytest.mark.parametrize("table", ["", 'edition = "0.6"'])
def test_the_key_edition_has_no_effect(project):
    file = scenario(project, "system: edited.py:transfer", "tear writes at a")

    assert run_file(file).instances[0].verdict == "pass"


def test_a_session_writes_its_format():
    assert "format: 3" in ScenarioSession.begin().text


@pytest.mark.parametrize("has_project", [True, False])
def test_a_machine_reads_a_key(project, tmp_path_factory, monkeypatch, has_project):
    monkeypatch.chdir(project if has_project else tmp_path_factory.mktemp("bare"))
    machine = type("Machine", (ClusterMachine,), {"__module__": "typed"})()

    for line in "elect s1", "client c1 put x 7 => ok", "client c1 get x => ok 7":
        machine.execute(line)
    machine.teardown()

    assert machine.cluster.view("s1").log.last_index == 2  # the no-op and the write


@pytest.mark.parametrize("table", ['system = "examples.small_raft:raft"'])
def test_a_machine_selects_a_message_of_the_projects_raft_by_its_index(project, monkeypatch):
    monkeypatch.chdir(project)
    machine = type("Machine", (ClusterMachine,), {"__module__": "typed"})()
    for line in "elect s1", "client c1 write to s1 => ok", "settle", "heartbeat s1":
        machine.execute(line)
    before = machine.cluster.step_count

    machine.execute("try deliver AppendEntries s1 -> s2 commit>=1")
    machine.teardown()

    assert machine.cluster.step_count == before + 1


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("sigterm a", "graceful_stops"),
        ("repeat first start at a", "faults_in_starts"),
        ('event "tear writes" a', "torn_writes"),
        ("explore\n  vary preempt", "preemptions"),
    ],
)
def test_an_event_that_is_left_out_names_its_fault(call, project, line, fault):
    file = scenario(project, f"system: edited.py:transfer\nsettings: without={fault}", line)

    code, output, errors = call("run", str(file))

    assert code == 2 and f"`without` must not name {fault}" in " ".join((output + errors).split())


@pytest.mark.parametrize("name", ["floods", "flooded"])
def test_without_backpressure_a_flood_ends_and_replays(call, project, name):
    words = f"check --system edited.py:{name} --invariant edited.py:is_right --network tcp --runs 3 --workers 1"
    faults = [f"--without={one}" for one in ("restarts", "power_failures", "disconnects", "tears")]

    code, output, errors = call(*words.split(), *faults, "--without=backpressure", "--write=a.scenario")

    assert code == 1, output + errors
    assert run_file("a.scenario").instances[0].failures[0].check == "is_right"
    assert call(*words.split(), *faults)[0] == 0


@pytest.mark.parametrize("fault", ["backpressure", "late_writes", "silent_peers", "stream_ends"])
def test_without_names_a_fault_that_has_no_budget(call, project, fault):
    code, output, errors = call("check", "--system=edited.py:transfer", "--runs=1", "--workers=1", "--without", fault)

    assert code == 0, errors
    assert f"without: {fault}" in output


def test_each_variant_of_a_raft_lacks_the_fault_in_a_worker_too():
    variant = raft.with_settings({"without": "backpressure"}).with_servers(2)

    assert pickle.loads(pickle.dumps(variant)) is variant
    assert "backpressure" in left_out(variant.system) - left_out(raft.system)
