"""All reads and writes of the memory of CPython and SQLite. Elsewhere, only `dispatch.py` follows raw pointers.

These layouts are private, and a write at a wrong offset would corrupt the process. So each offset has a probe, which
compares the memory with a value that a public API gives. Probes never write, and read with `_peek`, which survives a
wrong address. If one fails, the functions here raise UsageError. Frames are optional: see `CAN_READ_FRAMES`.
"""

from __future__ import annotations

import array
import ctypes
import gc
import itertools
import os
import sys
import sysconfig
import types
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from ctypes import c_char_p, c_int, c_void_p, py_object
from functools import cache, partial
from typing import Any, Final

from checker.errors import UsageError

Function = Callable[..., Any]

ADDRESS_READERS: Final = r"py_object|from_address|PyObj_FromPtr|ffi\.cast"  # matches code that dereferences an `id`
_WORD: Final = ctypes.sizeof(c_void_p)
_HEADER: Final = object.__basicsize__
# These offsets are in bytes, from the address of an object.
_TYPE_FLAGS: Final = _HEADER + 19 * _WORD  # `tp_flags`
_TYPE_FINALIZER: Final = _HEADER + 47 * _WORD  # `tp_finalize`, which `tp_vectorcall` follows
_BUILTIN_FIELDS: Final = _HEADER
_TUPLE_ITEMS: Final = tuple.__basicsize__
_GC_FLAGS: Final = -_WORD  # `_gc_prev`, whose lowest bit says that the finalizer has run
_WEAKREF_CALLBACK: Final = _HEADER + _WORD
_FRAME_DATA: Final = _HEADER + _WORD  # `f_frame`
_SQLITE_CONNECTION: Final = _HEADER  # `db` of a `sqlite3.Connection`
# CPython's `_PyInterpreterFrame`, in words: the end of the values that it has saved, and its first slot.
_SAVED_END: Final = 8
_FIRST_SLOT: Final = 10
_TAG: Final = 3  # the lowest bits of a slot mark a borrowed reference (1) or a number (3)
_NEW_SLOT: Final = 65  # `Py_tp_new` of the stable ABI
_FINALIZE_SLOT: Final = 80
_IS_IMMUTABLE: Final = 1 << 8
_VARARGS_AND_KEYWORDS: Final = 3  # the flags of a C function that takes a tuple and a dict
# A slice of this is several times as fast as a call of a C function, which the audit hook sees. Its start is no null.
_MEMORY: Final[Any] = ctypes.cast(1, ctypes.POINTER(ctypes.c_char))


class _Definition(ctypes.Structure):
    """CPython's `PyMethodDef`."""

    _fields_ = (("name", c_void_p), ("call", c_void_p), ("flags", c_int), ("doc", c_void_p))


class _Builtin(ctypes.Structure):
    """CPython's `PyCFunctionObject`, after the header that every object has."""

    _fields_ = tuple((name, c_void_p) for name in ("definition", "owner", "module", "weak_references", "vectorcall"))


@cache
def _c_function(name: str, result: Any, *arguments: Any) -> Any:
    """Return a function of CPython's C API."""
    return ctypes.PYFUNCTYPE(result, *arguments)((name, ctypes.pythonapi))


if sys.implementation.name == "cpython":
    set_handled_exception: Final = _c_function("PyErr_SetHandledException", None, py_object)
    _raise_in: Final = _c_function("PyThreadState_SetAsyncExc", c_int, ctypes.c_ulong, c_void_p)
    _add_reference: Final = _c_function("Py_IncRef", None, py_object)
    _untrack: Final = _c_function("PyObject_GC_UnTrack", None, py_object)
    _track: Final = _c_function("PyObject_GC_Track", None, py_object)


def read_bytes(address: int, size: int) -> bytes:
    """Return a copy of the memory at *address*."""
    found: bytes = _MEMORY[address - 1 : address - 1 + size]
    return found


# --- probes -----------------------------------------------------------------------------------------------------------


