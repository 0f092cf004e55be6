"""Redirects functions of Python itself to the node whose step runs.

A function is changed in place, so every reference to it follows: a name in any module, a default argument, a callback
that a C extension keeps. Setting attributes of modules would miss most of these, and Python announces neither clocks
nor `os.stat` to audit hooks.

A redirect lasts for the rest of the process. It acts only in the thread of a step, while the step runs. Every other
caller gets the original function.
"""

from __future__ import annotations

import array
import ctypes
import gc
import sys
import sysconfig
import types
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from threading import get_ident
from typing import Any, Final, NamedTuple, cast

from checker.errors import UsageError

Function = Callable[..., Any]


class Running:
    """The step that runs now. `thread` is None between steps."""

    __slots__ = ("node", "thread", "watch")
    node: Any  # a Node, whose module needs this one
    watch: Callable[[Any, str, Any], None]  # makes an object of Python itself part of each node: see `Variables.watch`

    def __init__(self) -> None:
        self.thread: int | None = None

    @property
    def is_here(self) -> bool:
        """Check whether the caller is part of a step."""
        return self.thread == real_thread()


class Redirection(NamedTuple):
    """A change of a function or an attribute that can be made and undone at any time."""

    make: Callable[[], object]
    undo: Callable[[], object]


RUNNING: Final = Running()
_REPLACEMENTS: Final[dict[int, Function]] = {}  # by the address of the redirected function
_ORIGINALS: Final[dict[int, tuple[Function, Function]]] = {}  # the redirected function and its original, by address
_VARARGS_AND_KEYWORDS: Final = 3  # the flags of a C function that takes a tuple and a dict
_TUPLE_HEADER, _TUPLE_ITEM = tuple.__basicsize__, tuple.__itemsize__
_WORD: Final = ctypes.c_void_p
_FLAGS_OFFSET: Final = object.__basicsize__ + 19 * ctypes.sizeof(_WORD)  # of `tp_flags` in a class
_IS_IMMUTABLE: Final = 1 << 8
_ABSENT: Final = object()


def expect_cpython() -> None:
    """Raise UsageError on an interpreter whose objects have another layout than this module expects."""
    if sys.implementation.name != "cpython" or sysconfig.get_config_var("Py_GIL_DISABLED"):
        raise UsageError("ObjectSystem needs the standard build of CPython: it does not run on PyPy or without the GIL")


@contextmanager
def outside() -> Iterator[None]:
    """Give the caller the real world, in the middle of a step."""
    thread = RUNNING.thread
    is_here = thread == real_thread()
    if is_here:
        RUNNING.thread = None
    try:
        yield
    finally:
        if is_here:
            RUNNING.thread = thread


def original(function: Function) -> Function:
    """Return a function that does what *function* did before it was redirected."""
    return _ORIGINALS.get(id(function), (function, function))[1]


def replacement_of(function: Function) -> Function | None:
    """Return what steps call in place of *function*, or None if it is not redirected."""
    return _REPLACEMENTS.get(id(function))


def redirect(function: Any, replacement: Function) -> Function:
    """Make steps call *replacement* in place of *function*, which is written in C or in Python. Return the original.

    If *function* is redirected twice, the later replacement counts.
    """
    real = original(function)
    if real is function:
        real = _copy_of(function)
    _in_place(function, _switch(real, replacement)).make()
    if isinstance(function, types.FunctionType):
        vars(function).setdefault("__wrapped__", real)  # for `inspect.signature`
    _ORIGINALS[id(function)], _REPLACEMENTS[id(function)] = (function, real), replacement
    return real


def change_of(owner: Any, name: str, wrap: Callable[[Function], Any]) -> Redirection:
    """Return the change that puts wrap(function) in the place of a function of a class or a module."""
    if not isinstance(owner, type):
        return _in_place(getattr(owner, name), wrap(_copy_of(getattr(owner, name))))
    before, inherited = vars(owner).get(name, _ABSENT), cast(Function, getattr(owner, name, None))
    return Redirection(partial(_set, owner, name, wrap(inherited)), partial(_set, owner, name, before))


def _set(kind: type, name: str, value: Any) -> None:
    """Set or delete an attribute of a class, even if that is written in C."""
    flags = ctypes.c_ulong.from_address(id(kind) + _FLAGS_OFFSET)
    immutable = kind.__flags__ & _IS_IMMUTABLE
    flags.value &= ~immutable
    try:
        if value is _ABSENT:
            delattr(kind, name)
        else:
            setattr(kind, name, value)
    finally:
        flags.value |= immutable


