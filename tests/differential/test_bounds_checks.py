"""The plugin `bounds_checks` stops an access outside an array, even if the cache has unchecked code."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from checker.engine.native.compiled import FOLDER, KERNELS

PROGRAM = """
import resource
import numpy as np
from checker.engine.native.compiled import compiled, matches
from tests.differential import bounds_checks

def read(words, index):
    return {access}

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
words = np.zeros(32, np.uint64)[8:16]  # the memory on both sides is readable
compiled(read)(words, {index})
bounds_checks.pytest_configure()
checked = compiled(read)
checked(words, 0)
print("within", flush=True)
checked(words, {index})
"""


@pytest.mark.parametrize(
    ("access", "index"), [("words[index]", 8), ("words[index]", -1), ("matches(words, index, words[0])", 1)]
)
def test_an_index_outside_the_array_aborts(access, index, tmp_path):
    command = [sys.executable, "-c", PROGRAM.format(access=access, index=index)]
    environment = os.environ | {FOLDER: str(tmp_path), KERNELS: "native"}

    done = subprocess.run(command, cwd=Path(__file__).parents[2], env=environment, capture_output=True, text=True)

    assert (done.returncode, done.stdout) == (-signal.SIGABRT, "within\n"), done.stderr
