"""Computes the bindings of a file from `param:`, `assume:` and `pairwise:`.

A *factor* is one parameter with its values, or a table whose rows belong together. The bindings are the product of the
factors, filtered by `assume`. `pairwise: on` keeps a subset that still has every pair of values. A greedy search finds
it in a fixed order, so the ids of instances are the same in every run.
"""

from __future__ import annotations

import ast
import itertools
import math
import operator
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any

from attrs import frozen

from scenarios.language.layout import SourceLine
from scenarios.language.loaded import Binding
from scenarios.language.reader import LineReader
from scenarios.language.text import split_at, with_single_blanks, words_in
from scenarios.language.vocabulary import BUILTIN_PARAMETERS

MOST_INSTANCES = 64
MOST_COMBINATIONS = 10_000
_NAME = re.compile(r"[A-Za-z_]\w*")


@frozen
class Factor:
    """Parameters that vary together. Each row holds one value for each name."""

    names: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]
    line: SourceLine


@frozen
class HeaderText:
    """The value of one header line: `reader.line.text[start:]`."""

    key: str
    reader: LineReader
    start: int

    @property
    def text(self) -> str:
        return self.reader.line.text[self.start :]

    @property
    def value(self) -> str:
        """The text without blanks around it."""
        return self.text.strip()

    def error(self, message: str, label: str = "", start: int = 0, end: int | None = None) -> None:
        """Report *message* about `text[start:end]`."""
        stop = None if end is None else self.start + end
        self.reader.error(message, self.reader.line.span(self.start + start, stop), label)


class BadExpression(Exception):
    """Raised for an `assume:` or `when` that cannot be evaluated."""


def read_factor(header: HeaderText, taken: Collection[str]) -> Factor | None:
    """Return the parameters of one `param:` line, or report an error and return None."""
    left, equals, right = header.text.partition("=")
    names = tuple(left.split())
    if not equals or not names or not right.strip():
        header.error("a parameter needs a name and values", "write: param: N = 3, 5")
        return None
    for name in names:
        if not _NAME.fullmatch(name) or name in BUILTIN_PARAMETERS:
            header.error(f"`{name}` cannot be the name of a parameter", "choose another name", 0, len(left.rstrip()))
            return None
        if name in taken or names.count(name) > 1:
            header.error(f"parameter `{name}` appears twice", "rename one of them", 0, len(left.rstrip()))
            return None
    rows = _rows(header, names, right)
    return None if rows is None else Factor(names, rows, header.reader.line.source)


def _rows(header: HeaderText, names: tuple[str, ...], right: str) -> tuple[tuple[str, ...], ...] | None:
    offset = len(header.text) - len(right)
    rows: list[tuple[str, ...]] = []
    position = offset
    for part in split_at(right, "," if len(names) == 1 else ";"):
        cells = (_one_value(part),) if len(names) == 1 else tuple(word[0] for word in words_in(part))
        if len(cells) != len(names) or not all(cells):
            message = f"a row needs {len(names)} values, not {len(cells)}" if part.strip() else "an empty value"
            header.error(
                message,
                "write: a b = 1 2; 3 4" if part.strip() else "remove the separator",
                position,
                position + len(part),
            )
            return None
        rows.append(cells)
        position += len(part) + 1
    if len(set(rows)) < len(rows):
        header.error("two values are equal", "remove one", offset)
        return None
    return tuple(rows)


def _one_value(text: str) -> str:
    return with_single_blanks(text) if '"' in text else " ".join(text.split())


def bindings(factors: Sequence[Factor], assumptions: Sequence[HeaderText], pairwise: bool) -> list[Binding] | None:
    """Return all bindings in the order of the file, or None if there are more than MOST_COMBINATIONS."""
    if math.prod(len(factor.rows) for factor in factors) > MOST_COMBINATIONS:
        return None
    kept = [
        rows
        for rows in itertools.product(*(factor.rows for factor in factors))
        if all(_assumed(assumption, binding_of(factors, rows)) for assumption in assumptions)
    ]
    if pairwise and len(factors) > 2:
        kept = _pairwise(kept)
    return [binding_of(factors, rows) for rows in kept]