def _copy_of(function: Any) -> Function:
    """Return a function that stays as *function* is now."""
    if isinstance(function, types.FunctionType):
        copy = types.FunctionType(
            function.__code__, function.__globals__, None, function.__defaults__, function.__closure__
        )
        copy.__kwdefaults__ = function.__kwdefaults__
        return copy
    fields = _Builtin.from_address(id(function) + object.__basicsize__)
    new = _c_function("PyCMethod_New", ctypes.py_object, _WORD, _WORD, _WORD, _WORD)
    copied: Function = new(fields.definition, fields.owner, fields.module, None)
    return copied


def _in_place(function: Any, switch: Function) -> Redirection:
    return (_change_python if isinstance(function, types.FunctionType) else _change_builtin)(function, switch)


def redirect_method(kind: type, name: str, replacement: Function) -> Function:
    """Redirect a method that the Python class *kind* may have inherited from a C class. Return the original."""
    real: Function = getattr(kind, name)
    setattr(kind, name, _switch(real, replacement))
    return real


def redirect_class_method(kind: type, name: str, replacement: Function) -> None:
    """Redirect a class method of a C class. *replacement* gets the class first."""
    _set(kind, name, classmethod(_switch(vars(kind)[name], replacement)))


def namespace_of(kind: type) -> dict[str, Any]:
    """Return the dict behind `vars(kind)`."""
    namespace: dict[str, Any] = gc.get_referents(vars(kind))[0]
    return namespace


def referrers(*things: Any) -> list[Any]:
    """Return the objects that refer to *things*, also those that `gc.freeze` has hidden."""
    was_frozen = gc.get_freeze_count() > 0
    gc.unfreeze()
    try:
        return gc.get_referrers(*things)
    finally:
        if was_frozen:
            gc.freeze()


def rehash_tables() -> None:
    """Mend the sets and dicts that have a redirected C function as a key, such as `os.supports_fd`: its hash is new."""
    for table in referrers(*(function for function, _ in _ORIGINALS.values())):
        if type(table) in (set, dict) and any(type(key) is types.BuiltinFunctionType for key in table):
            contents = list(table.items() if type(table) is dict else table)
            table.clear()
            table.update(contents)


def _switch(real: Function, replacement: Function) -> Function:
    running, thread = RUNNING, real_thread  # while Python ends, it clears the globals of modules

    def switch(*given: Any, **named: Any) -> Any:
        if running.thread is not None and running.thread == thread():
            return replacement(*given, **named)
        return real(*given, **named)

    switch.__name__ = switch.__qualname__ = getattr(real, "__name__", "function")
    return switch


def rename(switch: Any, name: str) -> Function:
    """Return *switch* with *name* and code of its own. A snapshot tells it apart by that, and does not look into it."""
    switch.__name__ = switch.__qualname__ = name
    switch.__code__, switch.IS_TOOL = switch.__code__.replace(co_name=name), True
    return cast(Function, switch)


# --- functions that are written in Python -----------------------------------------------------------------------------

_FORWARDER: Final = """
def outer({free}):
    def forward(*_given, **_named):
        if False: [{free}]
        _target = "target"
        return _target(*_given, **_named)
    return forward
"""


def _change_python(function: Any, switch: Function) -> Redirection:
    """Give *function* code that calls *switch*. The code must have as many free variables as the old one."""
    code = function.__code__
    space: dict[str, Any] = {}
    free = [f"_free{number}" for number in range(len(code.co_freevars))]
    filename = "<redirect>"
    if "importlib._bootstrap" in code.co_filename:  # warnings skip frames of this file, to name the line that imports
        filename = code.co_filename
        switch.__code__ = switch.__code__.replace(co_filename=filename)
    exec(compile(_FORWARDER.format(free=", ".join(free)), filename, "exec"), space)
    forward = space["outer"](*free).__code__
    constants = tuple(switch if one == "target" else one for one in forward.co_consts)
    new = forward.replace(co_consts=constants, co_name=code.co_name, co_qualname=code.co_qualname)
    return Redirection(partial(setattr, function, "__code__", new), partial(setattr, function, "__code__", code))


# --- functions that are written in C ----------------------------------------------------------------------------------


class _Definition(ctypes.Structure):
    """CPython's `PyMethodDef`."""

    _fields_ = (("name", _WORD), ("call", _WORD), ("flags", ctypes.c_int), ("doc", _WORD))


class _Builtin(ctypes.Structure):
    """CPython's `PyCFunctionObject`, behind the header that every object has."""

    _fields_ = tuple((name, _WORD) for name in ("definition", "owner", "module", "weak_references", "vectorcall"))


