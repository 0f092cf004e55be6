"""Redirects functions of Python itself to the node whose step runs.

A function is changed in place, so every reference to it follows: a name in any module, a default argument, a callback
that a C extension keeps. Setting attributes of modules would miss most of these, and Python announces neither clocks
nor `os.stat` to audit hooks.

A redirect lasts for the rest of the process. It acts only in the thread of a step, while the step runs. Every other
caller gets the original function.
"""

from __future__ import annotations

import gc
import types
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from threading import get_ident, get_native_id
from typing import Any, Final, NamedTuple, NoReturn, cast

from checker.engine.garbage import FREEZER
from checker.objects.ground.dispatch import set_dispatch
from checker.objects.ground.raw_memory import MISMATCH, builtin_patch, constructor_of, copy_builtin, while_mutable

Function = Callable[..., Any]


class Running:
    """The step that runs now. `thread` is None between steps."""

    __slots__ = ("node", "thread", "watch")
    node: Any  # a Node, whose module needs this one
    watch: Callable[[Any, str, Any], None]  # makes an object of Python itself part of each node: see `Variables.watch`

    def __init__(self) -> None:
        self.thread: int | None = None

    def set_thread(self, thread: int | None) -> None:
        """Put the caller, whose identity is *thread*, into the step, or take it out. Its system calls follow."""
        set_dispatch(thread is not None)
        self.thread = thread

    @property
    def is_here(self) -> bool:
        """Check whether the caller is part of a step."""
        return self.thread == real_thread()


class Redirection(NamedTuple):
    """A change of a function or an attribute that can be made and undone at any time."""

    make: Callable[[], object]
    undo: Callable[[], object]


class StandIn:
    """An object that `isinstance` and pickle take for one of the class `REAL`."""

    REAL: type
    __class__ = property(lambda self: self.REAL)  # unittest.mock does the same

    def __reduce_ex__(self, _protocol: object) -> NoReturn:
        raise TypeError(f"cannot pickle {self.REAL.__name__!r} instances")


RUNNING: Final = Running()
_REPLACEMENTS: Final[dict[int, Function]] = {}  # by the address of the redirected function
_ORIGINALS: Final[dict[int, tuple[Function, Function]]] = {}  # the redirected function and its original, by address
_ABSENT: Final = object()


@contextmanager
def outside() -> Iterator[None]:
    """Give the caller the real world, in the middle of a step."""
    thread = RUNNING.thread
    is_here = thread == real_thread()
    if is_here:
        RUNNING.set_thread(None)
    try:
        yield
    finally:
        if is_here:
            RUNNING.set_thread(thread)


def note_run_gap(gap: str) -> None:
    """Record on the running node that its run has used something which is not modelled exactly."""
    RUNNING.node._note_run_gap(gap)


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
    if value is _ABSENT:
        while_mutable(kind, delattr, name)
    else:
        while_mutable(kind, setattr, name, value)
    if vars(kind).get(name, _ABSENT) is not value:
        # Newer CPythons keep the attributes of some C classes, such as `datetime`, in a dict of the interpreter.
        # `setattr` has cleared the caches of the class, but has written to another dict.
        namespace_of(kind)[name] = value
        if value is _ABSENT:
            del namespace_of(kind)[name]


def _copy_of(function: Any) -> Function:
    """Return a function that stays as *function* is now."""
    if isinstance(function, types.FunctionType):
        copy = types.FunctionType(
            function.__code__, function.__globals__, None, function.__defaults__, function.__closure__
        )
        copy.__kwdefaults__ = function.__kwdefaults__
        return copy
    return copy_builtin(function)


# Return the identity of the calling thread. Within a step, `get_ident` may give that of one of the node's threads.
real_thread: Final[Callable[[], int]] = get_ident if MISMATCH else _copy_of(get_ident)
native_thread: Final[Callable[[], int]] = get_native_id if MISMATCH else _copy_of(get_native_id)


def _in_place(function: Any, switch: Function) -> Redirection:
    if isinstance(function, types.FunctionType):
        return _change_python(function, switch)
    return Redirection(*builtin_patch(function, switch))


def redirect_method(kind: type, name: str, replacement: Function) -> None:
    """Redirect a method that *kind* has or inherits from a C class."""
    _set(kind, name, _switch(getattr(kind, name), replacement))


def redirect_class_method(kind: type, name: str, replacement: Function) -> None:
    """Redirect a class method of a C class. *replacement* gets the class first."""
    _set(kind, name, classmethod(_switch(vars(kind)[name], replacement)))


def redirect_constructor(kind: type, replacement: Function) -> Function:
    """Make steps call *replacement* in place of the C class *kind*. Return the original. A subclass stays as it is."""
    real = constructor_of(kind)

    def new(made: type, /, *given: Any, **named: Any) -> Any:
        return replacement(*given, **named) if made is kind else real(made, *given, **named)

    _set(kind, "__new__", staticmethod(_switch(real, new)))
    return partial(real, kind)


def namespace_of(kind: type) -> dict[str, Any]:
    """Return the dict behind `vars(kind)`."""
    namespace: dict[str, Any] = gc.get_referents(vars(kind))[0]
    return namespace


def referrers(*things: Any) -> list[Any]:
    """Return the objects that refer to *things*, also those that `gc.freeze` has hidden.

    Python can freeze only all objects at once, so the objects that are younger than a caller's freeze join it.
    """
    was_frozen = not FREEZER.is_on and gc.get_freeze_count() > 0  # a freeze within a step would hide its new objects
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