def binding_of(factors: Iterable[Factor], rows: Iterable[tuple[str, ...]]) -> Binding:
    """Return the values of all parameters, given one row of each factor."""
    pairs = zip(factors, rows, strict=True)
    return tuple(pair for factor, row in pairs for pair in zip(factor.names, row, strict=True))


_Row = tuple[tuple[str, ...], ...]


def _pairwise(combinations: list[_Row]) -> list[_Row]:
    """Return a small subset of *combinations* that covers all pairs of rows that occur in them.

    Each pair of rows is one bit of a number. The search ends when the subset has more than MOST_INSTANCES.
    """
    bits: dict[object, int] = {}
    pairs = []
    for rows in combinations:
        covered = (bits.setdefault(pair, 1 << len(bits)) for pair in itertools.combinations(enumerate(rows), 2))
        pairs.append(sum(covered))
    missing = (1 << len(bits)) - 1
    chosen: set[int] = set()
    while missing and len(chosen) <= MOST_INSTANCES:
        best = max(range(len(combinations)), key=lambda place: (pairs[place] & missing).bit_count())
        chosen.add(best)
        missing &= ~pairs[best]
    return [combinations[place] for place in sorted(chosen)]


def _assumed(assumption: HeaderText, binding: Binding) -> bool:
    assumption.reader.count_again()
    try:
        return evaluate(assumption.text, binding)
    except BadExpression as error:
        assumption.error(str(error), "compare parameters: N > 3 or point == after")
        return True


_COMPARISONS: Mapping[type[ast.cmpop], Callable[[Any, Any], bool]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
}
_ARITHMETIC: Mapping[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.FloorDiv: operator.floordiv,
    ast.Mod: operator.mod,
}


def evaluate(text: str, binding: Binding) -> bool:
    """Evaluate a condition over parameters: words and numbers with and, or, not, comparisons, + - * // %.

    Raise BadExpression for anything else.
    """
    python = re.sub(r"(?<![=!<>])=(?![=])", "==", text.replace("$", ""))
    try:
        parsed = ast.parse(python.strip(), mode="eval")
        return bool(_value(parsed.body, dict(binding)))
    except (SyntaxError, KeyError, TypeError, ValueError, ZeroDivisionError, RecursionError, MemoryError) as error:
        raise BadExpression(f"cannot evaluate `{text.strip()}`") from error


def _value(node: ast.expr, values: Mapping[str, str]) -> Any:  # Any: bool, int or str
    match node:
        case ast.BoolOp(op=ast.And(), values=parts):
            return all(_value(part, values) for part in parts)
        case ast.BoolOp(values=parts):
            return any(_value(part, values) for part in parts)
        case ast.UnaryOp(op=ast.Not(), operand=part):
            return not _value(part, values)
        case ast.Compare(left=first, ops=operators, comparators=others):
            terms = [_value(part, values) for part in (first, *others)]
            return all(
                _COMPARISONS[type(sign)](left, right)  # `in` and `is` raise KeyError
                for sign, left, right in zip(operators, terms, terms[1:], strict=False)
            )
        case ast.BinOp(left=left, op=sign, right=right) if type(sign) in _ARITHMETIC:
            return _ARITHMETIC[type(sign)](_number(left, values), _number(right, values))
        case ast.Name(id=name):
            return _literal(values.get(name, name))
        case ast.Constant(value=int() | str() as value):
            return value
    raise ValueError(f"not allowed: {ast.dump(node)}")


def _number(node: ast.expr, values: Mapping[str, str]) -> int:
    value = _value(node, values)
    if not isinstance(value, int) or abs(value) > 10**9:
        raise TypeError("not a number")
    return value


def _literal(word: str) -> int | str:
    return int(word) if word.isdecimal() and len(word) < 10 else word


def instance_id(stem: str, binding: Binding) -> str:
    """Return the id of an instance, `file.scenario[N=3,point=after]`. Spaces in a value become `_`."""
    if not binding:
        return stem
    return f"{stem}[{','.join(f'{name}={_slug(value)}' for name, value in binding)}]"


def _slug(value: str) -> str:
    return re.sub(r"\s+", "_", value.strip('"'))
