"""The user's modules are found where she expects them, each folder has its own, and errors in headers have a place."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.unit.scenarios.commands.calling import Call

APP = """
import amounts
from raftframe.api.app import Applied

class Counter:
    def initial_state(self): return 0
    def problem_with(self, operation): return None
    def apply(self, state, operation):
        from later import FACTOR  # imported when it runs
        return Applied(state + FACTOR * amounts.STEP, "done")
"""
COUNTS = """\
scenario: it counts
servers: 1
app: counter:Counter

elect s1
client c1 more => ok done
expect s1.state == {}
"""
FINE = "scenario: fine\nservers: 1\n\ntimeout s1\n"


def written(files: dict[str, str]) -> None:
    """Write *files* below the current folder."""
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text, encoding="utf-8")


@pytest.mark.parametrize("mode", ["sim", "threads", "udp"])
def test_each_folder_has_its_own_modules(call: Call, mode: str) -> None:
    """Modules of one name in several folders are not mixed up, nor are those that they import, at once or later."""
    files = {"later.py": "FACTOR = 10\n", "counter.py": APP, "amounts.py": "STEP = 3\n"}
    files |= {"a/counter.py": APP, "a/amounts.py": "STEP = 1\n", "b/counter.py": APP, "b/amounts.py": "STEP = 2\n"}
    files |= {f"{folder}/x.scenario": COUNTS.format(n) for folder, n in (("a", 10), ("b", 20), ("c", 30), (".", 30))}
    written(files)
    known, path = set(sys.modules), list(sys.path)

    code, out, errors = call("run", ".", "--mode", mode)

    assert code == 0, out + errors
    assert "4 passed" in out
    assert not {"counter", "amounts", "later"} & (set(sys.modules) - known)
    assert sys.path == path


def test_folders_without_init_are_packages_too(call: Call) -> None:
    """As Python has it, of which two folders may have one each."""
    files = {f"{folder}/counting/amounts.py": f"STEP = {step}\n" for folder, step in (("a", 1), ("b", 2))}
    for folder, state in (("a", 10), ("b", 20)):
        files[f"{folder}/counting/counter.py"] = APP.replace("import amounts", "from counting import amounts")
        files[f"{folder}/x.scenario"] = COUNTS.format(state).replace("counter:", "counting.counter:")
    written({**files, "later.py": "FACTOR = 10\n"})

    code, out, errors = call("run", ".")
    assert code == 0, out + errors


def test_modules_that_are_there_already_come_back(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    """With pytest, tests may have imported others of the same name."""
    other = type(sys)("counter")
    monkeypatch.setitem(sys.modules, "counter", other)
    written(
        {"later.py": "FACTOR = 10\n", "counter.py": APP, "amounts.py": "STEP = 3\n", "x.scenario": COUNTS.format(30)}
    )

    assert call("run", "x.scenario")[0] == 0
    assert sys.modules["counter"] is other


def test_a_system_can_import_what_is_beside_its_file(call: Call) -> None:
    """Also within a package, and two files of one name are told apart."""
    system = "class It(Base):\n    actors = ('a',)\n"
    base = "from checker import EventKind, Step\n\nclass Base:\n    local_kinds = (EventKind('go', 'goes'),)\n"
    base += "    def initial(self, actor): return 0\n    def step(self, actor, state, event): return Step(state + 1)\n"
    low = "def low(states): return 'too high' if max(states.values()) > {} else None\n"
    written({"a/system.py": f"from base import Base\n{system}", "a/base.py": base, "a/rules.py": low.format(1)})
    written({"p/__init__.py": "", "p/system.py": f"from .base import Base\n{system}", "p/base.py": base})
    written({"b/rules.py": low.format(5)})
    words = ("check", "--bound", "goes=2")

    assert call(*words, "--system", "p/system.py:It")[0] == 0
    code, out, _ = call(*words, "--system", "a/system.py:It", "--invariant", "a/rules.py:low")
    assert code == 1 and "too high" in out
    assert call(*words, "--system", "p/system.py:It", "--invariant", "b/rules.py:low")[0] == 0
    code, _, errors = call(
        *words, "--system", "a/system.py:It", *("--invariant", "a/rules.py:low", "--invariant", "b/rules.py:low")
    )
    assert code == 2 and "rename one of them" in errors


@pytest.mark.parametrize(
    ("header", "reason"),
    [
        ("options: lease_reads=on", "options: lease_reads needs check_quorum=on"),
        ("app: nowhere:Bank", "app: there is no module nowhere in the current folder, and none is installed"),
        ("app: own.nowhere:Bank", "app: there is no module own.nowhere"),
        ("app: own.bank:Bnk", "app: own.bank has no Bnk; did you mean 'Bank'?"),
        ("app: own.bank:make", "app: own.bank:make is a function; name a class"),
        ("app: own.typo:Bank", "app: cannot import own.typo: "),
        ("app: queue:Queue", "app: queue is a module of Python itself; if it is your module, rename it"),
        ("app: own.bank", "app: 'own.bank' is not a dotted path; write bank, or package.module:Class"),
        ("state_map: forgets_vote", "state_map: there is no mutant 'forgets_vote'; did you mean"),
        ("state_map: own.bank:make", "state_map: own.bank:make is a function"),
    ],
)
def test_an_error_in_a_header_has_a_place_and_stops_no_other_file(call: Call, header: str, reason: str) -> None:
    """`lint` says the same as `run`, and imports nothing."""
    written(
        {
            "own/__init__.py": "raise RuntimeError\n",
            "own/typo.py": "class Bank\n",
            "own/bank.py": "class Bank: ...\ndef make(): ...\nraise RuntimeError\n",
        }
    )
    written({"fine.scenario": FINE, "wrong.scenario": FINE.replace("servers: 1", f"servers: 3\n{header}")})

    code, out, errors = call("run", ".")
    assert code == 2
    assert f"wrong.scenario:3:1: error: {reason}" in errors
    assert "1 passed" in out and "1 file with errors" in out

    code, out, errors = call("lint", ".")
    assert code == 2
    assert f"wrong.scenario:3:1: error: {reason}" in out


@pytest.mark.parametrize(
    "code",
    [
        "from others import *\n",
        "from others import Late as L\nglobals()['Late'] = L\n",
        "import others\ndef __getattr__(name): return getattr(others, name)\n",
        "import others\ndef late(function): return others.Late\n@late\ndef Late(): ...\n",
        "try:\n    from nowhere import Late\nexcept ImportError:\n    from others import Late\n",
    ],
)
def test_a_module_may_make_its_names_when_it_is_imported(call: Call, code: str) -> None:
    """`lint` does not report names that only an import can find."""
    written({"apps.py": code, "others.py": "from raftframe.api.app import RecordingApp as Late\n"})
    written({"x.scenario": FINE.replace("servers: 1", "servers: 1\napp: apps:Late")})

    assert call("lint", "x.scenario")[0] == 0
    assert call("run", "x.scenario")[0] == 0


@pytest.mark.parametrize("header", ["app", "state_map"])
def test_only_applications_and_state_maps_are_called(call: Call, header: str) -> None:
    """A function of some library that a scenario names does not run, nor does a class of another kind."""
    traps = "import pathlib\nclass Trap:\n    def __init__(self, *given): pathlib.Path('called').touch()\n"
    written({"library.py": f"{traps}def trap(*given): Trap()\n", "own.py": "from library import *\n"})
    for name in ("trap", "Trap"):
        written({"x.scenario": FINE.replace("servers: 1", f"servers: 1\n{header}: own:{name}")})
        code, _, errors = call("run", "x.scenario")

        assert code == 2 and f"{header}: own:{name} is" in errors
        assert not Path("called").exists()
