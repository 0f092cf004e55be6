"""Names the statement of the user's code that has reported a failure, for the failure's signature.

A name is the statement's source in a normal form. It survives moved lines, comments and another formatting.
"""

from __future__ import annotations

import ast
import linecache
import re
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)


def assertion_at(code: CodeType, line: int) -> str | None:
    """Return the name of the statement at *line* of *code*, which has raised AssertionError.

    It is empty without the source. It is None in a helper such as `check(condition)`, whose caller has the condition.
    """
    linecache.checkcache(code.co_filename)
    return _assertion_at(_source_of(code), line, code.co_varnames[: code.co_argcount])


def sentence_in(code: CodeType, reason: str) -> str:
    """Return the name of the `return` in *code* that has made *reason*. It is empty unless there are several."""
    sentences = _sentences_at(_source_of(code), code.co_firstlineno, code.co_name)
    fitting = [text for text, pattern in sentences.items() if len(sentences) > 1 and pattern.fullmatch(reason)]
    return f"returns '{max(fitting, key=len)}'" if fitting else ""


def _source_of(code: CodeType) -> str:
    return "".join(linecache.getlines(code.co_filename))


@lru_cache(maxsize=8)
def _parse(source: str) -> ast.Module:
    try:
        return ast.parse(source)
    except (SyntaxError, ValueError):  # the file has changed
        return ast.parse("")


def _text_of(node: ast.AST) -> str:
    return ast.unparse(node).replace('"', "'")  # the quotes depend on the version of Python


@lru_cache(maxsize=64)  # a search can meet the same `assert` in thousands of states
def _assertion_at(source: str, line: int, parameters: tuple[str, ...]) -> str | None:
    module = _parse(source)
    around = [one for one in ast.walk(module) if isinstance(one, ast.stmt) and one.lineno <= line <= _last_line(one)]
    if not around:
        return ""
    statement = around[-1]  # the walk is breadth first
    if not isinstance(statement, ast.Assert):
        guards = [f"if {_text_of(one.test)}: " for one in around[-2:-1] if isinstance(one, ast.If)]
        return "".join(guards) + _text_of(statement).partition("\n")[0]
    if isinstance(statement.test, ast.Name) and statement.test.id in parameters:
        return None
    scope = next((one for one in reversed(around) if isinstance(one, _FUNCTIONS)), module)
    asserts = sorted((one for one in ast.walk(scope) if isinstance(one, ast.Assert)), key=_last_line)
    twins = [one for one in asserts if _text_of(one.test) == _text_of(statement.test)]
    if len(twins) == 1:
        return f"assert {_text_of(statement.test)}"
    copies = [one for one in twins if _text_of(one) == _text_of(statement)]
    return _text_of(statement) + (f" #{copies.index(statement) + 1}" if copies[0] is not statement else "")


def _last_line(statement: ast.stmt) -> int:
    return statement.end_lineno or statement.lineno


@lru_cache(maxsize=64)
def _sentences_at(source: str, first_line: int, name: str) -> dict[str, re.Pattern[str]]:
    """Return a pattern for each text that a function returns, by that text with `{}` for each value."""
    functions = (
        one
        for one in ast.walk(_parse(source))
        if isinstance(one, ast.FunctionDef)
        and one.name == name
        and first_line in (one.lineno, *(decorator.lineno for decorator in one.decorator_list))
    )
    returned = (one.value for function in functions for one in ast.walk(function) if isinstance(one, ast.Return))
    return {
        " ".join("{}".join(pieces).split()): re.compile(".*".join(map(re.escape, pieces)), re.DOTALL)
        for value in returned
        for pieces in _texts_in(value)
    }


def _texts_in(value: ast.expr | None) -> Iterator[list[str]]:
    """Yield the constant pieces of each text that the expression may give. Values stand between the pieces."""
    match value:
        case ast.Constant(value=str(text)):
            yield [text]
        case ast.JoinedStr(values=parts):
            pieces = [""]
            for part in parts:
                if isinstance(part, ast.Constant):
                    pieces[-1] += str(part.value)
                else:
                    pieces.append("")
            yield pieces
        case ast.IfExp(body=one, orelse=other):
            yield from (*_texts_in(one), *_texts_in(other))
        case ast.BoolOp(values=options):
            yield from (pieces for option in options for pieces in _texts_in(option))
