"""Finds the lines that never ran on CPython 3.11, which has no `sys.monitoring`.

A trace function would slow down every step, and a sample of the runs would miss rare lines. But the interpreter keeps a
record anyway: the first execution of an adaptive instruction (PEP 659), such as a call or the read of an attribute,
changes its inline cache for good. A line never ran if each path to it passes such an instruction that is untouched.

The result errs in one direction only. A branch without an adaptive instruction, such as a bare `return`, counts as run
once its condition has run. Code under a trace function leaves the caches as they are, so the caller names those lines.
"""

from __future__ import annotations

import dis
from collections.abc import Iterable, Set
from functools import cache
from types import CodeType
from typing import Any, Final

from checker.objects.ground.raw_memory import is_quickened

# CALL is missing, because a specialized PRECALL skips it.
_ADAPTIVE: Final = {
    *("LOAD_ATTR", "LOAD_GLOBAL", "LOAD_METHOD", "STORE_ATTR", "STORE_SUBSCR"),
    *("BINARY_OP", "BINARY_SUBSCR", "COMPARE_OP", "PRECALL", "UNPACK_SEQUENCE"),
}
_ENDS: Final = ("RETURN_VALUE", "RAISE_VARARGS", "RERAISE", "JUMP_FORWARD", "JUMP_BACKWARD")  # these are prefixes
_NEVER_RAISE: Final = {
    *("NOP", "EXTENDED_ARG", "LOAD_CONST", "STORE_FAST", "PUSH_NULL", "POP_TOP", "COPY", "SWAP", "KW_NAMES"),
    *("BUILD_LIST", "BUILD_TUPLE", "BUILD_CONST_KEY_MAP", "LOAD_CLOSURE", "MAKE_FUNCTION", "PUSH_EXC_INFO"),
}


class _FlowGraph:
    """The instructions of *code*, which are numbered from 0, and the successors of each."""

    def __init__(self, code: CodeType) -> None:
        bytecode: Any = dis.Bytecode(code)  # its exception table is not documented
        self.steps: list[dis.Instruction] = list(bytecode)
        self.lines = [(step.positions and step.positions.lineno) or 0 for step in self.steps]
        self.adaptive = {at: step.offset for at, step in enumerate(self.steps) if step.opname in _ADAPTIVE}
        numbers = {step.offset: at for at, step in enumerate(self.steps)}
        self._successors = [
            [at + 1] * (not step.opname.startswith(_ENDS))
            + ([numbers[step.argval]] if step.opcode in dis.hasjrel else [])
            + [numbers[entry.target] for entry in bytecode.exception_entries if entry.start <= step.offset < entry.end]
            for at, step in enumerate(self.steps)
        ]
        self.falls_through = {at for at, step in enumerate(self.steps) if step.opname in _NEVER_RAISE}
        arguments = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        for name in {*code.co_varnames, *code.co_cellvars}:
            unbound = self.reachable(
                [0] * (name not in arguments) + self._uses("DELETE", name), self._uses("STORE", name)
            )
            self.falls_through.update(at for at in self._uses("LOAD", name) if at not in unbound)

    def _uses(self, verb: str, variable: str) -> list[int]:
        names = f"{verb}_FAST", f"{verb}_DEREF"
        return [at for at, step in enumerate(self.steps) if step.opname in names and step.argval == variable]

    def reachable(self, starts: Iterable[int], barriers: Iterable[int]) -> set[int]:
        """Return the instructions to which a path without *barriers* leads from *starts*."""
        found, waiting, closed = set[int](), list(starts), set(barriers)
        while waiting:
            if (at := waiting.pop()) not in found and at not in closed:
                found.add(at)
                waiting += self._successors[at]
        return found


_graph_of: Final = cache(_FlowGraph)


def possible_lines(code: Any, traced: Set[int]) -> set[int]:
    """Return the lines of *code* that may have run since `quicken_at_first_call`. The *traced* lines have run."""
    if not is_quickened(code):
        return set()
    graph, live, names = _graph_of(code), code._co_code_adaptive, vars(dis)["_all_opname"]
    proven = traced | {
        graph.lines[at]
        for at, offset in graph.adaptive.items()
        if not names[live[offset]].endswith("_ADAPTIVE") or any(live[offset + 2 : offset + 4])
    }
    untouched = set()
    for at, line in reversed(list(enumerate(graph.lines))):
        if line not in proven and (at in graph.adaptive or (at in graph.falls_through and at + 1 in untouched)):
            untouched.add(at)
    starts = [0, *(at for at, line in enumerate(graph.lines) if line and line in proven)]
    return {graph.lines[at] for at in graph.reachable(starts, untouched)}
