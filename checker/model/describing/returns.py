"""Names the failure that a user's property has returned, by calling it again under a trace function.

The name of a sentence is its words, and the helpers that have made it. A result without words, such as False, is named
by its `return` and its causes. Neither depends on the other statements in which the property can fail, except that
equal texts are numbered.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from types import CodeType
from typing import Any

from checker.model.describing.calls import TracedCall, trace_calls
from checker.model.describing.causes import Cause, causes_of_assert, causes_of_return
from checker.model.describing.description import strings_in
from checker.model.describing.statements import function_source
from checker.model.describing.tracebacks import (
    OUR_FOLDERS,
    condition_of,
    failed_statement,
    foreign_message,
    frames_of,
    with_condition,
)
from checker.model.sentences import CAUSE_SEPARATOR, condition_for


def with_return(reason: str, function: Callable[..., object], *arguments: object, is_sentence: bool = True) -> str:
    """Return the *reason* for the result of `function(*arguments)`, with the name of that result as its condition."""
    if condition_of(reason) or not _is_users_function(function):
        return reason
    calls, constants = trace_calls(function, arguments)
    first = arguments[0]  # the views of an invariant, or the actor of a step rule
    nodes = {*map(str, first)} if isinstance(first, Mapping) else {first} if isinstance(first, str) else set()
    words = is_sentence and condition_for(reason, arguments, strings_in(constants, opens_objects=False), nodes)
    if words:
        return with_condition(reason, ", ".join([words, *sorted({*_origins(reason, calls)})]))
    return with_condition(reason, _join(causes_of_return(calls[0])) if calls else "returns a failure")


def with_assertion(reason: str, error: AssertionError) -> str:
    """Return the *reason* for a property's failed `assert`, with the name of that failure as its condition."""
    name = ", ".join(filter(None, (failed_statement(error, names_helpers=True), foreign_message(error))))
    frames = frames_of(error)
    if not frames or any("self" in frame.f_locals for frame, _ in frames[1:]):  # a node's own code may have effects
        return with_condition(reason, name)
    return with_condition(reason, _join(causes_of_assert(name, *frames[-1])))


def _join(causes: set[Cause]) -> str:
    return CAUSE_SEPARATOR.join(sorted(map(", ".join, causes)))


def _is_users_function(function: Any) -> bool:
    function = inspect.unwrap(function)
    if isinstance(function, partial):
        return _is_users_function(function.func)
    code = getattr(function, "__code__", None) or getattr(type(function).__call__, "__code__", None)
    return code is not None and not code.co_filename.startswith(OUR_FOLDERS)


def _origins(reason: str, calls: Sequence[TracedCall]) -> Iterator[str]:
    """Yield each helper that has made a phrase of *reason*, and the numbers of texts that occur more than once."""
    for call in calls:
        texts = strings_in(call.results, opens_objects=False)
        is_maker = any(text == reason or (text in reason and _is_phrase(text, call.code)) for text in texts)
        if is_maker and call.is_helper and not function_source(call.code).is_comprehension:
            yield f"from {call.name}"
        if is_maker or call.caller is None:
            yield from function_source(call.code).numbers_of_texts(reason, call.lines)


def _is_phrase(text: str, code: CodeType) -> bool:
    """Check whether *code* has written words of *text*. Otherwise it has only formatted a value."""
    return any(part in text for part in function_source(code).phrases)
