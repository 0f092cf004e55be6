"""Scenarios, searches and histories need nothing that macOS or Windows lack, and containers keep their limits."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from checker import Bounds, Full, check
from checker.model.support import machine
from checker.model.support.machine import ContainerMemory, find_container
from examples.raft_core import raft_core

ROOT = Path(__file__).parents[2]
MISSING = {
    "macos": {
        "os": "fdatasync sched_getaffinity posix_fadvise posix_fallocate O_DIRECT memfd_create pipe2",
        "mmap": "MADV_HUGEPAGE MAP_POPULATE",
        "select": "epoll",
    },
    "windows": {
        "modules": "fcntl grp pwd resource termios tty pty",
        "os": """fdatasync sched_getaffinity fork killpg setsid getpgid getuid geteuid getgid sysconf fchown fchmod
            chown pread pwrite preadv statvfs uname nice getloadavg mkfifo register_at_fork O_DIRECTORY O_NOFOLLOW
            O_CLOEXEC O_NONBLOCK""",
        "mmap": "MADV_HUGEPAGE MADV_DONTNEED MAP_PRIVATE MAP_ANONYMOUS MAP_SHARED PROT_READ PROT_WRITE",
        "select": "poll epoll",
        "signal": "SIGALRM SIGKILL SIGSTOP SIGCONT SIGHUP SIGUSR1 SIGPIPE setitimer alarm ITIMER_REAL pthread_kill",
        "socket": "AF_UNIX",
        "time": "clock_gettime clock_gettime_ns tzset",
    },
}
# The libraries ask `sys.platform` and not for the names, so they are imported first.
PROGRAM = """
import asyncio, multiprocessing.connection, pathlib, shlex, shutil, subprocess, sys, tempfile, numpy, llvmlite.binding
if hasattr(shutil, "disk_usage"):
    shutil.disk_usage = lambda path, usage=shutil.disk_usage("."): usage
for name, missing in {missing!r}.items():
    for one in missing.split():
        sys.modules.update({{one: None}}) if name == "modules" else vars(__import__(name)).pop(one, None)
import os
os.process_cpu_count = os.cpu_count  # as `os` defines it where `sched_getaffinity` is missing
import raftframe_entry
for command in {commands!r}:
    sys.argv[1:] = shlex.split(command)
    try:
        raftframe_entry.main()
    except SystemExit as end:
        print("exit", end.code, flush=True)
"""
OWN = """
from checker import ObjectSystem

class Lamp:
    is_on = False
    def switch(self):
        self.is_on = not self.is_on
        return self.is_on

lamps = ObjectSystem(["it"], lambda name, node: Lamp(), events={"switch": Lamp.switch})
"""


def exit_codes(system: str, folder: Path, *commands: str) -> tuple[list[int], str]:
    """Run *commands* in one process that lacks the names of *system*. Return their exit codes and output."""
    (folder / "own.py").write_text(OWN, encoding="utf-8")
    (folder / "a.scenario").write_text("scenario: a\nservers: 3\n\nelect s1\ncrash s1\n", encoding="utf-8")
    (folder / "calls").write_text('{"client": "a", "call": "switch"}\n{"client": "a", "return": true}\n', "utf-8")
    (folder / "writes").write_text("".join(f"{n} :invoke :write 1\n{n} :ok :write 1\n" for n in range(600)), "utf-8")
    program = PROGRAM.format(missing=MISSING[system], commands=commands)
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    return [int(line[5:]) for line in done.stdout.splitlines() if line.startswith("exit ")], done.stdout + done.stderr


@pytest.mark.parametrize("system", MISSING)
def test_scenarios_searches_and_histories_work_without_the_names_of_linux(system: str, tmp_path: Path) -> None:
    commands = [
        "run a.scenario",
        *["show a.scenario --format html --output a.html"] * 2,
        "check --bound timeouts=1",
        "check --bound timeouts=1 --checkpoint kept",
        "check --bound timeouts=1 --spill spilled",
        "linearize writes",
        "check --system own.py:lamps --bound switch=2",
        "linearize calls --model own.py:Lamp",
    ]

    codes, errors = exit_codes(system, tmp_path, *commands)

    assert codes == [0] * len(commands), errors


def test_processes_say_that_they_need_unix(tmp_path: Path) -> None:
    (tmp_path / "piped.py").write_text("from checker import PipeSystem\nsystem = lambda: PipeSystem(['cat'])", "utf-8")

    codes, errors = exit_codes("windows", tmp_path, "check --system piped.py:system", "run a.scenario --mode udp")

    assert (codes, errors.count("needs Unix")) == ([2, 1], 2), errors


@pytest.mark.parametrize(
    ("membership", "limits", "lowest"),
    [
        ("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": "500", "memory.max": "700"}, 500),
        ("0::/not/mounted", {"memory.max": "700"}, 700),
        ("3:cpu:/a\n4:memory:/a\n0::/", {"memory/a/memory.limit_in_bytes": "600"}, 600),
        ("4:memory:/a", {"memory/a/memory.limit_in_bytes": "9223372036854771712"}, None),
        ("", {}, None),
    ],
)
def test_the_lowest_limit_of_a_control_group_counts(
    tmp_path: Path, membership: str, limits: dict[str, str], lowest: int | None
) -> None:
    for name, text in {"cgroup": membership, **limits}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n", encoding="ascii")

    found = find_container(tmp_path / "cgroup", tmp_path, physical=1_000)

    assert (found and found.limit) == lowest


@pytest.mark.parametrize(("held", "verdict"), [("anon 100\nfile 9000000000", "pass"), ("anon 4000000000", "unknown")])
def test_a_search_ends_before_its_container_is_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, held: str, verdict: str
) -> None:
    (tmp_path / "memory.stat").write_text(held, encoding="ascii")
    monkeypatch.setattr(machine, "_own_container", lambda: ContainerMemory(tmp_path, 4 << 30))

    report = check(raft_core(3), bounds=Bounds({"timeouts": 1}), strategy=Full())

    assert (report.verdict, "memory" in report.limits_hit) == (verdict, verdict == "unknown")
    assert machine.memory_bytes() == 4 << 30