def _peek(kind: Any, address: int | None) -> Any:
    """Return a copy of the value of the C type *kind* at *address*, or zeros if there is no memory.

    The bytes pass through a pipe, because the kernel answers a wrong address with an error, and not with a crash.
    """
    reader, writer = os.pipe()
    try:
        size = os.write(writer, kind.from_address(address)) if address else 0
        return kind.from_buffer_copy(os.read(reader, size)) if size == ctypes.sizeof(kind) else kind()
    except OSError:
        return kind()
    finally:
        os.close(reader)
        os.close(writer)


def _peek_word(address: int) -> int:
    return _peek(c_void_p, address).value or 0


def _peek_name(address: int | None) -> bytes:
    letters = (_peek(ctypes.c_ubyte, (address or 0) + offset).value for offset in range(64))
    return bytes(itertools.takewhile(bool, letters))


def _probe_classes() -> bool:
    has_flags = all(_peek(ctypes.c_ulong, id(kind) + _TYPE_FLAGS).value == kind.__flags__ for kind in (int, UsageError))
    return has_flags and (int.__flags__ & _IS_IMMUTABLE, UsageError.__flags__ & _IS_IMMUTABLE) == (_IS_IMMUTABLE, 0)


def _probe_builtins() -> bool:
    function: Any = divmod
    fields = _peek(_Builtin, id(function) + _BUILTIN_FIELDS)
    definition = _peek(_Definition, fields.definition)
    return bool(
        type(function).__basicsize__ == _BUILTIN_FIELDS + ctypes.sizeof(_Builtin)
        and type(function).__weakrefoffset__ == _BUILTIN_FIELDS + _Builtin.weak_references.offset
        and (fields.owner, fields.module) == (id(function.__self__), id(function.__module__))
        and _peek_name(definition.name) == b"divmod"
        and definition.call == _c_function("PyCFunction_GetFunction", c_void_p, py_object)(function)
        and definition.flags == _c_function("PyCFunction_GetFlags", c_int, py_object)(function)
    )


def _probe_tuples() -> bool:
    pair = object(), object()
    return list(_peek(c_void_p * 2, id(pair) + _TUPLE_ITEMS)) == list(map(id, pair))


def _probe_finalizers() -> bool:
    objects: list[object] = []
    kind = type("Resurrected", (), {"__del__": lambda self: objects.append(self)})
    kind()  # it dies at once, and its finalizer puts it into the list
    objects.append([])
    return [_peek_word(id(thing) + _GC_FLAGS) & 1 for thing in objects] == list(map(gc.is_finalized, objects)) == [1, 0]


def _probe_weak_references() -> bool:
    reference = weakref.ref(UsageError, bool)
    return _peek_word(id(reference) + _WEAKREF_CALLBACK) == id(bool)


def _probe_counters() -> bool:
    """Check that a counter has its value in its own fields, and that none of them points into the counter."""
    counter, size = itertools.count(12345), itertools.count.__basicsize__
    words = [_peek_word(id(counter) + offset) for offset in range(_HEADER, size, _WORD)]
    return 12345 in words and not any(0 <= word - id(counter) < size for word in words)


def _probe_frames(first: object, second: object) -> bool:
    """Check the frame of this call: its arguments are its first slots, and it shows that it calls a C function."""
    address = _peek_word(id(sys._getframe()) + _FRAME_DATA)
    words = partial(_peek, ctypes.c_uint64 * (_FIRST_SLOT + 2))(address)  # `partial` is written in C
    is_calling = _FIRST_SLOT < (words[_SAVED_END] - address) / _WORD < 64
    return is_calling and (words[_FIRST_SLOT] & ~_TAG, words[_FIRST_SLOT + 1] & ~_TAG) == (id(first), id(second))


def _find_mismatch() -> str | None:
    """Return why the memory of this interpreter must not be touched, or None."""
    if sys.implementation.name != "cpython" or sysconfig.get_config_var("Py_GIL_DISABLED"):
        return "ObjectSystem needs the standard build of CPython: it does not run on PyPy or without the GIL"
    probes = {
        "classes": _probe_classes,
        "built-in functions": _probe_builtins,
        "tuples": _probe_tuples,
        "finalizers": _probe_finalizers,
        "weak references": _probe_weak_references,
        "itertools.count": _probe_counters,
    }
    if unknown := [name for name, probe in probes.items() if not probe()]:
        return (
            f"ObjectSystem cannot run on this build of Python {sys.version.split()[0]}, whose memory layout of "
            f"{' and '.join(unknown)} is unknown: use a standard CPython 3.14 or 3.15, or upgrade raftframe"
        )
    return None


