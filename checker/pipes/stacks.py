"""Names the exception of a program by its type and function, for the signature of a failure."""

from __future__ import annotations

import re
from typing import Final

from checker.model.describing.tracebacks import exception_name, leading_words

_TYPE: Final = re.compile(r"(?:[\w$]+\.)+[A-Z][\w$]*(?=:|$)|\w+(?:Error|Exception)\b")
_PYTHON_FRAME: Final = re.compile(r'File ".+", line \d+, in (.+)')
_FRAME: Final = re.compile(
    r"""  .+?:\d+\ in\ (.+)                   # our SDKs
        | at\ (?:async\ )?([^\s(]+)\ ?\(.*\)  # Java and JavaScript
        | (\S+\.[^\s(]+)\([^()]*\)            # Go
        | (?:\d+:\ )?(<?\w+::.+)              # Rust
    """,
    re.VERBOSE,
)
# Compilers number closures by their position in the source.
_GENERATED: Final = re.compile(
    r"""  \.(?:func|gowrap|deferwrap)\d+(?:\.\d+)* | -range\d+ | \[\.\.\.\] | ^\S*/  # Go
        | lambda\$ | \$\d+                                                           # Java
    """,
    re.VERBOSE,
)
_RUNTIME: Final = re.compile(r"(?:runtime|log|java|jdk)[./]|<?(?:std|core|alloc|__rustc)::")


def exception_in(error: str, stack: str) -> str:
    """Return a name such as `java.lang.IllegalStateException in raft.Log.get` for *error* with its *stack*.

    A panic has no type, so the first words of its message take that place.
    """
    lines = [line.strip() for line in stack.splitlines()]
    functions = [frame[1] for frame in map(_PYTHON_FRAME.fullmatch, reversed(lines)) if frame]
    functions = functions or ["".join(frame.groups("")) for frame in map(_FRAME.fullmatch, lines) if frame]
    root_cause = error.rpartition("; caused by ")[2]
    kind = _TYPE.match(root_cause)
    own = [function for function in functions if not _RUNTIME.match(function)]
    names = [_rust_name(function) if ".rs:" in stack else _GENERATED.sub("", function) for function in own]
    return exception_name(kind[0] if kind else leading_words(root_cause), [name for name in names if name])


def _rust_name(function: str) -> str:
    """Return `get` for `kv::Log<T>::get::{closure#1}`. Builds with little debug information have no longer names."""
    function, count = function.replace("->", ""), 1
    while count:
        function, count = re.subn(r"<[^<>]*>|::h[0-9a-f]{16}$", "", function)
    return next((name for name in reversed(function.split("::")) if name.isidentifier()), "")


def exception_in_log(lines: list[str]) -> str:
    """Return the name of the exception that has ended a program. The *lines* of its log begin with the report."""
    error, *stack = lines
    if error.startswith("Traceback"):
        error = lines[-1]
    elif " panicked at " in error and stack:
        error = f"panic: {stack.pop(0)}"
    return exception_in(re.sub(r'^Exception in thread ".*?" ', "", error), "\n".join(stack))
