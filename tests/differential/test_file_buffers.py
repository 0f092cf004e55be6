"""A file object stores, keeps and drops the same bytes in a node as in a process of its own."""

import json
import os
import subprocess
import sys
from functools import cache
from itertools import product

import pytest

from checker import Local, ObjectSystem

from .world.comparing import only_linux

pytestmark = only_linux

WRITE = """
import os

def sizes_after(mode, named, counts, on_error):
    seen = []
    with open("log", mode, **named) as file:
        for count in [*counts, 0, 0]:
            try:
                file.write((b"x" if "b" in mode else "x") * count) if count else file.flush()
            except OSError:
                on_error()
                seen.append("error")
            seen.append(os.path.getsize("log"))
    os.remove("log")
    return seen
"""
REAL = """
import json, sys
from resource import RLIMIT_FSIZE, getrlimit, setrlimit

limits, results = getrlimit(RLIMIT_FSIZE), []
for mode, named, counts, fails in json.load(sys.stdin):
    setrlimit(RLIMIT_FSIZE, (0, limits[1]) if fails else limits)
    results.append(sizes_after(mode, named, counts, lambda: setrlimit(RLIMIT_FSIZE, limits)))
print(json.dumps(results))
"""
FILES = [
    *((mode, {}) for mode in ("ab", "w+b", "a", "w+")),
    ("wb", {"buffering": 100}),
    ("w", {"newline": ""}),
    ("w", {"buffering": 1}),
]
COUNTS = [[10], [4096], [5000], [8192], [400_000], [10, 400_000, 10], [3000] * 7, [4000, 96, 1], [1 << 17, 10, 1 << 16]]
CASES = [(*file, counts, fails) for file, counts, fails in product(FILES, COUNTS, (False, True))]


@cache
def real_results(folder):
    command = [sys.executable, "-S", "-c", WRITE + REAL]
    return json.loads(subprocess.check_output(command, input=json.dumps(CASES), cwd=folder, text=True, timeout=60))


@pytest.mark.parametrize(("mode", "named"), FILES, ids=str)
def test_a_file_has_the_size_that_python_gives_it_after_each_write(mode, named, tmp_path_factory):
    folder, space = tmp_path_factory.getbasetemp(), {}
    if os.stat(folder).st_blksize != 4096:  # noqa: PTH116  # as in the program
        pytest.skip("Python's buffers follow the block size of the file system")
    exec(WRITE, space)
    events = {"write": lambda seen, number: seen.extend(space["sizes_after"](*CASES[number][:3], bool))}
    system = ObjectSystem(["a"], lambda _name, _node: [], events=events)
    numbers = [number for number, case in enumerate(CASES) if case[:2] == (mode, named)]

    found = [
        system.read(system.state_after("a", [*[Local("fail write 1")] * CASES[one][3], Local("write", one)]), list)
        for one in numbers
    ]

    assert found == [real_results(folder)[number] for number in numbers]