MISMATCH: Final = _find_mismatch()
# The slots in use follow from the bytecode, which changes with each version and which no probe can check.
CAN_READ_FRAMES: Final = MISMATCH is None and sys.version_info < (3, 16) and _WORD == 8 and _probe_frames([], [])
UNREADABLE_FRAMES: Final = (
    f"the stacks of threads cannot be read on this build of Python {sys.version.split()[0]}, so an exhaustive search "
    "of threads does not end: use a 64-bit CPython 3.14 or 3.15, or upgrade raftframe"
)


def require_known_layout() -> None:
    """Raise UsageError if a probe has failed."""
    if MISMATCH is not None:
        raise UsageError(MISMATCH)


# --- classes and functions --------------------------------------------------------------------------------------------


def while_mutable(kind: type, change: Function, *arguments: Any) -> None:
    """Call change(kind, *arguments), such as `setattr`, even if the class *kind* is written in C."""
    require_known_layout()
    flags = ctypes.c_ulong.from_address(id(kind) + _TYPE_FLAGS)
    immutable = kind.__flags__ & _IS_IMMUTABLE
    flags.value &= ~immutable
    try:
        change(kind, *arguments)
    finally:
        flags.value |= immutable


def disable_vectorcall(kind: type) -> None:
    """Make a call of the C class *kind* go through its `__init__`. Change nothing if the probe fails."""
    finalizer = _c_function("PyType_GetSlot", c_void_p, py_object, c_int)(types.GeneratorType, _FINALIZE_SLOT)
    if _peek_word(id(types.GeneratorType) + _TYPE_FINALIZER) == finalizer:
        c_void_p.from_address(id(kind) + _TYPE_FINALIZER + _WORD).value = None


def _fields_of(function: Any) -> _Builtin:
    require_known_layout()
    if not issubclass(type(function), types.BuiltinFunctionType):
        raise UsageError(f"{function!r} has replaced a function that ObjectSystem models: undo that patch or mock")
    return _Builtin.from_address(id(function) + _BUILTIN_FIELDS)


def constructor_of(kind: type) -> Function:
    """Return a function that does what `kind.__new__` does now. Python's own would follow a change of the class."""
    address = _c_function("PyType_GetSlot", c_void_p, py_object, c_int)(kind, _NEW_SLOT)
    new = ctypes.PYFUNCTYPE(py_object, py_object, py_object, py_object)(address)
    return lambda made, /, *given, **named: new(made, given, named)


def copy_builtin(function: Any) -> Function:
    """Return a function that stays as the C function *function* is now."""
    fields = _fields_of(function)
    new = _c_function("PyCMethod_New", py_object, c_void_p, c_void_p, c_void_p, c_void_p)
    copied: Function = new(fields.definition, fields.owner, fields.module, None)
    return copied


def builtin_patch(function: Any, target: Function) -> tuple[Function, Function]:
    """Return two functions: the first makes the C function *function* call *target*, and the second undoes that.

    CPython calls a C function as `call(owner, arguments, keywords)`. That is the signature of `PyObject_Call`, so the
    new definition has this as its code, and something callable as its owner. The owner is a module, because `repr` and
    pickle take a function with any other owner for a method.
    """
    fields = _fields_of(function)
    methods = {"__call__": staticmethod(target)}
    owner = type("module", (types.ModuleType,), methods)(function.__module__ or "builtins")
    old = _Definition.from_address(fields.definition)
    definition = _Definition(
        old.name, ctypes.cast(ctypes.pythonapi.PyObject_Call, c_void_p), _VARARGS_AND_KEYWORDS, old.doc
    )
    for kept in (function, owner, definition):  # they must outlive this module when Python ends
        _add_reference(kept)

    def write(definition: int, owner: int, call: int | None) -> None:
        new = _Builtin(definition, owner, fields.module, fields.weak_references, call)
        memoryview(fields).cast("B")[:] = bytes(new)  # in one go, since other threads may call the function

    before = fields.definition, fields.owner, fields.vectorcall
    return partial(write, ctypes.addressof(definition), id(owner), None), partial(write, *before)


