"""Reads the stack of a waiting thread, so that two states with threads can be compared.

Python shows where a frame stands, and its variables. It does not show the values that the frame computes with at the
moment: the iterator of a `for` loop, or the old `self.total` in `self.total = self.total + ask()`. So a stack counts as
read only if the source of each frame shows that it has no such value. Any other stack equals no other one.
"""

from __future__ import annotations

import ast
import inspect
import itertools
import linecache
import sys
import types
from collections.abc import Iterator
from functools import lru_cache
from typing import Any, Final, NamedTuple

from checker.objects.ground.redirects import outside

# The functions of these modules wait with nothing but their variables.
_TRUSTED: Final = ("checker.", "threading.", "queue.", "concurrent.futures.", "asyncio.runners.")
_SUSPENDS: Final = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR | inspect.CO_GENERATOR
# The parts of expressions and statements during which Python keeps no value, by class and field.
_KEEPS_NOTHING: Final[dict[type, tuple[str, ...]]] = {
    **dict.fromkeys((ast.Expr, ast.Assign, ast.AnnAssign, ast.Return, ast.NamedExpr), ("value",)),
    **dict.fromkeys((ast.If, ast.While), ("test", "body", "orelse")),
    ast.UnaryOp: ("operand",),
    ast.BoolOp: ("values",),
    ast.Compare: ("left",),
    ast.Try: ("body", "orelse"),
    ast.With: ("body",),
}


class PlainCall(NamedTuple):
    """A call of the function *name*. Meanwhile its frame keeps no value, or only a *method* of `self`."""

    name: str
    method: str = ""


def frames_of(stack: Any) -> Iterator[types.FrameType]:
    """Yield the frames of a greenlet that waits, the innermost first."""
    frame = stack.gr_frame
    while frame is not None:
        yield frame
        frame = frame.f_back


def read_stack(stack: Any) -> tuple[Any, ...]:
    """Return the position and the variables of each frame. If they do not say all, the greenlet itself is added."""
    parts: list[Any] = []
    is_complete, inner = True, None
    for frame in frames_of(stack):
        variables = _variables_of(frame)
        parts += (frame.f_code, frame.f_lasti, *itertools.chain.from_iterable(variables.items()))
        is_complete = is_complete and _hides_nothing(frame, variables, inner)
        inner = frame
    return (*parts, None if is_complete else stack)


def _variables_of(frame: types.FrameType) -> dict[str, Any]:
    shown = frame.f_locals
    variables = dict(shown)
    if sys.version_info < (3, 13) and frame.f_code.co_flags & inspect.CO_OPTIMIZED:
        shown.clear()  # the frame keeps this copy, which would keep the objects alive
    return variables


def _hides_nothing(frame: types.FrameType, variables: dict[str, Any], inner: types.FrameType | None) -> bool:
    """Check whether *frame* has no value but its variables, and has called *inner* with no C function between them."""
    if f"{frame.f_globals.get('__name__')}.".startswith(_TRUSTED):
        return True
    call = None if frame.f_code.co_flags & _SUSPENDS else _plain_call(frame.f_code, frame.f_lasti)
    if call is None or inner is None or (call.method and not _is_method(variables.get("self"), call.method)):
        return False
    function = variables.get(call.name) or frame.f_globals.get(call.name)
    return call.name == inner.f_code.co_name or getattr(function, "__code__", None) is inner.f_code


def _is_method(owner: Any, name: str) -> bool:
    return name not in getattr(owner, "__dict__", ()) and type(getattr(type(owner), name, None)) is types.FunctionType


@lru_cache(maxsize=4096)
def _plain_call(code: types.CodeType, offset: int) -> PlainCall | None:
    """Return the call that *code* makes at *offset*. Return None if it keeps a value meanwhile."""
    _, end_line, _, end_column = next(itertools.islice(code.co_positions(), offset // 2, None))
    with outside():
        source = "".join(linecache.getlines(code.co_filename))
    return _plain_calls(source).get((end_line, end_column))


@lru_cache(maxsize=16)
def _plain_calls(source: str) -> dict[tuple[int | None, int | None], PlainCall]:
    """Return each call in *source* during which no value is kept, by the place where it ends."""
    functions = [one for one in ast.walk(ast.parse(source)) if isinstance(one, ast.FunctionDef | ast.Lambda)]
    parts: list[Any] = [function.body for function in functions]
    found: dict[tuple[int | None, int | None], PlainCall] = {}
    for part in parts:
        if isinstance(part, list):
            parts += part
        elif isinstance(part, ast.Call):
            found |= _with_argument(part)
        elif not isinstance(part, ast.With) or all(map(_is_named, part.items)):
            parts += [getattr(part, field) for field in _KEEPS_NOTHING.get(type(part), ())]
    return found


def _with_argument(call: ast.Call) -> dict[tuple[int | None, int | None], PlainCall]:
    """Return *call*, and in `self.handle(inbox.get())` also the inner one."""
    found = {(call.end_lineno, call.end_col_offset): PlainCall(_name_of(call))}
    match call:
        case ast.Call(ast.Attribute(ast.Name("self")), [ast.Call() as inner] | [ast.Starred(ast.Call() as inner)]):
            found[inner.end_lineno, inner.end_col_offset] = PlainCall(_name_of(inner), _name_of(call))
    return found


def _name_of(call: ast.Call) -> str:
    return str(getattr(call.func, "id", None) or getattr(call.func, "attr", ""))


def _is_named(item: ast.withitem) -> bool:
    """Check whether a variable or an attribute has the object of a `with` statement, which the frame keeps."""
    return isinstance(item.context_expr, ast.Name | ast.Attribute)
