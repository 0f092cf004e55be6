"""Reads the stack of a waiting thread, so that two states with threads can be compared.

Python shows where a frame stands, and its variables. It does not show the values that the frame computes with: the
iterator of a `for` loop, or the old `self.total` in `self.total = self.total + ask()`. So this module reads a frame's
memory. The bytecode says how many of its slots are in use.

A function in C can keep values too, as `sum` does in `sum(ask(peer) for peer in peers)`. Nothing can read them, so such
a stack equals no other one.
"""

from __future__ import annotations

import contextvars
import dis
import functools
import inspect
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple, TypeVar

from checker.model.introspection import frames_from
from checker.objects.ground.raw_memory import CAN_READ_FRAMES, FrameSlots
from checker.objects.ground.redirects import original
from checker.objects.memory.holders import CACHE
from checker.objects.memory.key_parts import Marker
from checker.objects.memory.paths import identity

EMPTY: Final = Marker("empty slot")
_ENDS: Final = frozenset(
    {"RETURN_VALUE", "RAISE_VARARGS", "RERAISE", "JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT"}
)
_CALLS: Final = frozenset({"CALL", "CALL_KW", "CALL_FUNCTION_EX"})
# The other instructions that call Python code and keep nothing meanwhile, with the number of values that they pass.
_OPERANDS: Final = {
    **dict.fromkeys(("FOR_ITER", "WITH_EXCEPT_START"), 0),
    **dict.fromkeys(("LOAD_ATTR", "GET_ITER", "SEND", "DELETE_ATTR"), 1),
    **dict.fromkeys(("STORE_ATTR", "BINARY_OP", "DELETE_SUBSCR"), 2),
    "IMPORT_NAME": 2,
    "STORE_SUBSCR": 3,
}
_PLAIN_ITERATORS: Final = (types.GeneratorType, enumerate, type(iter(int, 0)))
_ITERATOR_SLOT: Final = -1 if sys.version_info < (3, 15) else -2  # from Python 3.15 on, an index follows the iterator
_PLAIN_CALLERS: Final = (next, getattr, setattr, contextvars.Context.run, types.GeneratorType.send)
_SUSPENDS: Final = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
# The frames of these modules only pass a call on. The scheduler's own frames have nothing that its threads lack.
_SKIPPED: Final = frozenset(
    {
        *(f"checker.objects.ground.{name}" for name in ("redirects", "loans")),
        *(f"checker.objects.runtimes.threads.{name}" for name in ("scheduler", "thread", "tracing")),
    }
)
_PASSING_ON: Final[set[int]] = set()  # the addresses of code
# The keys are addresses too, because Python computes the hash of code each time, with that of all code within it.
_LAYOUTS: Final[dict[int, tuple[types.CodeType, tuple[int, dict[int, StackPosition]]]]] = {}
_MOST_LAYOUTS: Final = 4096
# A frame that is nobody's argument has so many references: its own, and a variable. That of `getrefcount` is
# borrowed. Counting them is much faster than reading the arguments.
_UNPASSED: Final = 2

AnyFunction = TypeVar("AnyFunction", bound=Callable[..., Any])


class StackPosition(NamedTuple):
    """An instruction of a function. It begins with `depth` values, and `kept` of them stay while it calls.

    `kept` is None if the instruction may hide something.
    """

    offset: int
    name: str
    depth: int
    kept: int | None


def passes_on(function: AnyFunction) -> AnyFunction:
    """Leave the frames of *function* out of stacks. Their callers and callees must have all that decides anything."""
    _PASSING_ON.add(identity(function.__code__))
    return function


def offset_of(frame: types.FrameType) -> int:
    """Return the instruction at which *frame* stands. `f_lasti` itself changes when Python specializes the code."""
    position = _layout_of(frame.f_code)[1].get(frame.f_lasti)
    return frame.f_lasti if position is None else position.offset