# --- objects ----------------------------------------------------------------------------------------------------------


def addresses_in(things: list[Any]) -> bytes:
    """Return the addresses of *things*. Comparing these is the fastest way to compare many objects by identity."""
    require_known_layout()
    row = tuple(things)
    return read_bytes(id(row) + _TUPLE_ITEMS, len(row) * _WORD)


def body_of(thing: Any) -> bytes:
    """Return the fields of an object of a C class."""
    return read_bytes(id(thing) + _HEADER, type(thing).__basicsize__ - _HEADER)


def exchange_counters(first: itertools.count[Any], second: itertools.count[Any]) -> None:
    """Exchange the values and the steps of two counters."""
    require_known_layout()
    size = itertools.count.__basicsize__ - _HEADER
    for counter, body in ((first, body_of(second)), (second, body_of(first))):
        ctypes.memmove(id(counter) + _HEADER, body, size)


@contextmanager
def field_replaced(thing: Any, old: object, new: object) -> Iterator[None]:
    """Let an object of a C class refer to *new* for a while, in the field that has *old*."""
    require_known_layout()
    offset = _HEADER + _WORD * memoryview(body_of(thing)).cast("P").tolist().index(id(old))
    field = c_void_p.from_address(id(thing) + offset)
    field.value = id(new)
    try:
        yield
    finally:
        field.value = id(old)


def mark_finalized(thing: Any) -> None:
    """Make Python believe that the finalizer of *thing*, which the garbage collector tracks, has run."""
    require_known_layout()
    ctypes.c_size_t.from_address(id(thing) + _GC_FLAGS).value |= 1


def make_young(thing: Any) -> None:
    """Make *thing*, which the garbage collector tracks, the newest object of the youngest generation."""
    _untrack(py_object(thing))
    _track(py_object(thing))


def replace_callback(reference: Any, callback: Function) -> None:
    """Give a weak reference that has a callback another one."""
    require_known_layout()
    old = reference.__callback__
    _add_reference(callback)
    c_void_p.from_address(id(reference) + _WEAKREF_CALLBACK).value = id(callback)
    _c_function("Py_DecRef", None, py_object)(old)


# --- threads and their frames -----------------------------------------------------------------------------------------


def raise_in_thread(thread: int, kind: type[BaseException]) -> None:
    """Make another thread raise an exception when it next runs Python code."""
    _raise_in(thread, id(kind))


class FrameSlots:
    """The first *count* slots of a waiting frame: its variables, then its operands. This needs `CAN_READ_FRAMES`."""

    __slots__ = ("_address", "_words")

    def __init__(self, frame: types.FrameType, count: int) -> None:
        self._address: int = memoryview(read_bytes(id(frame) + _FRAME_DATA, _WORD)).cast("Q")[0]
        self._words = memoryview(read_bytes(self._address, _WORD * (_FIRST_SLOT + count))).cast("Q")

    def values(self, begin: int, end: int, empty: object) -> list[Any]:
        """Return the objects in these slots, all of which must be in use, and *empty* for a slot without one."""
        words: Iterable[int] = self._words[_FIRST_SLOT + begin : _FIRST_SLOT + end]
        numbers = {place: word >> 2 for place, word in enumerate(words) if word & _TAG == _TAG}
        words = [id(numbers[place]) if place in numbers else word & ~_TAG for place, word in enumerate(words)]
        null = id(empty)
        addresses = array.array("Q", [word or null for word in words])
        found: list[Any] = (py_object * len(addresses)).from_buffer(addresses)[:]
        return found

    def is_in_c_call(self, slot: int) -> bool:
        """Check whether *slot* still has the function that the frame calls. A direct call of Python takes it away."""
        return self._words[_SAVED_END] > self._address + _WORD * (_FIRST_SLOT + slot)


