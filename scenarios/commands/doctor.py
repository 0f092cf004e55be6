"""`raftframe doctor`: checks that everything raftframe needs is installed and works."""

from __future__ import annotations

import importlib.metadata
import os
import platform
from collections.abc import Iterator

import click
from attrs import asdict, frozen

from checker.model.support.activity import ACTIVITY
from scenarios.commands.common import json_option, print_json

NEEDED = ("attrs", "click", "lark", "llvmlite", "networkx", "numba", "numpy", "rich")


@frozen
class DoctorCheck:
    """The result of one check."""

    name: str
    ok: bool
    detail: str


@click.command("doctor")
@json_option
def command(as_json: bool) -> None:
    """Check that everything raftframe needs is here and works. Exits 1 if something does not."""
    from unittest.mock import patch

    from checker.engine.native.compiled import KERNELS

    ACTIVITY.status = "compiling the search engine, which takes about a minute after an installation"
    click.echo(ACTIVITY.status, err=True)
    examinations = _python, _packages, _engine, _language, _servers
    with patch.dict(os.environ, {KERNELS: "native"}):  # small searches would not show whether compiling works
        findings = [finding for examine in examinations for finding in examine()]
    ok = all(finding.ok for finding in findings)
    if as_json:
        print_json({"format": 1, "ok": ok, "findings": [asdict(finding) for finding in findings]})
    else:
        for finding in findings:
            click.echo(f"{'ok  ' if finding.ok else 'FAIL'} {finding.name:12} {finding.detail}")
    raise click.exceptions.Exit(0 if ok else 1)


def _python() -> Iterator[DoctorCheck]:
    from checker.objects.ground.raw_memory import CAN_READ_FRAMES, MISMATCH, UNREADABLE_FRAMES

    detail = platform.python_version() if CAN_READ_FRAMES else MISMATCH or UNREADABLE_FRAMES
    yield DoctorCheck("python", CAN_READ_FRAMES, detail)


def _packages() -> Iterator[DoctorCheck]:
    for name in NEEDED:
        try:
            yield DoctorCheck(name, True, importlib.metadata.version(name))
        except importlib.metadata.PackageNotFoundError:
            yield DoctorCheck(name, False, f"not installed: pip install {name}")


def _servers() -> Iterator[DoctorCheck]:
    """Name the programs for real servers as nodes. Most users need none of them, so a missing one is no failure."""
    from checker.objects.servers.programs import FAKETIME, POSTGRES, REDIS

    for program in (POSTGRES, REDIS, FAKETIME):
        missing = f"not installed; only the argument servers= needs it: run {program.advice}"
        yield DoctorCheck(program.title, True, str(program.find() or missing))


def _engine() -> Iterator[DoctorCheck]:
    """Explore a small space twice. The fast search must count the same states as the exact one."""
    from checker.explore import ExactStates, Full, check
    from checker.model.system import Bounds
    from checker.raft.builtin.properties import RAFT_PROPERTIES
    from scenarios.commands.systems import raft_system

    system = raft_system(servers=2, app="bank", operations=(), state_map=None, options={})
    report, exact = (
        check(
            system,
            properties=RAFT_PROPERTIES,
            bounds=Bounds({"timeouts": 2}),
            strategy=Full(ExactStates() if exact else None),
        )
        for exact in (False, True)
    )
    same = (report.states, report.transitions) == (exact.states, exact.transitions)
    counts = f"{report.states:,} states by fingerprints, {exact.states:,} by whole states"
    detail = f"{counts}; compiled in {report.compile_seconds:.1f} s"
    yield DoctorCheck("engine", same and report.verdict == "pass", detail)


def _language() -> Iterator[DoctorCheck]:
    from scenarios.language.loader import load
    from scenarios.runner.files import run_instance

    text = "scenario: a server elects itself\nservers: 1\n\ntimeout s1\nexpect s1 is leader\n"
    (instance,) = load(text=text).instances
    result = run_instance(instance, text=text)
    yield DoctorCheck("language", result.ok, f"a scenario was loaded and run: {result.verdict}")
