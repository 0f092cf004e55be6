"""Follows the instructions of the running thread for as long as they only read.

A loop that only reads changes nothing but its stack and its locks, so `polling.py` needs no snapshot to compare it with
itself. Each instruction and each function that is not listed here counts as a write. That is always safe.

Two snapshots would show an idle loop too. But they grow with the node, and each step of another thread would need them
again.
"""

from __future__ import annotations

import inspect
import sys
import types
from itertools import filterfalse, takewhile
from typing import Any, Final

from checker.model.introspection import frames_from
from checker.objects.ground.clock import INSTANTS
from checker.objects.ground.redirects import replacement_of
from checker.objects.ground.values import ATOMS
from checker.objects.runtimes.threads.call_sites import is_own_frame
from checker.objects.runtimes.threads.stacks import is_passing_on, next_instruction, operands, runs_for_signal

MOST_INSTRUCTIONS: Final = 5_000  # a traced one takes some fifty times as long

# Python code that these instructions call, such as a property, is followed too. The names are prefixes.
_READS: Final = (
    *("LOAD_", "STORE_FAST", "POP_", "PUSH_", "COPY", "SWAP", "JUMP_", "NOP", "NOT_TAKEN", "RESUME"),
    *("COMPARE_OP", "IS_OP", "UNARY_NOT", "TO_BOOL", "RETURN_", "RAISE_VARARGS", "RERAISE", "CHECK_EXC_MATCH"),
)
_CALLS: Final = ("CALL", "CALL_KW")
_VALUES: Final = ATOMS | INSTANTS
_EXIT_METHOD: Final = -5  # among the operands of WITH_EXCEPT_START
# These functions of raftframe change at most the scheduler's claims and the clock, unless they suspend their thread.
LOOKS: Final[set[types.CodeType]] = set()  # `primitives.install` adds their code


class ReadOnlyTrace:
    """Traces the running thread from within a poll, until `stop` or its first write. Until then, it `is_on`.

    It never begins beside another trace function, such as that of a debugger.
    """

    def __init__(self) -> None:
        self.is_on = sys.gettrace() is None
        self._left = MOST_INSTRUCTIONS
        self._own_call: types.FrameType | None = None  # the outermost frame of a call whose code is not followed
        self._is_look = False  # that call has reached one of `LOOKS`
        self._may_leave = True  # Python has reported an instruction of the running frame; some versions miss frames
        frames = list(frames_from(sys._getframe()))
        for frame in reversed(list(takewhile(is_own_frame, frames))):
            self._enter_own(frame)
        if self.is_on:
            for frame in filterfalse(is_own_frame, frames):
                self._follow(frame)
            sys.settrace(self._on_call)

    def stop(self) -> None:
        """End the trace. The thread must do so before it waits, since all greenlets share one trace function."""
        if self.is_on:
            self.is_on, self._own_call = False, None
            if sys.gettrace() == self._on_call:  # an interruption of the step may have taken its place
                sys.settrace(None)
            for frame in frames_from(sys._getframe()):
                if frame.f_trace == self._on_event:
                    frame.f_trace, frame.f_trace_lines, frame.f_trace_opcodes = None, True, False

    def _follow(self, frame: types.FrameType) -> None:
        frame.f_trace, frame.f_trace_lines, frame.f_trace_opcodes = self._on_event, False, frame is not self._own_call

    def _on_call(self, frame: types.FrameType, _event: str, _argument: Any) -> None:
        if self._is_look or runs_for_signal(frame):
            return
        if self._own_call is not None or is_own_frame(frame):
            self._enter_own(frame)
            return
        code = frame.f_code  # a call allocates its cells and packed arguments, so equal stacks would differ
        if not self._may_leave or code.co_cellvars or code.co_flags & (inspect.CO_VARARGS | inspect.CO_VARKEYWORDS):
            self.stop()
        else:
            self._follow(frame)
            self._may_leave = False

    def _enter_own(self, frame: types.FrameType) -> None:
        if self.is_on and not self._is_look:
            if self._own_call is None:
                self._own_call = frame
                self._follow(frame)
            self._is_look = frame.f_code in LOOKS
            if not (self._may_leave and (self._is_look or is_passing_on(frame, frame.f_code))):
                self.stop()

    def _on_event(self, frame: types.FrameType, event: str, _argument: Any) -> None:
        self._left -= 1
        if event == "return":
            is_read = self._is_look if frame is self._own_call else self._may_leave
            is_read &= bool(frame.f_back and frame.f_back.f_trace)
            self._own_call, self._is_look = None, False
        else:
            is_read = event == "exception" or _only_reads(frame)
        self._may_leave = event != "return"
        if not (is_read and self._left):
            self.stop()


def _only_reads(frame: types.FrameType) -> bool:
    """Check whether the next instruction of *frame* leaves all objects as they are."""
    position = next_instruction(frame)
    if position is None:
        return False
    name = position.name
    if name.startswith(_READS):
        return True
    values = operands(frame, position)
    if name in _CALLS:
        function = next(one for one in values[position.kept :] if one is not None)
        return function is len or _is_python(function) or replacement_of(function) is not None
    if name == "WITH_EXCEPT_START":
        return _is_python(values[_EXIT_METHOD])
    return name == "BINARY_OP" and _VALUES.issuperset(map(type, values[-2:]))


def _is_python(function: Any) -> bool:
    return type(function.__func__ if type(function) is types.MethodType else function) is types.FunctionType
