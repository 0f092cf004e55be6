"""Programs serve `Service`, `RaftAdapter` and scenario files like any other system."""

import inspect
import runpy
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Unbounded, check
from checker.model.caveats import split_caveats
from checker.objects.world.clocks import SERIAL_GAP
from examples.small_raft import Server
from scenarios.cli import raftframe

COUNTER = """
import socket, sys, threading
total, lock = 0, threading.Lock()
def receive(connection):
    if len(data := connection.recv(8, socket.MSG_WAITALL)) < 8:
        raise ConnectionError
    return int(data)
def call(amount=0):
    with socket.create_connection(("localhost", 7001)) as connection:
        connection.sendall(b"%8d" % amount)
        return receive(connection)
def serve(connection):
    global total
    try:
        amount, seen = receive(connection), total
        with lock:
            seen = total = ({} if amount else total) + amount
        connection.sendall(b"%8d" % seen)
    except OSError:
        pass
    connection.close()
server = socket.create_server(("localhost", 7000 + (sys.argv[1] == "back")))
while True:
    threading.Thread(target=serve, args=[server.accept()[0]]).start()
"""
SERVICE = """
from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service
def start(program, request):
    try:
        request.ok(program.call(*request.args))
    except OSError:
        request.unknown()
system = ObjectSystem(["front", "back"], lambda name, node: node.run_program(f"counter.py {name}"))
service = Service(system, AtomicCounter(), start=start, nodes=["front"], network="tcp", faults_at=[])
"""
RAFT = f"""from __future__ import annotations
import json, os, socket, sys
from pathlib import Path
ELECTION_TICKS, HEARTBEAT_TICKS = 3, 1
{inspect.getsource(Server)}
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind((sys.argv[1], 7000))
server = Server(sys.argv[1], sys.argv[2:], lambda peer, message: udp.sendto(json.dumps(message).encode(), (peer, 7000)))
while True:
    data, (sender, _) = udp.recvfrom(9999)
    server.receive(sender, json.loads(data))
"""
ADAPTER = """
from checker import ObjectSystem, RaftAdapter, message_fields
from examples import small_raft
def cluster(names):
    events = {"tick": lambda server: server.tick(), "command": lambda server, number: server.propose(number)}
    return ObjectSystem(names, lambda name, node: node.run_program(["raft.py", name, *names]).server, events=events)
raft = RaftAdapter(cluster, server=small_raft.server, message=message_fields)
"""


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def write_service(value, *, has_threads=True):
    """Until it starts a thread, the program `front` takes its requests one at a time."""
    start = "import threading; threading.Thread(target=int).start()" * has_threads
    Path("counter.py").write_text(start + COUNTER.format(value))
    Path("counter_service.py").write_text(SERVICE)


def run(*words):
    result = CliRunner().invoke(raftframe, ["run", *words], catch_exceptions=False)
    return result.exit_code, result.output


@pytest.mark.parametrize(("value", "runs", "violated"), [("seen", 80, ["linearizable"]), ("total", 15, [])])
def test_random_runs_find_a_race_in_a_server_behind_another_node(value, runs, violated):
    write_service(value)
    service = runpy.run_path("counter_service.py")["service"]

    report = check(service, strategy=Unbounded(runs=runs, workers=1, shrink_time_s=0.01))

    assert [violation.property for violation in report.violations] == violated
    assert report.verdict != "unknown"


def test_a_pass_says_that_requests_have_waited_for_the_only_thread():
    write_service("seen", has_threads=False)

    report = check(runpy.run_path("counter_service.py")["service"], strategy=Unbounded(runs=80, workers=1))

    assert (report.verdict, SERIAL_GAP in split_caveats(report.not_explored)) == ("pass", True)


@pytest.mark.parametrize(("total", "code"), [(5, 0), (6, 1)])
def test_a_scenario_calls_a_program_and_reads_its_globals(total, code):
    write_service("total")
    Path("add.scenario").write_text(
        "scenario: an addition\nsystem: counter_service.py:service\n\n"
        f"client c1 add 5 to front => ok\nexpect back.total == {total}\n"
    )

    result, output = run("add.scenario")

    assert (result, "FAILED expect" in output) == (code, bool(code)), output


def test_a_raft_program_passes_a_conformance_scenario():
    Path("raft.py").write_text(RAFT)
    Path("program_adapter.py").write_text(ADAPTER)

    code, output = run("portable/commit/majority_commits", "--system", "program_adapter.py:raft")

    assert (code, "1 passed" in output) == (0, True), output


def test_the_recovery_check_of_a_raft_starts_a_program_that_has_exited():
    exits_once = """    if sys.argv[1] == "s3" and not Path("ran").exists():
        Path("ran").touch()
        sys.exit()
"""
    Path("raft.py").write_text(RAFT + exits_once)
    Path("exiting_adapter.py").write_text(ADAPTER.replace("message=", "trial=False, message="))
    lines = "elect s1\nclient c1 put x 1 to s1\nsettle\nexpect s3.commit == 0\nrecovers\n"
    Path("exit.scenario").write_text(f"scenario: an exit\nsystem: exiting_adapter.py:raft\n\n{lines}")

    code, output = run("exit.scenario")

    assert (code, "1 passed" in output) == (0, True), output
