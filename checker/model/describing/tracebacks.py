"""Tells how an exception came about: the calls in the user's code, and the values in a failed `assert`."""

from __future__ import annotations

import ast
import linecache
import re
import sys
import traceback
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import takewhile
from pathlib import Path
from types import CodeType, FrameType, ModuleType
from typing import Any, Final

from checker.model.describing.description import describe, excerpts, strings_in
from checker.model.describing.logged_errors import LOGGED_HINT, is_logged
from checker.model.describing.statements import (
    assertion_at,
    function_source,
    parse_source,
    source_of_file,
    statements_around,
    words_at,
)
from checker.model.describing.unreadable import message_of, read_in_time
from checker.model.introspection import frames_from, module_of_frame
from checker.model.sentences import condition_for
from checker.model.support.own_code import package_of, shipped_folders, top_level

OUR_FOLDERS: Final = shipped_folders("checker", "raftframe", "scenarios")
MOST_FRAMES: Final = 30  # a recursion has a thousand
MOST_CAUSES: Final = 3
MOST_VALUES: Final = 8
_VALUE_WIDTH: Final = 100
_PURE_FUNCTIONS: Final = ("abs", "len", "max", "min", "sum")  # an `assert` may call others only once
# A helper such as `Logger.Panicf` or `checkState` raises for all its callers, so its name tells no bugs apart.
_RAISING_HELPER: Final = re.compile(
    r"(?i)\b_*(?:(?:panic|fatal|fail|assert|require|must)(?:f|ln|_?true|_?that)?|check_?(?:state|argument|not_?null))$"
)
# A workload's error starts with the operation that has a result of the wrong type, or the message that is no reply.
_WORKLOAD_ERROR: Final = re.compile(r"^(ValueError: (?:cas|credit|debit|generate|query|read|the message)) .*")


class Detailed(str):
    """A reason of one line. Its `details` are further lines, such as a traceback.

    Two attributes are parts of the failure's signature. `exception` has the type and the function of an exception.
    `condition` tells the failures of one property apart: it names an assertion, an operation or an unmet demand.
    `place` has the user's line that has raised: the name of its file, its number, and its function.
    """

    details: tuple[str, ...] = ()
    exception: str = ""
    condition: str = ""
    place: tuple[str, int, str] | None = None


def with_details(reason: str, details: Iterable[str], kind: type[Detailed] = Detailed) -> Any:  # Any: a *kind*
    """Return *reason* as a text of the class *kind* that has *details*."""
    detailed = kind(reason)
    detailed.details = tuple(details)
    return detailed


def details_of(reason: object) -> tuple[str, ...]:
    """Return the further lines of a reason."""
    return reason.details if isinstance(reason, Detailed) else ()


def with_exception(reason: str, exception: str) -> Detailed:
    """Return *reason* with the name of the *exception* that it reports."""
    detailed: Detailed = with_details(reason, details_of(reason))
    detailed.exception = exception
    return detailed


def exception_of(reason: object) -> str:
    """Return the name of the exception that a reason reports, or an empty string."""
    return reason.exception if isinstance(reason, Detailed) else ""


def with_condition(reason: str, condition: str) -> str:
    """Return *reason* with the name of the *condition* that has failed."""
    if not condition:
        return reason
    detailed = type(reason)(reason) if isinstance(reason, Detailed) else Detailed(reason)
    vars(detailed).update(getattr(reason, "__dict__", {}), condition=condition)
    return detailed


def condition_of(reason: object) -> str:
    """Return the name of the condition that a reason reports, or an empty string."""
    return reason.condition if isinstance(reason, Detailed) else ""


def raising_place(reason: object) -> tuple[str, int, str] | None:
    """Return the `place` of a reason, if it has one."""
    return reason.place if isinstance(reason, Detailed) else None


def failure_kind(reason: object) -> str:
    """Return the text in which the reasons of two bugs differ, if both violate the same property."""
    return ", ".join(filter(None, (exception_of(reason), condition_of(reason))))


