"""Nothing of a server outlasts the process that has started it."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

from checker import Redis
from checker.errors import CannotCheckError
from checker.objects.audit.children import fork
from checker.objects.servers.programs import REDIS

from .talking import Talk

pytestmark = pytest.mark.always
OTHER_USER = 1  # daemon; it keeps one capability, because only root may be allowed to read Python's own files
WITHOUT_ROOT = [
    *("setpriv", f"--reuid={OTHER_USER}", f"--regid={OTHER_USER}", "--clear-groups"),
    *("--inh-caps=+dac_override", "--ambient-caps=+dac_override"),
] * (os.geteuid() == 0)
PROGRAM = """
import time
from checker import Postgres, Redis
from tests.unit.checker.objects.servers.talking import Talk

talk = Talk({}())
if isinstance(talk.server, Postgres):  # The second session is suspended.
    talk.sql("a", "BEGIN; SELECT pg_advisory_lock(1)")
    talk.sql("b", "SELECT pg_advisory_lock(1)")
else:
    talk.command("a", "PING")
pid = talk.server._pid
children = open(f"/proc/{{pid}}/task/{{pid}}/children").read()
print(talk.server._folder, talk.server._keeper.pid, pid, children, flush=True)
while True:  # A signal just before one long wait would not end it.
    time.sleep(0.01)
"""


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


@pytest.mark.parametrize(
    ("kind", "number", "prefix"),
    [
        ("Redis", signal.SIGINT, []),
        ("Postgres", signal.SIGKILL, []),
        ("Redis", signal.SIGKILL, WITHOUT_ROOT),
        ("Postgres", signal.SIGTERM, WITHOUT_ROOT),
    ],
)
def test_a_signal_leaves_no_process_and_no_file(kind, number, prefix):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([*prefix, sys.executable, "-Bc", PROGRAM.format(kind)], text=True, **pipes) as owner:
        folder, *pids = owner.stdout.readline().split()
        assert Path(folder).stat().st_uid == OTHER_USER if prefix else Path(folder).stat().st_uid != 0
        assert Path(folder).stat().st_mode & 0o777 == 0o700
        owner.send_signal(number)
        owner.wait()
    while is_running(pids[0]):
        time.sleep(0.01)

    assert not [*filter(is_running, pids), *Path("/dev/shm").glob(f"*faketime*_{pids[1]}")]
    assert not Path(folder).exists()


def test_a_fork_starts_its_own_server_on_the_same_setup():
    talk = Talk(Redis("SET n 5"))
    talk.command("a", "INCR", "n")
    if not (pid := fork()):
        try:
            os._exit(talk.command("a", "INCRBY", "n", 10) != ["a: reply 16"])
        finally:
            os._exit(2)

    assert os.waitpid(pid, 0)[1] == 0
    assert talk.command("a", "INCR", "n") == ["a: reply 7"]


def test_a_server_whose_clock_runs_on_is_refused():
    with tempfile.NamedTemporaryFile("w", delete_on_close=False) as program:
        program.write(f'#!/bin/sh\nFAKETIME="@2001-09-09 01:46:40" exec {REDIS.require()} "$@"\n')
        program.close()
        Path(program.name).chmod(0o755)

        with pytest.raises(CannotCheckError, match="reads a clock that libfaketime cannot stop"):
            Talk(Redis(program=program.name))


def test_a_setup_function_reaches_no_other_server():
    with socket.create_server(("127.0.0.1", 0)) as other:
        other.setblocking(False)
        address = other.getsockname()

        with pytest.raises(CannotCheckError, match=f"connects to {address[1]}, and may reach only its own server"):
            Talk(Redis(lambda: socket.create_connection(address)))
        Talk(Redis(lambda: socket.create_connection(address).close(), port=address[1]))

        with pytest.raises(BlockingIOError):
            other.accept()


def test_a_setup_function_starts_no_process():
    with pytest.raises(CannotCheckError, match="starts a process"):
        Talk(Redis(lambda: subprocess.run(["true"], check=True)))
