"""Names the statement of the user's code that has reported a failure, for the failure's signature.

A name is the statement's source in a normal form. It survives moved lines, comments and another formatting.
"""

from __future__ import annotations

import ast
import linecache
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from types import CodeType
from typing import NamedTuple

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
_VALUE = "\0"


class _Sentence(NamedTuple):
    """A text that a function can return. `shape` has `{}` for each value; `name` also tells equal shapes apart."""

    shape: str
    name: str
    pattern: re.Pattern[str]
    lines: range
    is_joined: bool


def assertion_at(code: CodeType, line: int) -> str | None:
    """Return the name of the statement at *line* of *code*, which has raised AssertionError.

    It is empty without the source. It is None in a helper such as `check(condition)`, whose caller has the condition.
    """
    linecache.checkcache(code.co_filename)
    return _assertion_at(_source_of(code), line, code.co_varnames[: code.co_argcount])


def sentences_in(code: CodeType, reason: str, lines_run: Sequence[int] = ()) -> set[str]:
    """Return the names of the texts in *code* that have made *reason*.

    Texts of equal shape share one name, unless *lines_run* tells which of them were made.
    """
    sentences = _sentences_at(_source_of(code), code.co_firstlineno, code.co_name)
    fitting = [one for one in sentences if (one.pattern.search if one.is_joined else one.pattern.fullmatch)(reason)]
    # The line of `if ...: return text` runs even if the condition is false, so a text on the last line excludes others.
    returned = [one for one in fitting if lines_run and lines_run[-1] in one.lines and not one.is_joined]
    made = returned or [one for one in fitting if any(line in one.lines for line in lines_run)]
    whole = max((one.shape for one in made or fitting if not one.is_joined), key=len, default="")
    chosen = (one for one in made or fitting if one.is_joined or one.shape == whole)
    return {f"returns {one.name if made else one.shape}" for one in chosen}


def shapes_in(code: CodeType) -> list[str]:
    """Return each text that *code* can return, with `{}` for each value."""
    return [one.shape for one in _sentences_at(_source_of(code), code.co_firstlineno, code.co_name)]


def separators_in(code: CodeType) -> frozenset[str]:
    """Return each text with which *code* joins others, such as `; `."""
    return _separators_at(_source_of(code), code.co_firstlineno, code.co_name)


def failing_returns(code: CodeType) -> Mapping[int, str]:
    """Return the name of each `return` in *code* that can report a failure, by each of its lines."""
    return _returns_at(_source_of(code), code.co_firstlineno, code.co_name)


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


def _last_line(statement: ast.stmt | ast.expr) -> int:
    return statement.end_lineno or statement.lineno


def _nodes_of(source: str, first_line: int, name: str) -> list[ast.AST]:
    """Return all parts of a function."""
    for one in ast.walk(_parse(source)):
        if isinstance(one, ast.FunctionDef) and one.name == name:
            first_lines = [one.lineno, *(decorator.lineno for decorator in one.decorator_list)]
            if first_line in first_lines:
                return [*ast.walk(one)]
    return []


@lru_cache(maxsize=64)
def _returns_at(source: str, first_line: int, name: str) -> dict[int, str]:
    nodes = _nodes_of(source, first_line, name)
    guards = {part: f"if {_text_of(one.test)}: " for one in nodes if isinstance(one, ast.If) for part in one.body}
    texts: list[str] = []
    names: dict[int, str] = {}
    returns = [one for one in nodes if isinstance(one, ast.Return)]
    for one in sorted(returns, key=lambda statement: statement.lineno):
        if one.value is not None and _text_of(one.value) not in ("None", "True"):
            texts.append(text := guards.get(one, "") + _text_of(one))
            number = f" #{texts.count(text)}" * (texts.count(text) > 1)
            names |= dict.fromkeys(range(one.lineno, _last_line(one) + 1), text + number)
    return names


@lru_cache(maxsize=64)
def _separators_at(source: str, first_line: int, name: str) -> frozenset[str]:
    joins = (
        one for one in _nodes_of(source, first_line, name) if isinstance(one, ast.Attribute) and one.attr == "join"
    )
    return frozenset(str(one.value.value) for one in joins if isinstance(one.value, ast.Constant))


