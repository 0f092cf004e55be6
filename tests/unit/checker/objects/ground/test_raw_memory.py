"""The private layouts of CPython, SQLite and grpc are probed, and an unknown one is refused."""

import ctypes
import gc
import itertools
import re
import weakref
from pathlib import Path

import grpc
import pytest

from checker import Bounds, ObjectSystem, UsageError, check
from checker.objects.ground import raw_memory
from checker.objects.runtimes.rpc.private_api import find_mismatch
from checker.objects.steps import control
from checker.objects.world.boundary import LIBRARY_HOOKS

ROOT = Path(__file__).parents[5]


def test_this_python_passes_all_probes():
    assert raw_memory.MISMATCH is None
    assert raw_memory.CAN_READ_FRAMES
    assert raw_memory._find_default_vfs() is not None
    assert find_mismatch() is None


@pytest.mark.parametrize("shift", [-8, 8])
@pytest.mark.parametrize(
    ("offset", "name"),
    [
        ("_TYPE_FLAGS", "classes"),
        ("_BUILTIN_FIELDS", "built-in functions"),
        ("_TUPLE_ITEMS", "tuples"),
        ("_GC_FLAGS", "finalizers"),
        ("_WEAKREF_CALLBACK", "weak references"),
    ],
)
def test_a_probe_notices_a_moved_field(monkeypatch, offset, name, shift):
    with monkeypatch.context() as patch:
        patch.setattr(raw_memory, offset, getattr(raw_memory, offset) + shift)
        mismatch = raw_memory._find_mismatch()

    assert f"memory layout of {name} is unknown" in mismatch


@pytest.mark.parametrize(("offset", "shift"), [("_FRAME_DATA", 8), ("_FIRST_SLOT", 1), ("_SAVED_END", -1)])
def test_the_probe_of_frames_notices_a_moved_field(monkeypatch, offset, shift):
    monkeypatch.setattr(raw_memory, offset, getattr(raw_memory, offset) + shift)

    assert not raw_memory._probe_frames([], [])


@pytest.mark.parametrize("shift", [-16, -8, 8, 16, 24])
def test_a_wrong_pointer_into_sqlite_registers_nothing(monkeypatch, shift):
    monkeypatch.setattr(raw_memory, "_SQLITE_CONNECTION", raw_memory._SQLITE_CONNECTION + shift)

    assert not raw_memory.register_vfs("other", {}, [])


def test_a_probe_survives_an_address_without_memory():
    assert raw_memory._peek(ctypes.c_int, 8).value == 0


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("while_mutable", (int, repr)),
        ("builtin_patch", (divmod, max)),
        ("exchange_counters", (itertools.count(), itertools.count())),
        ("mark_finalized", ([],)),
        ("replace_callback", (weakref.ref(Path, bool), bool)),
        ("register_vfs", ("other", {}, [])),
    ],
)
def test_nothing_is_written_after_a_failed_probe(monkeypatch, name, arguments):
    with monkeypatch.context() as patch, pytest.raises(UsageError, match="another layout"):
        patch.setattr(raw_memory, "MISMATCH", "another layout")
        getattr(raw_memory, name)(*arguments)


def test_only_a_builtin_is_patched_as_one():
    with pytest.raises(UsageError, match="undo that patch or mock"):
        raw_memory.builtin_patch(Path().exists, max)


def test_no_other_module_touches_raw_memory():
    files = [file for package in ("checker", "scenarios", "raftframe") for file in (ROOT / package).rglob("*.py")]
    raw = re.compile(r"\b(from_address|memmove|memset|string_at)\(|pythonapi|\bpy_object")

    # One module knows the layouts of CPython and SQLite, and one those of the kernel.
    assert {file.name for file in files if raw.search(file.read_text("utf-8"))} == {"raw_memory.py", "dispatch.py"}


@pytest.mark.parametrize("name", ["_MultiThreadedRendezvous", "_InactiveRpcError", "Channel.subscribe"])
def test_a_missing_private_name_of_grpc_is_named(monkeypatch, name):
    monkeypatch.delattr(f"grpc._channel.{name}")

    assert name.rpartition(".")[2] in find_mismatch()


def test_every_check_refuses_a_grpc_whose_arguments_have_moved(monkeypatch):
    def search():
        system = ObjectSystem(["a"], lambda _name, _node: [], events={"go": list.clear})
        return check(system, bounds=Bounds({"go": 1}))

    search()
    init = grpc._channel._RPCState.__init__
    monkeypatch.setattr(grpc._channel._RPCState, "__init__", lambda self, due, *rest: init(self, (), due, *rest[1:]))
    monkeypatch.setattr(LIBRARY_HOOKS, "_waiting", {})
    LIBRARY_HOOKS.add("grpc", control._install_grpc)

    for _ in range(2):
        with pytest.raises(UsageError, match=r"grpcio .* cannot be modelled.*_RPCState takes other arguments"):
            search()
    assert gc.isenabled()