def read_stack(innermost: types.FrameType | None) -> tuple[list[Any], bool]:
    """Return the position, the variables and the values of each frame, and whether they say all.

    Each frame must be calling another one, or be in the scheduler.
    """
    parts: list[Any] = []
    is_complete, inner, is_at_line = True, None, False
    if not CAN_READ_FRAMES:
        return parts, innermost is None
    for frame in frames_from(innermost):
        code = frame.f_code
        if not (is_skipped := is_passing_on(frame, code)):
            is_complete &= _read_frame(frame, code, inner, is_at_line, parts)
        inner, is_at_line = frame, is_skipped and code.co_name == "on_line"
    return parts, is_complete


def is_passing_on(frame: types.FrameType, code: types.CodeType) -> bool:
    """Check whether *frame*, which runs *code*, only passes a call on."""
    module = frame.f_globals.get("__name__")
    return module in _SKIPPED or identity(code) in _PASSING_ON or code.co_filename == "<redirect>"


def next_instruction(frame: types.FrameType) -> StackPosition | None:
    """Return the instruction that a traced *frame* is about to execute. Python reports only its first prefix."""
    positions, offset = _layout_of(frame.f_code)[1], frame.f_lasti
    while (position := positions.get(offset)) is not None and position.name == "EXTENDED_ARG":
        offset += 2
    return position


def operands(frame: types.FrameType, position: StackPosition) -> list[Any]:
    """Return the values with which a traced *frame* begins the instruction *position*. An empty slot gives None."""
    first = _layout_of(frame.f_code)[0]
    return FrameSlots(frame, end := first + position.depth).values(first, end, None)


def top_slots(code: types.CodeType) -> Iterator[tuple[dis.Instruction, int]]:
    """Yield each instruction that can be reached, with the slot of its last operand."""
    steps = list(dis.get_instructions(code))
    depths, first = _depths(code, steps), _count_variables(code)
    return ((step, first + depths[step.offset] - 1) for step in steps if step.offset in depths)


def _count_variables(code: types.CodeType) -> int:
    return len({*code.co_varnames, *code.co_cellvars}) + len(code.co_freevars)


def _has_argument(frame: types.FrameType, value: object) -> bool:
    code, variables = frame.f_code, frame.f_locals
    return any(variables.get(name) is value for name in code.co_varnames[1 : code.co_argcount])


def runs_for_signal(frame: types.FrameType | None) -> bool:
    """Check whether *frame* is within the handler of a signal, which gets the frame that it has interrupted.

    A signal comes at any time, so it must not decide where a thread dozes or is preempted.
    """
    while frame is not None and frame.f_trace is None:
        caller = frame.f_back
        if caller and sys.getrefcount(caller) > _UNPASSED and _has_argument(frame, caller):
            return True
        frame = caller
    return False


def _read_frame(frame: Any, code: types.CodeType, inner: Any, is_at_line: bool, parts: list[Any]) -> bool:
    """Add the contents of *frame*, which has called *inner*, to *parts*. Return whether they say all."""
    variables, positions = _layout_of(code)
    position = positions.get(frame.f_lasti)
    if position is None or inner is None or inner.f_code.co_name == "__del__":  # then a slot may have a dead object
        return False
    slots = FrameSlots(frame, variables + position.depth)
    kept = position.depth if is_at_line else position.kept
    end = variables + (kept or 0)
    values = slots.values(0, end, EMPTY)
    parts += (code, position.offset, len(values), *values)
    if kept is None or is_at_line:
        return is_at_line
    if position.name == "FOR_ITER":
        kind = type(values[_ITERATOR_SLOT])
        return kind in _PLAIN_ITERATORS or _runs(getattr(kind, "__next__", None), inner)
    if position.name not in _CALLS or not slots.is_in_c_call(end):
        return True
    function = next(one for one in slots.values(end, end + 2, EMPTY) if one is not EMPTY)
    return _keeps_nothing(function, inner) or _is_first_argument(function, inner)