@lru_cache(maxsize=64)
def _sentences_at(source: str, first_line: int, name: str) -> list[_Sentence]:
    nodes = _nodes_of(source, first_line, name)
    variables: dict[str, list[ast.expr]] = {}
    for node in (*_parse(source).body, *nodes):
        match node:
            case (
                ast.Assign(targets=[ast.Name(id=variable)], value=value)
                | ast.AnnAssign(target=ast.Name(id=variable), value=ast.expr() as value)
                | ast.AugAssign(target=ast.Name(id=variable), value=ast.List() | ast.ListComp() | ast.IfExp() as value)
                | ast.NamedExpr(target=ast.Name(id=variable), value=value)
                | ast.Call(func=ast.Attribute(value=ast.Name(id=variable), attr="append" | "extend"), args=[value])
            ):
                variables.setdefault(variable, []).append(value)
    results = (one.value for one in nodes if isinstance(one, ast.Return | ast.Yield))
    texts = dict(text for result in results for text in _texts_in(result, variables))
    order = sorted(texts, key=lambda text: (text.lineno, text.col_offset))
    pieces = {text: re.split(f"{_VALUE}+", _template_of(text)) for text in order}
    shapes = {text: f"'{' '.join('{}'.join(pieces[text]).split())}'" for text in order}
    sentences = []
    for text, shape in shapes.items():
        twins = [one for one in order if shapes[one] == shape]
        place = [one for one in twins if _text_of(one) == _text_of(text)].index(text)
        label = shape if len(twins) == 1 else _text_of(text) + f" #{place + 1}" * (place > 0)
        parts = [*filter(None, pieces[text])] if texts[text] else pieces[text]  # a leading `.*` slows a search
        pattern = re.compile(".*".join(map(re.escape, parts)), re.DOTALL)
        # A constant of the module counts as made on every line.
        lines = range(text.lineno, _last_line(text) + 1) if text in nodes else range(len(source))
        sentences.append(_Sentence(shape, label, pattern, lines, texts[text]))
    return sentences


def _texts_in(value: ast.expr | None, variables: Mapping[str, list[ast.expr]]) -> Iterator[tuple[ast.expr, bool]]:
    """Yield each text with constant words that the expression may give, and whether it is joined with others."""
    options: list[ast.expr] = []
    match value:
        case ast.Name(id=name):
            options, variables = variables.get(name, []), {**variables, name: []}
        case ast.IfExp(body=one, orelse=other):
            options = [one, other]
        case ast.BoolOp(values=options) | ast.List(elts=options) | ast.Tuple(elts=options):
            pass
        case (
            ast.Subscript(value=one)
            | ast.ListComp(elt=one)
            | ast.GeneratorExp(elt=one)
            | ast.Call(func=ast.Name(id="sorted" | "filter"), args=[*_, one])
        ):
            options = [one]
        case ast.Call(func=ast.Attribute(value=ast.Constant(), attr="join"), args=[one]):
            yield from ((text, True) for text, _ in _texts_in(one, variables))
        case ast.expr():
            calls = (call for call in ast.walk(value) if isinstance(call, ast.Call) and call is not value)
            joined = {text: True for call in calls for text, is_joined in _texts_in(call, variables) if is_joined}
            if len(joined) > 1:  # a heading and its list; a list of one shape is only a value
                yield from joined.items()
            elif _template_of(value).replace(_VALUE, "").strip():
                yield value, False
    yield from (text for option in options for text in _texts_in(option, variables))


def _template_of(value: ast.expr) -> str:
    """Return the text of the expression, with _VALUE for each part that is not constant."""
    match value:
        case ast.Constant(value=str(text)):
            return text
        case ast.JoinedStr(values=parts):
            return "".join(map(_template_of, parts))
        case ast.BinOp(left=left, op=ast.Add(), right=right):
            return _template_of(left) + _template_of(right)
        case ast.BinOp(left=ast.Constant(value=str(text)), op=ast.Mod()):
            return re.sub(r"%(\(\w+\))?[-+#\d.]*[a-z%]", _VALUE, text)
        case ast.Call(func=ast.Attribute(value=ast.Constant(value=str(text)), attr="format")):
            return re.sub(r"\{[^{}]*\}|[{}]", _VALUE, text)
    return _VALUE
