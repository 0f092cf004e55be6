"""The programs that users wrote against each release, with their exit codes and output."""

import os
import shlex
import shutil
import subprocess

import pytest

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

    done = subprocess.run(
        [BIN / program, *arguments], cwd=place, env=environment, capture_output=True, text=True, timeout=300
    )

    assert done.returncode == int(code), done.stdout + done.stderr
    assert text in done.stdout + done.stderr