def _slot_of(frame: types.FrameType, slot: int) -> tuple[int, int]:
    address = int.from_bytes(read_bytes(id(frame) + _FRAME_DATA, _WORD), sys.byteorder) + _WORD * (_FIRST_SLOT + slot)
    return address, int.from_bytes(read_bytes(address, _WORD), sys.byteorder)


def slot_value(frame: types.FrameType, slot: int) -> Any:
    """Return the operand in a *slot* of a frame that is about to execute an instruction. It must be an object."""
    return py_object.from_buffer_copy((_slot_of(frame, slot)[1] & ~_TAG).to_bytes(_WORD, sys.byteorder)).value


def replace_slot(frame: types.FrameType, slot: int, value: object) -> None:
    """Put *value* in the place of that operand."""
    address, word = _slot_of(frame, slot)
    _add_reference(value)
    ctypes.c_uint64.from_address(address).value = id(value)
    if not word & _TAG:
        _c_function("Py_DecRef", None, c_void_p)(word)


# --- SQLite -----------------------------------------------------------------------------------------------------------


class _Methods(ctypes.Structure):
    """SQLite's `sqlite3_io_methods`, in version 2."""

    _fields_ = (("version", c_int), ("functions", c_void_p * 16))


class _Vfs(ctypes.Structure):
    """SQLite's `sqlite3_vfs`, in version 2."""

    _fields_ = (
        *((name, c_int) for name in ("version", "file_bytes", "longest_path")),
        *(("next", c_void_p), ("name", c_char_p), ("data", c_void_p)),
        *((name, c_void_p) for name in ("open", "delete", "access", "full_path")),
        ("extensions", c_void_p * 4),
        *((name, c_void_p) for name in ("randomness", "sleep", "time", "last_error", "time_ms")),
    )


_METHODS: Final = _Methods(2)


def _find_default_vfs() -> int | None:
    """Return the address of SQLite's default VFS, which is the first field of a connection in C, or None.

    The structure there counts as a VFS only if SQLite finds the same one by the name in it.
    """
    import sqlite3  # some builds of Python lack it

    def vfs_of(query: str) -> int:
        with closing(sqlite3.Connection(f"file::memory:{query}", uri=True)) as connection:
            return _peek_word(_peek_word(id(connection) + _SQLITE_CONNECTION))

    address = vfs_of("")
    vfs, name = _peek(_Vfs, address), _peek_name(_peek_word(address + _Vfs.name.offset))
    if vfs.version not in (2, 3) or vfs.file_bytes < _WORD or not name:
        return None
    try:
        return address if vfs_of(f"?vfs=%{name.hex('%')}") == address else None
    except sqlite3.Error, UnicodeError:
        return None


def register_vfs(name: str, system_calls: Mapping[str, Any], file_calls: Iterable[Any]) -> bool:
    """Add a VFS whose functions are these `CFUNCTYPE` objects. Return False, and change nothing, if the probe fails.

    Some builds of Python hide `sqlite3_vfs_register`, so this function links the VFS into SQLite's list itself, after
    the default one.
    """
    require_known_layout()
    address = _find_default_vfs()
    if address is None:
        return False
    default = _Vfs.from_address(address)
    vfs, file_calls = _Vfs.from_buffer_copy(default), list(file_calls)
    vfs.version, vfs.name, vfs.longest_path = 2, name.encode(), 4096
    for field, function in system_calls.items():
        setattr(vfs, field, ctypes.cast(function, c_void_p))
    _METHODS.functions[:] = [ctypes.cast(function, c_void_p) for function in file_calls]
    _add_reference((vfs, _METHODS, system_calls, file_calls))  # they must outlive this module when Python ends
    default.next = ctypes.addressof(vfs)
    return True


def set_file_open(address: int, *, is_open: bool) -> None:
    """Give the `sqlite3_file` at *address* the functions of `register_vfs`, or none."""
    c_void_p.from_address(address).value = ctypes.addressof(_METHODS) if is_open else None


def fill_buffer(address: int, data: bytes) -> None:
    """Copy *data* into a buffer that SQLite has passed to a function of the VFS."""
    ctypes.memmove(address, data, len(data))
