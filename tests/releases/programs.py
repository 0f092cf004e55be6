"""The programs that follow the manual of the last release. They get only the edits of `upgrade` and `CORRECTED`."""

import os
import shlex
import shutil
import subprocess

import pytest

from tests.tidy.commands import run_raftframe

from .files.upgrade import upgrade
from .support import BIN, FILES, RELEASES

# The release let a race without a lock pass, and its program asserts that wrong result.
CORRECTED = {
    "races.py": (
        'search(HallWithoutLock, no_overbooking).verdict == "pass"',
        'search(HallWithoutLock, no_overbooking).verdict == "fail"',
    )
}
WITH_TOOLCHAIN = ("python in_go.py",)


def programs(*, needs_toolchain):
    return [
        pytest.param(commit, line, id=f"{release}-{line.split('|', 2)[2].strip()}")
        for release, commit in [*RELEASES.items()][-1:]
        for line in (FILES / "programs" / commit / "programs.txt").read_text(encoding="utf-8").splitlines()
        if not line.startswith("#") and line.endswith(WITH_TOOLCHAIN) == needs_toolchain
    ]


def assert_program_works(commit, line, tmp_path):
    code, text, command = (part.strip() for part in line.split("|", 2))
    program, *arguments = shlex.split(command)
    place = shutil.copytree(FILES / "programs" / commit, tmp_path / "programs")
    upgrade(place)
    for name, (wrong, right) in CORRECTED.items():
        (place / name).write_text((place / name).read_text().replace(wrong, right))
    environment = os.environ | {"NO_COLOR": "1", "COLUMNS": "200", "PYTHONPATH": str(place)}

    output = tmp_path / "output"
    if program == "raftframe":
        exit_code = run_raftframe([program, *arguments], place, environment, output)
    else:
        with output.open("w") as file:
            command = [BIN / program, *arguments]
            exit_code = subprocess.call(command, cwd=place, env=environment, stdout=file, stderr=file, timeout=300)

    printed = output.read_text()
    assert exit_code == int(code) and text in printed and "but SKIPPED" not in printed, f"{exit_code}: {printed}"
