"""Records the calls, lines and results of a user's property with a trace function."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from types import CodeType, FrameType
from typing import Any, Final

from attrs import Factory, define

from checker.model.describing.statements import function_source
from checker.model.describing.tracebacks import constants_of, is_users

EXPRESSION_FILE: Final = "<part of a property>"


@define
class TracedCall:
    """A call in the user's code, by the instruction at `offset` of its `caller`. A generator has many `results`.

    `module` has its globals. `variables` has its locals before each of its `lines`, but only in the outermost
    function.
    """

    code: CodeType
    module: dict[str, Any]
    caller: TracedCall | None = None
    offset: int = 0
    lines: list[int] = Factory(list)
    results: list[object] = Factory(list)
    variables: list[dict[str, Any]] = Factory(list)

    @property
    def is_helper(self) -> bool:
        """False within a method: whether a node's method runs depends on the search, which may know its result."""
        caller = self.caller
        is_function = self.code.co_varnames[:1] != ("self",)
        return is_function and caller is not None and (caller.caller is None or caller.is_helper)

    @property
    def site(self) -> str:
        """The call as its caller writes it."""
        return "" if self.caller is None else function_source(self.caller.code).call_at(self.offset)

    @property
    def name(self) -> str:
        """The call, after the function if it comes from a variable."""
        name, site = function_source(self.code).name, self.site
        return site if f"{name}(" in site else f"{name} by {site}".removesuffix(" by ")


def trace_calls(function: Callable[..., object], arguments: Sequence[object]) -> tuple[list[TracedCall], list[object]]:
    """Call *function*. Return the calls in the user's code, and the constants and tables that they name."""
    calls: dict[FrameType, TracedCall] = {}
    constants: dict[CodeType, list[object]] = {}

    def on_call(frame: FrameType, _event: str, _value: object) -> Any:
        if not is_users(frame) and (calls or frame.f_code.co_filename != EXPRESSION_FILE):
            return None
        code, outer = frame.f_code, frame.f_back
        while outer is not None and outer not in calls:
            outer = outer.f_back
        if outer is None and calls:  # a finalizer of the first call, or a node's own stack
            return None
        caller, offset = (calls[outer], outer.f_lasti) if outer else (None, 0)
        call = calls.setdefault(frame, TracedCall(code, frame.f_globals, caller, offset))
        if code not in constants and (call.caller is None or call.is_helper):
            constants[code] = constants_of(frame)
        return on_event

    def on_event(frame: FrameType, event: str, value: Any) -> Any:
        if event == "line":
            calls[frame].lines.append(frame.f_lineno)
            if (caller := calls[frame].caller) is None or caller.code.co_filename == EXPRESSION_FILE:
                calls[frame].variables.append({**frame.f_locals})
        else:
            calls[frame].results.append(value if event == "return" else getattr(value[1], "args", ()))
        return on_event

    before, was_collecting = sys.gettrace(), gc.isenabled()
    gc.disable()  # its callbacks and finalizers would look like calls of the function
    sys.settrace(on_call)
    try:
        with suppress(Exception):  # the first call has given the verdict
            function(*arguments)
    finally:
        sys.settrace(before)
        if was_collecting:
            gc.enable()
    return [*calls.values()], [*constants.values()]
