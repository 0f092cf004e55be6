"""The programs that users wrote against each release, with their exit codes and output."""

import os
import shlex
import shutil
import subprocess

import pytest

from tests.tidy.commands import run_raftframe

from .support import BIN, FILES, RELEASES

PROGRAMS = [
    pytest.param(commit, line, id=f"{release}-{line.split('|', 2)[2].strip()}")
    for release, commit in RELEASES.items()
    for line in (FILES / "programs" / commit / "programs.txt").read_text(encoding="utf-8").splitlines()
    if not line.startswith("#")
]


@pytest.mark.parametrize(("commit", "line"), PROGRAMS)
def test_a_program_of_a_release_works(commit, line, tmp_path):
    code, text, command = (part.strip() for part in line.split("|", 2))
    program, *arguments = shlex.split(command)
    place = shutil.copytree(FILES / "programs" / commit, tmp_path / "programs")
    environment = os.environ | {"NO_COLOR": "1", "COLUMNS": "200", "PYTHONPATH": str(place)}

    output = tmp_path / "output"
    if program == "raftframe":
        exit_code = run_raftframe([program, *arguments], place, environment, output)
    else:
        with output.open("w") as file:
            command = [BIN / program, *arguments]
            exit_code = subprocess.call(command, cwd=place, env=environment, stdout=file, stderr=file, timeout=300)

    assert exit_code == int(code), output.read_text()
    assert text in output.read_text()