def _change_builtin(function: Any, switch: Function) -> Redirection:
    """Make *function* call *switch*.

    CPython calls a C function as `call(owner, arguments, keywords)`. That is the signature of `PyObject_Call`, so the
    new definition has this as its code, and something callable as its owner. The owner is a module, because `repr` and
    pickle take a function with any other owner for a method.
    """
    fields = _Builtin.from_address(id(function) + object.__basicsize__)
    methods = {"__call__": staticmethod(switch)}
    owner = type("module", (types.ModuleType,), methods)(function.__module__ or "builtins")
    old = _Definition.from_address(fields.definition)
    definition = _Definition(
        old.name, ctypes.cast(ctypes.pythonapi.PyObject_Call, _WORD), _VARARGS_AND_KEYWORDS, old.doc
    )
    for kept in (function, owner, definition):  # they must outlive this module when Python ends
        _c_function("Py_IncRef", None, ctypes.py_object)(kept)

    def write(definition: int, owner: int, call: int | None) -> None:
        new = _Builtin(definition, owner, fields.module, fields.weak_references, call)
        memoryview(fields).cast("B")[:] = bytes(new)  # in one go, since other threads may call the function

    before = fields.definition, fields.owner, fields.vectorcall
    return Redirection(partial(write, ctypes.addressof(definition), id(owner), None), partial(write, *before))


@cache
def _c_function(name: str, result: Any, *arguments: Any) -> Any:
    """Return a function of CPython's C API."""
    return ctypes.PYFUNCTYPE(result, *arguments)((name, ctypes.pythonapi))


# --- other services of the C API --------------------------------------------------------------------------------------

# Return the identity of the calling thread. Within a step, `get_ident` may give that of one of the node's threads.
real_thread: Callable[[], int] = get_ident
if sys.implementation.name == "cpython":
    real_thread = _copy_of(get_ident)
    _read_memory: Final = _c_function("PyBytes_FromStringAndSize", ctypes.py_object, _WORD, ctypes.c_ssize_t)
    _raise_in: Final = _c_function("PyThreadState_SetAsyncExc", ctypes.c_int, ctypes.c_ulong, _WORD)
    set_handled_exception: Final = _c_function("PyErr_SetHandledException", None, ctypes.py_object)


def addresses_in(things: list[Any]) -> bytes:
    """Return the addresses of *things*. Comparing these is the fastest way to compare many objects by identity."""
    row = tuple(things)
    found: bytes = _read_memory(id(row) + _TUPLE_HEADER, len(row) * _TUPLE_ITEM)
    return found


def read_words(address: int, count: int) -> Any:
    """Return *count* words of 64 bits from the memory at *address*."""
    return memoryview(_read_memory(address, 8 * count)).cast("Q")


def objects_at(addresses: list[int]) -> list[Any]:
    """Return the objects at *addresses*. All of them must be alive."""
    found: list[Any] = (ctypes.py_object * len(addresses)).from_buffer(array.array("Q", addresses))[:]
    return found


def body_of(thing: Any) -> bytes:
    """Return the fields of an object of a C class."""
    found: bytes = _read_memory(id(thing) + object.__basicsize__, type(thing).__basicsize__ - object.__basicsize__)
    return found


def exchange_bodies(one: Any, other: Any, kind: type) -> None:
    """Exchange the fields that two objects have from the C class *kind*. No field may point into its own object."""
    size = kind.__basicsize__ - object.__basicsize__
    first, second = body_of(one)[:size], body_of(other)[:size]
    ctypes.memmove(id(one) + object.__basicsize__, second, size)
    ctypes.memmove(id(other) + object.__basicsize__, first, size)


def mark_finalized(thing: Any) -> None:
    """Make Python believe that the finalizer of *thing*, which the garbage collector tracks, has run."""
    ctypes.c_size_t.from_address(id(thing) - ctypes.sizeof(_WORD)).value |= 1  # the lowest bit before the object


def replace_callback(reference: Any, callback: Function) -> None:
    """Give a weak reference that has a callback another one."""
    old = reference.__callback__
    _c_function("Py_IncRef", None, ctypes.py_object)(callback)
    _WORD.from_address(id(reference) + object.__basicsize__ + ctypes.sizeof(_WORD)).value = id(callback)
    _c_function("Py_DecRef", None, ctypes.py_object)(old)


def raise_in_thread(thread: int, kind: type[BaseException]) -> None:
    """Make another thread raise an exception when it next runs Python code."""
    _raise_in(thread, id(kind))
