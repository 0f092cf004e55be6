"""The hash of a system changes with everything that its steps can run or read."""

from __future__ import annotations

import importlib
import subprocess
import sys

import pytest

from checker import ObjectSystem
from checker.model import live
from checker.model.determinism.reachable_code import ReachableCode

PRELUDE = """
import collections, contextvars, dataclasses, enum, functools, math, os, re, types, attrs
import own_helper
"""
# Each has a function `step`, and a statement that changes what it returns without touching its code.
CHANGES = {
    "global": ("LIMIT = 1\ndef step(): return LIMIT", "LIMIT = 2"),
    "type of a value": ("LIMIT = 1\ndef step(): return LIMIT", "LIMIT = True"),
    "global of an inner function": ("LIMIT = 1\ndef step(): return (lambda: LIMIT)()", "LIMIT = 2"),
    "attribute of a module": ("def step(): return own_helper.LIMIT", "own_helper.LIMIT = 2"),
    "module as an argument": (
        "def read(m): return m.LIMIT\ndef step(): return read(own_helper)",
        "own_helper.LIMIT = 2",
    ),
    "computed attribute": ("def step(): return getattr(own_helper, 'LIM' + 'it'.upper())", "own_helper.LIMIT = 2"),
    "computed global": ("X1 = 1\ndef step(): return globals()[f'X{1}']", "X1 = 2"),
    "import in a function": ("def step():\n from own_helper import LIMIT\n return LIMIT", "own_helper.LIMIT = 2"),
    "lazy attribute": ("N = 1\nown_helper.__getattr__ = lambda name: N\ndef step(): return own_helper.lazy", "N = 2"),
    "registry": ("HANDLERS = {}\ndef step(): return len(HANDLERS)", "HANDLERS['a'] = lambda: 1"),
    "bound method of a dict": ("H = {}\nget = H.get\ndel H\ndef step(): return get(1)", "get.__self__[1] = 2"),
    "singledispatch": (
        "@functools.singledispatch\ndef f(x): return 1\ndef step(): return f(1)",
        "f.register(int, lambda x: 2)",
    ),
    "subclass": ("class A: pass\ndef step(): return len(A.__subclasses__())", "class B(A): pass"),
    "inherited attribute": ("class A: n = 1\nclass B(A): pass\ndef step(): return B.n", "A.n = 2"),
    "patched method": ("class A:\n def f(self): return 1\ndef step(): return A().f()", "A.f = lambda self: 2"),
    "property": ("N = 1\nclass A:\n @property\n def f(self): return N\ndef step(): return A().f", "N = 2"),
    "cached function": ("N = 1\n@functools.lru_cache(0)\ndef f(): return N\ndef step(): return f()", "N = 2"),
    "partial": ("L = []\nf = functools.partial(len, L)\ndef step(): return f()", "L.append(1)"),
    "closure": (
        "def make():\n n = [1]\n return lambda: n[0]\nstep = make()",
        "step.__closure__[0].cell_contents = [2]",
    ),
    "default": ("def step(n=1): return n", "step.__defaults__ = (2,)"),
    "slot": ("@attrs.define\nclass A: n: int = 1\na = A()\ndef step(): return a.n", "a.n = 2"),
    "hidden from pickle": (
        "class A:\n def __getstate__(self): return {}\na = A()\na.n = 1\ndef step(): return a.n",
        "a.n = 2",
    ),
    "default of a dataclass": (
        "@dataclasses.dataclass\nclass A: n: int = 1\ndef step(): return A().n",
        "@dataclasses.dataclass\nclass A: n: int = 2",
    ),
    "value of an enum": ("class E(enum.Enum): A = 1\ndef step(): return E.A.value", "class E(enum.Enum): A = 2"),
    "pattern": ("P = re.compile('a')\ndef step(): return P.pattern", "P = re.compile('b')"),
    "namespace": ("C = types.SimpleNamespace(n=1)\ndef step(): return C.n", "C.n = 2"),
    "context variable": ("V = contextvars.ContextVar('v', default=1)\ndef step(): return V.get()", "V.set(2)"),
    "standard library": ("def step(): return math.floor(1)", "patch.setattr(math, 'floor', lambda x: 2)"),
    "environment": ("def step(): return os.environ.get('OWN_LIMIT')", "patch.setenv('OWN_LIMIT', '2')"),
}


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that runs a source as a module of the user, and returns its namespace."""
    (tmp_path / "own_helper.py").write_text("LIMIT = 1\n", encoding="utf-8")
    monkeypatch.syspath_prepend(tmp_path)

    def loaded(source):
        (tmp_path / "own_steps.py").write_text(PRELUDE + source, encoding="utf-8")
        return vars(importlib.import_module("own_steps"))

    yield loaded
    for name in ("own_steps", "own_helper"):
        sys.modules.pop(name, None)


@pytest.mark.parametrize(("source", "change"), CHANGES.values(), ids=CHANGES)
def test_a_change_in_memory_changes_the_hash(source, change, load, monkeypatch) -> None:
    names = load(source)
    before, again = ReachableCode(names["step"]), ReachableCode(names["step"])
    result = repr(names["step"]())

    exec(change, names, {"patch": monkeypatch} if "patch" in change else names)

    assert (before.unknown, before.digest) == (None, again.digest)
    assert ReachableCode(names["step"]).digest != before.digest
    assert repr(names["step"]()) != result


def test_code_that_no_step_reaches_does_not_count(load) -> None:
    names = load("def step(): return 1\ndef holds(): return True")
    before = ReachableCode(names["step"]).digest

    names["holds"] = None

    assert ReachableCode(names["step"]).digest == before


@pytest.mark.parametrize(
    "body",
    ["open('f')", "eval('1')", "importlib.import_module('m')", "sys.modules['m']", "path.read_text()", "connection"],
)
def test_the_walk_gives_up_on_what_is_not_in_memory(body, load) -> None:
    names = load(f"import importlib, sys\nconnection = (x for x in ())\ndef step(): return {body}")

    assert ReachableCode(names["step"]).unknown is not None


def test_an_attribute_that_is_called_open_is_no_file(load) -> None:
    assert ReachableCode(load("def step(door): return door.open")["step"]).unknown is None


def test_raft_has_the_same_hash_in_every_process_and_after_a_search() -> None:
    program = (
        "import sys; from checker import *; from checker.model.determinism.reachable_code import ReachableCode\n"
        "system = find_mutant('counts_stale_votes').system()\n"
        "sys.argv[1:] and check(system, bounds=Bounds({'timeouts': 1}))\n"
        "code = ReachableCode(system); print(code.is_shipped, code.digest)"
    )

    first, second = (subprocess.check_output([sys.executable, "-c", program, *more]) for more in ([], ["search"]))

    assert first == second
    assert first.startswith(b"True")


def test_the_walk_does_not_read_the_placeholder_of_a_stale_state():
    assert ReachableCode(live.STALE).is_shipped


def test_the_walk_does_not_enter_the_simulator_through_a_standard_module(load):
    ObjectSystem(["a"], lambda _name, _node: []).initial("a")

    assert ReachableCode(load("import copy\ndef step(): return id(copy.copy([]))")["step"]).unknown is None
