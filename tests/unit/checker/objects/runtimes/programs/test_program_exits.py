"""A program that exits runs its finalizers, and keeps the variables of its main function."""

import gc
import subprocess
import sys
from pathlib import Path

import pytest

from checker import Bounds, Local, ObjectSystem, Unbounded, check

from .launching import after, write

START = """
import asyncio, atexit, os, sys, tempfile, threading, weakref
def note(text, os=os):
    os.write(os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND), f"{text} ".encode())
class Guard:
    def __init__(self, name, part=None): self.name, self.part = name, part
    def __del__(self): note(self.name)
note("start")
"""
ENDINGS = {
    "globals": "b = Guard('b'); input(); a = [Guard('a')]",
    "cycle": "a = Guard('a'); a.part = a; del a; input()",
    "slots": "class S:\n __slots__ = ()\n def __del__(self): note('s')\ns = S(); input()",
    "finalize": "a = Guard('a'); atexit.register(note, 1); weakref.finalize(a, note, 2); atexit.register(note, 3)\n"
    "off = weakref.finalize(a, os.mkdir, 'a.tmp'); input(); off.atexit = False; weakref.finalize(a, note, 5)",
    "temporary": "a = tempfile.TemporaryDirectory('.tmp', dir='.')\n"
    "b = tempfile.NamedTemporaryFile(suffix='.tmp', dir='.'); input()",
    "gzip": "import gzip; a = gzip.GzipFile('log', 'a', mtime=0); a.write(b'a'); input()",
    "compressed text": "import bz2\ndef main(): a = bz2.open('log', 'at'); a.write('a'); input()\nmain()",
    "collected": "import gc; a = Guard('a'); gc.collect(); input()",
    "generator": "def g():\n try: yield\n finally: note('g')\na = g(); next(a); input()",
    "raises": "a = Guard('a'); del a.name; b = Guard('b'); input()",
    "open is gone": "class S:\n def __del__(self): open('a.tmp', 'w')\ns = S(); input()",
    "locals": "def main():\n a = Guard('owner', Guard('part')); b = g; input()\n"
    "g = Guard('g'); atexit.register(note, 1)\nmain()",
    "local file": "def main():\n f = open('log', 'a'); input(); f.write('f ')\natexit.register(note, 1)\nmain()",
    "not the last call": "def main():\n a = Guard('a'); input()\nmain(); note(1)",
    "sys.exit": "def main():\n a = Guard('a'); input(); sys.exit()\natexit.register(note, 1)\nmain()",
    "os._exit": "a = Guard('a'); weakref.finalize(a, note, 1); input(); os._exit(0)",
    "daemon": "def work(): b = Guard('b'); up.set(); threading.Event().wait()\n"
    "a, up = Guard('a'), threading.Event(); threading.Thread(target=work, daemon=True).start(); up.wait(); input()",
}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def leftovers():
    return Path("log").exists() and (Path("log").read_text("latin-1"), len([*Path().glob("*.tmp")]))


class Host:
    def __init__(self, _name, node):
        self.node, self.found = node, leftovers()
        self.program = None if self.found else node.run_program("main.py")

    def end(self):
        if not self.found:
            self.node.write_stdin("\n")


def hosted():
    return ObjectSystem(["a"], Host, events={"end": Host.end}, interleave="none")


FAILING = {"raises": "AttributeError", "open is gone": "NameError"}


@pytest.mark.parametrize(("name", "error"), FAILING.items())
def test_an_exception_of_a_finalizer_fails_the_exit(name, error):
    write(START + ENDINGS[name])
    system = hosted()

    with pytest.raises(Exception) as caught:  # its class is compared below
        system.step("a", system.initial("a"), Local("end"))

    assert error in f"{caught.typename} {caught.value}"


@pytest.mark.parametrize("name", [name for name in ENDINGS if name not in FAILING])
def test_an_exit_leaves_the_files_that_python_leaves(name):
    write(START + ENDINGS[name])

    found = after(hosted(), "end", "restart").found

    assert not leftovers()
    subprocess.run([sys.executable, "-S", "main.py"], input=b"\n", check=True)
    assert found == leftovers()


def test_an_object_that_survives_a_collection_writes_no_real_file_after_a_crash():
    write(START + ENDINGS["collected"])

    found = after(hosted(), "restart").found
    gc.collect()

    assert (found, leftovers()) == (("start ", 0), False)


def test_an_exit_with_an_open_file_leaves_no_finalizer_for_the_real_process():
    guard = "class Held:\n IS_HELD_AT_EXIT = True\n def __del__(self): pass\n"
    work = "def work(): b = Held(); b.cycle = b; up.set(); threading.Event().wait()\n"
    start = "f, up = open('log', 'a'), threading.Event(); threading.Thread(target=work, daemon=True).start()\n"
    write(f"{START}{guard}{work}{start}up.wait(); input()")
    system = hosted()
    gc.freeze()  # only a caller with frozen objects makes an exit freeze them again
    gc.disable()

    try:
        after(system, "end")
        gc.unfreeze()
        held = [thing for thing in gc.get_objects() if "IS_HELD_AT_EXIT" in vars(type(thing))]
    finally:
        gc.freeze()
        gc.enable()

    assert {*map(gc.is_finalized, held)} == {True}


@pytest.mark.parametrize("options", [{}, {"strategy": Unbounded(runs=8, workers=1)}])
def test_an_exit_runs_finalizers_once_and_a_crash_runs_none(options):
    def record(nodes):
        seen.add(nodes["a"].found)
        return True

    seen = set()
    write(START + ENDINGS["finalize"])
    bounds = Bounds({"end": 1, "restarts": 1, "tears": 0, "failed_writes": 0, "power_failures": 0})

    report = check(hosted(), properties=[record], bounds=bounds, **options)

    assert not report.violations
    assert {found[0] for found in seen if found} - {""} == {"start ", "start 3 5 2 1 a "}


@pytest.mark.parametrize(
    ("end", "call"),
    [
        ("", "main()"),
        ("", "if __name__ == '__main__':\n try: sys.exit(main())\n except KeyboardInterrupt: pass"),
        ("", "main()\nprint('bye')"),
        ("", "asyncio.run(main())"),
        ("sys.exit()", "while True: main()"),
        ("os._exit(0)", "main()"),
    ],
)
def test_the_locals_of_main_keep_their_last_values(end, call):
    write(f"{START}{'async ' if 'asyncio' in call else ''}def main():\n x = 0; input(); x = 1; {end}\n{call}")

    assert after(hosted(), "end").program.x == 1