def failed_statement(error: BaseException, *, names_helpers: bool = False) -> str:
    """Return the user's statement that has raised *error*, or an empty string unless that is an AssertionError.

    With *names_helpers*, its function and the calls that lead there follow, unless raftframe has called it itself.
    """
    if isinstance(error, BaseExceptionGroup):
        return failed_statement(error.exceptions[0])
    root = _root_of(error)
    frames = frames_of(root) if isinstance(root, AssertionError) else []
    for depth, (frame, line) in reversed([*enumerate(frames)]):
        code = frame.f_code
        text = assertion_at(code, line)
        if text is not None and not (depth and _RAISING_HELPER.search(code.co_name)):
            if text and depth and names_helpers:
                return ", from ".join([f"{text} in {code.co_name}", *_calls_to(code, root)])
            return text
    return ""


def _calls_to(helper: CodeType, error: BaseException) -> list[str]:
    """Return the user's calls that lead to *helper*, the innermost first. A recursion counts by its last call."""
    calls: dict[CodeType, str] = {}
    entry = error.__traceback__
    while entry is not None and (code := entry.tb_frame.f_code) is not helper:
        if is_users(entry.tb_frame):
            calls[code] = function_source(code).call_at(entry.tb_lasti)
        entry = entry.tb_next
    return [call for call in reversed(calls.values()) if call]


def foreign_message(error: BaseException) -> str:
    """Return the words of a property's failed `assert`, if some come from elsewhere, such as a table."""
    frames = frames_of(error)
    message = re.split(r"(?:^|\n)assert ", message_of(error))[0]  # pytest adds the values
    if not frames or not message:
        return ""
    (first, _), (last, line) = frames[0], frames[-1]
    arguments = [*map(first.f_locals.get, first.f_code.co_varnames[: first.f_code.co_argcount])]
    literals = strings_in([constants_of(frame) for frame, _ in frames], opens_objects=False)
    words = condition_for(message, arguments, literals, {*map(str, _states_in(first))}, verb="says")
    return "" if {*re.findall(r"\w+", words)} <= {"says", "and", *words_at(last.f_code, line)} else words


def constants_of(frame: FrameType) -> list[object]:
    """Return the literals of the function of *frame*, and the globals that it names."""
    return [*frame.f_code.co_consts, *map(frame.f_globals.get, frame.f_code.co_names)]


def identify(error: BaseException) -> str:
    """Return a name for *error* that survives moved lines, such as `KeyError in Leader.on_response`."""
    if isinstance(error, BaseExceptionGroup):
        return identify(error.exceptions[0])
    root = _root_of(error)
    return _name_of(error) if root is error else f"{_name_of(error)} from {_name_of(root)}"


def _name_of(error: BaseException) -> str:
    message = error.args[0] if error.args else None
    if name := exception_of(message):
        return name
    functions = [re.sub(r"\.<\w+>", "", frame.f_code.co_qualname) for frame, _ in reversed(frames_of(error))]
    if not functions and isinstance(message, str):
        return without_operands(leading_words(f"{type(error).__name__}: {message}"))
    return exception_name(type(error).__name__, functions)


def without_operands(exception: str) -> str:
    """Return the name of an *exception* without a workload's keys and results, which baselines of format 2 have."""
    return _WORKLOAD_ERROR.sub(r"\1", exception)


def exception_name(kind: str, functions: Sequence[str]) -> str:
    """Return `KIND in FUNCTION`. *functions* is the stack, with the innermost call first."""
    callers = [function for function in functions if not _RAISING_HELPER.search(function)] or functions
    return f"{kind} in {callers[0]}" if callers else kind


def leading_words(message: str) -> str:
    """Return *message* up to its first value: `index out of range [5] with length 3` gives `index out of range`."""
    return re.split(r"\w*\d|[^\w :`.'-]|\B'", message, maxsplit=1)[0].replace("`", "").rstrip(" :.-")


