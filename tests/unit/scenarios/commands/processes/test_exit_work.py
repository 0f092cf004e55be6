"""Workers lose nothing that a single process would have written at exit."""

import subprocess
import sys

import pytest

SYSTEM = """
from checker import EventKind, Step

class Counter:
    actors = ("a",)
    local_kinds = (EventKind("go", "go"),)

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        return Step(state + 1)

system = Counter()
SEEN = set()

def save():
    with open("seen.txt", "w") as file:
        print(*SEEN, file=file)

def watch(states):
    note(states["a"])

note = SEEN.add
"""
WAYS_TO_WRITE = {
    "the exit handler own.save": "import atexit; atexit.register(save)",
    "a finalizer in own": "import weakref; weakref.finalize(system, save)",
    "the open file seen.txt": "file = open('seen.txt', 'w'); note = lambda state: print(state, file=file)",
    "Saver.__del__": "class Saver:\n    def __del__(self): save()\nsaver = Saver()",
    "a MemoryHandler of logging": (
        "import logging.handlers as handlers, logging\nlog = logging.Logger('own')\n"
        "log.addHandler(handlers.MemoryHandler(9999, target=logging.FileHandler('seen.txt', delay=True)))\n"
        "note = log.warning"
    ),
}
EIGHT_CORES = "import os; os.sched_getaffinity = lambda pid: range(8); import raftframe_entry; raftframe_entry.main()"


def run_in_project(folder, code, *words):
    (folder / "own.py").write_text(SYSTEM + code)
    (folder / "pyproject.toml").write_text('[tool.raftframe]\nsystem = "own.py:system"\ninvariants = ["own.py:watch"]')
    for number in range(1, 33):
        (folder / f"{number}.scenario").write_text(f"scenario: counts\n\nrepeat {number}\n  go a\n")
    done = subprocess.run([sys.executable, "-c", EIGHT_CORES, *words], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


@pytest.mark.parametrize("way", ["the exit handler own.save", "the open file seen.txt"])
def test_a_large_suite_writes_all_that_it_has_seen(way, tmp_path):
    run_in_project(tmp_path, WAYS_TO_WRITE[way], "run", ".")

    assert set(map(int, (tmp_path / "seen.txt").read_text().split())) == set(range(33))


@pytest.mark.parametrize("way", [*WAYS_TO_WRITE, None])
def test_each_way_to_write_at_exit_is_found(way, tmp_path):
    (tmp_path / "own.py").write_text(SYSTEM + WAYS_TO_WRITE.get(way, ""))
    code = "import own, scenarios.commands.run; from checker.model.support.exit_work import *; print(find_exit_work())"

    printed = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True)

    assert printed == f"{way}\n"


@pytest.mark.parametrize(
    ("code", "flags"),
    [
        (WAYS_TO_WRITE["the exit handler own.save"], ["--workers", "2"]),
        ("import atexit, functools\nnote = functools.cache(lambda state: state or atexit.register(save) and 0)", []),
    ],
    ids=["requested workers", "registered during a run"],
)
def test_workers_that_skip_an_exit_handler_warn_once(code, flags, tmp_path):
    errors = run_in_project(tmp_path, code, "run", ".", *flags).stderr

    assert errors.count("the exit handler own.save") == 1
    assert "--workers 1" in errors


def test_the_exit_handlers_of_a_search_are_no_work_of_the_user(tmp_path):
    code = """import threading
from checker import ObjectSystem, Unbounded, check
from checker.model.support.exit_work import find_exit_work
def go(node): threading.Thread(target=lambda: list({"p", "q"})).start()
check(ObjectSystem(["a"], lambda *_: [], events={"go": go}, interleave="lines"), strategy=Unbounded(runs=1, workers=1))
print(find_exit_work())"""
    (tmp_path / "own.py").write_text(code)

    done = subprocess.run([sys.executable, "own.py"], cwd=tmp_path, capture_output=True, text=True)

    assert done.stdout == "None\n", done.stderr


def test_a_plain_project_keeps_its_workers(tmp_path):
    code = "import os\nnote = lambda state: open(f'{os.getpid()}.pid', 'w').close()"

    errors = run_in_project(tmp_path, code, "run", ".").stderr

    assert (len([*tmp_path.glob("*.pid")]), errors) == (2, "")