def _is_first_argument(thing: Any, frame: types.FrameType) -> bool:
    """Check whether *frame* was called with *thing*. A method or `partial` puts that into the slot of the function."""
    code = frame.f_code
    if not code.co_argcount and not (code.co_flags & inspect.CO_VARARGS and not code.co_kwonlyargcount):
        return False
    (first,) = FrameSlots(frame, 1).values(0, 1, EMPTY)
    if type(first) is types.CellType and first != types.CellType():
        first = first.cell_contents
    if not code.co_argcount and type(first) is tuple and first:
        first = first[0]
    return first is thing and not code.co_flags & _SUSPENDS


def _keeps_nothing(function: Any, inner: types.FrameType) -> bool:
    """Check whether a call of *function* has no value beside those in the frame of *inner*."""
    while type(function) in (types.MethodType, functools.partial, CACHE):
        function = getattr(function, "__func__", None) or getattr(function, "func", None) or function.__wrapped__
    if type(function) is types.FunctionType or any(function is one for one in _PLAIN_CALLERS):
        return True
    if function is print:  # only the end of its line can make a program's thread wait
        return inner.f_code.co_qualname.startswith("TextPipeFile.")
    if type(function) is types.BuiltinFunctionType:
        return original(function) is not function or type(function.__self__) is contextvars.Context
    makers = (function.__init__, function.__new__) if isinstance(function, type) else ()  # type: ignore[misc]  # of a class
    return any(_runs(one, inner) for one in (type(function).__call__, *makers))


def _runs(function: Any, frame: types.FrameType) -> bool:
    return getattr(function, "__code__", None) is frame.f_code


def _layout_of(code: types.CodeType) -> tuple[int, dict[int, StackPosition]]:
    """Return the number of variables of *code*, and its instruction for each value that `f_lasti` can have."""
    known = _LAYOUTS.get(identity(code))
    if known is None:
        if len(_LAYOUTS) >= _MOST_LAYOUTS:
            _LAYOUTS.clear()
        known = _LAYOUTS[identity(code)] = code, _read_layout(code)
    return known[1]


def _read_layout(code: types.CodeType) -> tuple[int, dict[int, StackPosition]]:
    steps = list(dis.get_instructions(code))
    depths, positions = _depths(code, steps), dict[int, StackPosition]()
    ends = [step.offset for step in steps[1:]] + [len(code.co_code)]
    for place, step in enumerate(steps):
        if step.offset in depths:
            depth = depths[step.offset]
            if step.opname in _CALLS:
                kept: int | None = depth + _effect(step, jump=False) - 1
            else:
                kept = depth - _OPERANDS[step.opname] if step.opname in _OPERANDS else None
            position = StackPosition(step.offset, step.opname, depth, kept)
            positions |= dict.fromkeys(range(step.offset, ends[place], 2), position)
    return _count_variables(code), positions


def _depths(code: types.CodeType, steps: list[dis.Instruction]) -> dict[int, int]:
    """Return the number of values before each instruction that can be reached, by its offset."""
    places = {step.offset: place for place, step in enumerate(steps)}
    handlers = dis.Bytecode(code).exception_entries  # type: ignore[attr-defined]  # it is not documented
    waiting, depths = [(0, 0), *((one.target, one.depth + one.lasti + 1) for one in handlers)], {}
    while waiting:
        offset, depth = waiting.pop()
        if offset not in depths:
            depths[offset], step = depth, steps[places[offset]]
            if step.opcode in dis.hasjrel:
                waiting.append((step.argval, depth + _effect(step, jump=True)))
            if step.opname not in _ENDS:
                waiting.append((steps[places[offset] + 1].offset, depth + _effect(step, jump=False)))
    return depths


def _effect(step: dis.Instruction, *, jump: bool) -> int:
    return 1 if step.opname == "RETURN_GENERATOR" else dis.stack_effect(step.opcode, step.arg, jump=jump)