def explain(error: BaseException) -> tuple[str, ...]:
    """Return the calls that led to *error* and to its causes, and the values of an `assert`.

    A single call is left out, since the reason has its place. So are the frames of raftframe and of Python itself.
    An error whose text has details, such as the stack of another program, is explained by those.
    """
    if error.args and (details := details_of(error.args[0])):
        return details
    is_single = len(frames_of(error)) <= 1 and not causes_of(error) and not isinstance(error, BaseExceptionGroup)
    return tuple(_remarks_on(error) if is_single else _story_of(error, "traceback, with the most recent call last:"))


def explanation_of(error: BaseException) -> str:
    """Return `explain(error)` as indented lines, to be added to the line of a message."""
    return "".join(f"\n  {line}" for line in explain(error))


def _story_of(error: BaseException, heading: str, depth: int = 0) -> Iterator[str]:
    """Yield the lines of the causes of *error* and its own. A group, as of a `TaskGroup`, has those of its members."""
    for place, one in enumerate([*reversed(causes_of(error)), error]):
        yield "which led to:" if place else heading
        yield from lines_of(frames_of(one))
        with suppress(Exception):  # the text of a foreign exception
            yield from (f"  {text}" for text in read_in_time(traceback.format_exception_only, one)[0].splitlines()[:1])
        yield from _remarks_on(one)
        if isinstance(one, BaseExceptionGroup) and depth < MOST_CAUSES:  # a member may have its group as a cause
            for member in one.exceptions[:MOST_CAUSES]:
                yield from _story_of(member, "which contains:", depth + 1)


def _remarks_on(error: BaseException) -> Iterator[str]:
    if package_of(type(error).__module__) == "checker":  # a deadlock has the stacks of its threads
        yield from getattr(error, "details", ())
    if type(error) is AssertionError and (frames := frames_of(error)):
        yield from _values_in_assert(frames)
    elif is_logged(error):  # an assertion is a check of the user's, which nobody wants to ignore
        yield LOGGED_HINT


def causes_of(error: BaseException) -> list[BaseException]:
    """Return the causes of *error*, the latest first. Those that raftframe has caught are its own."""
    chain = [error]
    while len(chain) <= MOST_CAUSES and (cause := _cause_of(chain[-1])) is not None:
        catcher = cause.__traceback__
        if catcher and catcher.tb_frame.f_code.co_filename.startswith(OUR_FOLDERS) and not frames_of(cause):
            break
        chain.append(cause)
    return chain[1:]


def _root_of(error: BaseException) -> BaseException:
    """Return the earliest cause of *error* in the user's code, since one `raise ... from` may wrap every bug."""
    return error if error.__cause__ is None else [error, *takewhile(frames_of, causes_of(error))][-1]


def _cause_of(error: BaseException) -> BaseException | None:
    if error.__cause__ is not None or error.__suppress_context__ or error.__context__ is None:
        return error.__cause__
    return None if _is_handled_by_caller(error.__context__, error) else error.__context__


def _is_handled_by_caller(context: BaseException, error: BaseException) -> bool:
    """Check whether *context* was caught outside all calls that *error* has left, so that it is unrelated."""
    if context.__traceback__ is None or error.__traceback__ is None:
        return False
    return context.__traceback__.tb_frame in frames_from(error.__traceback__.tb_frame.f_back)


def frames_of(error: BaseException) -> list[tuple[FrameType, int]]:
    """Return the user's frames in the traceback of *error*, with their lines."""
    return [(frame, line) for frame, line in traceback.walk_tb(error.__traceback__) if is_users(frame)]


def is_users(frame: FrameType) -> bool:
    """Check whether *frame* runs code of neither raftframe nor Python."""
    return (
        not frame.f_code.co_filename.startswith((*OUR_FOLDERS, "<"))
        and top_level(module_of_frame(frame)) not in sys.stdlib_module_names
    )


def describe_frame(frame: FrameType, line: int) -> str:
    """Return one indented line of a traceback: the place, the function and its source."""
    file = frame.f_code.co_filename
    source = linecache.getline(file, line).strip()
    name = re.split("(?:site|dist)-packages/", file)[1:] or [Path(file).name]  # Flask has an `app.py` too.
    return f"  {name[-1]}:{line} in {frame.f_code.co_name}{f': {source}' if source else ''}"


def lines_of(frames: list[tuple[FrameType, int]]) -> list[str]:
    """Return a line with the place and the source of each frame."""
    lines = [describe_frame(frame, line) for frame, line in frames]
    half = MOST_FRAMES // 2
    return lines if len(lines) <= MOST_FRAMES else [*lines[:half], f"  {len(lines) - 2 * half} more", *lines[-half:]]


def _values_in_assert(frames: list[tuple[FrameType, int]]) -> Iterator[str]:
    """Yield a line such as `where node.term = 3 (s1)` for each value that the failed `assert` reads."""
    frame, line = frames[-1]
    space, states = {**frame.f_globals, **frame.f_locals}, _states_in(frames[0][0])
    whole, parts = _parts_of_assert(source_of_file(frame.f_code), line)
    for source, code, variable in parts:
        with suppress(Exception):  # the `assert` has not evaluated this part either
            value = read_in_time(eval, code, space)
            if not isinstance(value, ModuleType) and not callable(value):
                owners = [str(name) for name, state in states.items() if state is space.get(variable, space)]
                owner = f" ({' or '.join(owners)})" if owners else ""
                yield f"where {source} = {excerpts([read_in_time(describe, value).text], _VALUE_WIDTH)[0]}{owner}"
    with suppress(Exception):
        if whole is not None and read_in_time(eval, whole, space):  # a `finally` or another task has run since
            yield "(later code has changed these values: the assert would hold now)"


def _states_in(frame: FrameType) -> Mapping[Any, Any]:
    """Return the first argument of a call if that is a mapping, as for a property."""
    code = frame.f_code
    first = frame.f_locals.get(code.co_varnames[0]) if code.co_argcount else None
    return first if issubclass(type(first), Mapping) and first is not None else {}


@lru_cache(maxsize=64)  # a search can meet the same `assert` in thousands of states
def _parts_of_assert(module: str, line: int) -> tuple[CodeType | None, tuple[tuple[str, CodeType, str], ...]]:
    """Return the test of the `assert` at a *line* of a *module*, and the source, code and first variable of each value.

    The test is None if it may have an effect.
    """
    tests = [one.test for one in statements_around(parse_source(module), line) if isinstance(one, ast.Assert)]
    parts = {ast.unparse(part): part for test in tests[:1] for part in _readable_parts(test)}
    is_pure = bool(parts) and all(map(_has_no_effect, ast.walk(tests[0])))
    return compile(ast.Expression(tests[0]), "<assert>", "eval") if is_pure else None, tuple(
        (source, compile(source, "<assert>", "eval"), _first_variable(part))
        for source, part in list(parts.items())[:MOST_VALUES]
    )


def _readable_parts(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the largest parts of an expression that read a value, and can be evaluated again without an effect."""
    is_value = isinstance(node, ast.Name | ast.Attribute | ast.Subscript | ast.Call)
    if is_value and all(map(_has_no_effect, ast.walk(node))):
        yield node
    elif isinstance(node, ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp):
        yield from _readable_parts(node.generators[0].iter)  # its variables are gone
    elif isinstance(node, ast.Call):
        owner = [node.func.value] if isinstance(node.func, ast.Attribute) else []
        yield from (part for child in (*owner, *node.args, *node.keywords) for part in _readable_parts(child))
    elif not isinstance(node, ast.Lambda):
        yield from (part for child in ast.iter_child_nodes(node) for part in _readable_parts(child))


def _has_no_effect(node: ast.AST) -> bool:
    if isinstance(node, ast.Call):
        if isinstance(node.func, ast.Attribute):  # as in nodes["db"].query(...), which can only read
            return node.func.attr == "query" and isinstance(node.func.value, ast.Subscript)
        return isinstance(node.func, ast.Name) and node.func.id in _PURE_FUNCTIONS
    return not isinstance(node, ast.NamedExpr | ast.Await | ast.Yield | ast.YieldFrom)


def _first_variable(node: ast.AST) -> str:
    names = (one.id for one in ast.walk(node) if isinstance(one, ast.Name) and one.id not in _PURE_FUNCTIONS)
    return next(names, "")
