"""Finds the operands and helpers that have decided a property's `return` or `assert`.

A property has no effects, so the parts of a statement can be evaluated again, with the variables that a trace function
has seen. A cause is a path from the statement to one such part. `all([a, b])` has two causes if both are false.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from types import CodeType, FrameType
from typing import Any, Final, TypeAlias

from attrs import evolve, frozen

from checker.model.describing.calls import EXPRESSION_FILE, TracedCall, trace_calls
from checker.model.describing.statements import FunctionSource, function_source, text_of

Cause: TypeAlias = tuple[str, ...]
_MOST_HELPERS: Final = 8  # in one cause, since each level runs the deeper ones again


@frozen
class _Scope:
    """The `variables` before the line `call.lines[step]`. `depth` counts the helpers on the way to it."""

    call: TracedCall
    step: int
    variables: dict[str, Any]
    depth: int = 0
    enters_methods: bool = True

    @property
    def source(self) -> FunctionSource:
        return function_source(self.call.code)

    def evaluate(self, node: ast.expr) -> Any:
        return eval(_compile(node), self.call.module | self.variables)

    def earlier_statements(self) -> Iterator[tuple[ast.stmt, _Scope]]:
        """Yield the statements that have run before, the latest first."""
        lines, statements = self.call.lines, self.source.statements
        for step in reversed(range(self.step)):
            found = statements.get(lines[step], [])
            if not found or (step and found == statements.get(lines[step - 1])):  # a statement may have several lines
                continue
            scope = evolve(self, step=step, variables=self.call.variables[step])
            is_skipped = len(found) > 1 and isinstance(found[0], ast.If) and not scope.evaluate(found[0].test)
            for statement in found[:1] if is_skipped else reversed(found):
                yield statement, scope


_Operand: TypeAlias = tuple[ast.expr, _Scope]


def causes_of_return(call: TracedCall) -> set[Cause]:
    """Return the causes of the result of *call*. Each starts with its `return`."""
    return _causes_of_result(_Scope(call, len(call.lines), {}))


def _causes_of_result(end: _Scope) -> set[Cause]:
    call = end.call
    name = end.source.last_return(call.lines) + (f" in {end.source.name}" if end.depth else "")
    with suppress(Exception):  # the user's code may fail when it runs again
        for statement, scope in end.earlier_statements():
            if isinstance(statement, ast.Return) and statement.value:
                if isinstance(statement.value, ast.Constant):
                    return _under(name, _causes_of_branch(statement, scope))
                return _under(name, _causes(statement.value, scope, truth=bool(call.results[-1])))
    return {(name,)}


def causes_of_assert(name: str, frame: FrameType, line: int) -> set[Cause]:
    """Return the causes of the failed `assert` at *line* of *frame*. Each starts with *name*."""
    scope = _Scope(TracedCall(frame.f_code, frame.f_globals), 0, {**frame.f_locals}, enters_methods=False)
    with suppress(Exception):
        for statement in scope.source.statements.get(line, []):
            if isinstance(statement, ast.Assert):
                return _under(name, _causes(statement.test, scope, truth=False))
    return {(name,)}


def _under(name: str, causes: Iterable[Cause]) -> set[Cause]:
    """Put *name* before each cause. It counts once, so that the depth of a recursion makes no new cause."""
    return {tuple(dict.fromkeys((name, *cause))) for cause in causes} or {(name,)}


def _causes(node: ast.expr, scope: _Scope, *, truth: bool) -> Iterator[Cause]:
    """Yield why *node* has this *truth*. A plain comparison has no further cause."""
    match node:
        case ast.UnaryOp(ast.Not(), operand):
            yield from _causes(operand, scope, truth=not truth)
        case ast.Call(ast.Name("bool" | "len"), [operand]) | ast.NamedExpr(value=operand):
            yield from _causes(operand, scope, truth=truth)
        case ast.Compare(operand, _, [ast.Constant(None | True | 0) | ast.List([])]) if _is_verdict(operand, scope):
            yield from _causes(operand, scope, truth=bool(scope.evaluate(operand)))
        case ast.Compare(ops=[_, _, *_]) if not truth:
            yield from _named_causes([(link, scope) for link in _links_of(node)], truth=False, most=1)
        case ast.IfExp(test, ast.Constant(), ast.Constant()):
            yield from _causes(test, scope, truth=bool(scope.evaluate(test)))
        case ast.IfExp(test, body, other):
            yield from _named_causes([(body if scope.evaluate(test) else other, scope)], truth=truth)
        case ast.Name() if _is_verdict(node, scope):
            yield from _causes_of_variable(node.id, scope, truth=truth)
        case _:
            yield from _causes_of_combination(node, scope, truth=truth)


@lru_cache(maxsize=256)
def _links_of(chain: ast.Compare) -> list[ast.Compare]:
    """Return `a < b` and `b < c` for `a < b < c`."""
    links = zip([chain.left, *chain.comparators], chain.ops, chain.comparators, strict=False)
    return [ast.Compare(left, [operator], [right]) for left, operator, right in links]


def _causes_of_combination(node: ast.expr, scope: _Scope, *, truth: bool) -> Iterator[Cause]:
    """Yield the causes of an operator or a call that may combine several results."""
    match node:
        case ast.BoolOp(operator, values) if isinstance(operator, ast.Or) == truth:
            yield from _named_causes([(value, scope) for value in values], truth=truth, most=1)
        case ast.BoolOp(values=values):
            for value in values:
                yield from _causes(value, scope, truth=truth)
        case ast.BinOp(left, ast.BitAnd() | ast.BitOr() | ast.Add(), right) if _is_verdict(node, scope):
            yield from _named_causes([(left, scope), (right, scope)], truth=truth)
        case ast.Call(ast.Name("all" | "any" as function), [items]):
            if (function == "any") == truth:  # otherwise no single item decides
                yield from _causes_of_items(items, scope, truth=truth)
        case ast.Compare(ast.Constant(bool(wanted)), [ast.In() | ast.NotIn()], [items]):
            yield from _causes_of_items(items, scope, truth=wanted)
        case ast.ListComp(generators=[*_, ast.comprehension(ifs=[*_, test])]) if truth:
            for inner in _iterations(node, scope):
                yield from _causes(test, inner, truth=True)
        case ast.Call() | ast.Attribute():
            yield from _causes_in_helpers(node, scope, truth=truth)


def _is_verdict(node: ast.expr, scope: _Scope) -> bool:
    """Check whether *node* is a truth value, or may hold problems. The origin of a number tells no bugs apart."""
    match node:
        case ast.Call(ast.Name("len"), [operand]):
            node = operand
    return _may_decide(scope.evaluate(node))


def _may_decide(value: object) -> bool:
    return isinstance(value, bool) or (isinstance(value, str | list) and bool(value))


def _named_causes(operands: Iterable[_Operand], *, truth: bool, most: int | None = None) -> Iterator[Cause]:
    """Yield the causes of the *operands* that have this *truth*."""
    deciding = ((node, scope) for node, scope in operands if bool(scope.evaluate(node)) == truth)
    for node, scope in islice(deciding, most):
        yield from _under(f"at {text_of(node)}", _causes(node, scope, truth=truth))


def _causes_of_items(node: ast.expr, scope: _Scope, *, truth: bool) -> Iterator[Cause]:
    """Yield the causes of those items of the collection *node* that have this *truth*."""
    match node:
        case ast.List(items) | ast.Tuple(items) | ast.Set(items) | ast.Dict(values=items):
            for item in items:
                if isinstance(item, ast.Starred):
                    yield from _causes_of_items(item.value, scope, truth=truth)
                else:
                    yield from _named_causes([(item, scope)], truth=truth)
        case ast.GeneratorExp(item) | ast.ListComp(item) | ast.SetComp(item) | ast.DictComp(value=item):
            deciding = (inner for inner in _iterations(node, scope) if bool(inner.evaluate(item)) == truth)
            for inner in islice(deciding, 1 if isinstance(node, ast.GeneratorExp) else None):
                yield from _causes(item, inner, truth=truth)
        case ast.BinOp(left, _, right):
            yield from _causes_of_items(left, scope, truth=truth)
            yield from _causes_of_items(right, scope, truth=truth)
        case ast.Call(ast.Attribute(mapping, "values")):
            yield from _causes_of_items(mapping, scope, truth=truth)
        case ast.Name(name):
            for _, value, earlier in _writes(name, scope):
                yield from _causes_of_items(value, earlier, truth=truth)
        case _:
            whole = ast.Call(ast.Name("any" if truth else "all", ast.Load()), [node], [])
            yield from _causes_in_helpers(whole, scope, truth=truth)


def _iterations(node: ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp, scope: _Scope) -> Iterator[_Scope]:
    """Yield the scope of each item of a comprehension."""
    for variables in scope.evaluate(_variables_of(*node.generators)):
        yield evolve(scope, variables=scope.variables | variables)


@lru_cache(maxsize=256)
def _variables_of(*loops: ast.comprehension) -> ast.expr:
    names = [node.id for loop in loops for node in ast.walk(loop.target) if isinstance(node, ast.Name)]
    variables = ast.Dict([*map(ast.Constant, names)], [ast.Name(name, ast.Load()) for name in names])
    return ast.GeneratorExp(variables, [*loops])


def _causes_of_variable(name: str, scope: _Scope, *, truth: bool) -> Iterator[Cause]:
    for statement, value, earlier in _writes(name, scope):
        if bool(earlier.evaluate(value)) != truth:
            continue
        if isinstance(value, ast.Constant | ast.List):
            yield from _under(scope.source.name_of(statement), _causes_of_branch(statement, earlier))
        else:
            yield from _under(f"at {text_of(value)}", _causes(value, earlier, truth=truth))


def _writes(name: str, scope: _Scope) -> Iterator[tuple[ast.stmt, ast.expr, _Scope]]:
    """Yield the statements that have contributed to a variable, with their values. An added item counts as a list."""
    for statement, earlier in scope.earlier_statements():
        match statement:
            case ast.Assign([ast.Name(target)], ast.BoolOp() | ast.BinOp() as value) if target == name and _keeps(
                name, value, earlier
            ):
                continue
            case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(ast.Name(target), _, ast.expr() as value) if (
                target == name
            ):
                yield statement, value, earlier
                if not isinstance(value, ast.Constant):  # several branches may clear one flag
                    return
            case ast.AugAssign(ast.Name(target), _, value) | ast.Expr(
                ast.Call(ast.Attribute(ast.Name(target), "extend"), [value])
            ) if target == name:
                yield statement, value, earlier
            case ast.Assign([ast.Subscript(ast.Name(target))], value) | ast.Expr(
                ast.Call(ast.Attribute(ast.Name(target), "append"), [value])
            ) if target == name:
                yield statement, ast.List([value], ast.Load()), earlier


def _keeps(name: str, value: ast.expr, scope: _Scope) -> bool:
    """Check whether *value*, such as `ok and more`, only passes the variable on."""
    operands = [node for node in ast.iter_child_nodes(value) if isinstance(node, ast.expr)]
    return name in map(text_of, operands) and scope.evaluate(value) == scope.variables[name]


def _causes_of_branch(statement: ast.stmt, scope: _Scope) -> Iterator[Cause]:
    """Yield why *statement* has run: the causes of the `if` around it, or of one that was skipped just before."""
    if guard := scope.source.guards.get(statement):
        statements = evolve(scope, step=scope.step + 1).earlier_statements()
        yield from _causes(guard.test, next(earlier for node, earlier in statements if node is guard), truth=True)
        return
    match next(scope.earlier_statements(), None):
        case ast.If(test, body, other), earlier if statement in other or _returns_opposite(body[-1], statement):
            yield from _causes(test, earlier, truth=False)


def _returns_opposite(first: ast.stmt, second: ast.stmt) -> bool:
    return {text_of(first), text_of(second)} == {"return True", "return False"}


def _causes_in_helpers(node: ast.expr, scope: _Scope, *, truth: bool) -> Iterator[Cause]:
    """Yield the causes in the functions that *node* calls, if their results are the same as its own."""
    if scope.depth == _MOST_HELPERS:
        return
    (root, *calls), _ = trace_calls(scope.evaluate, [node])
    result = root.results[-1]
    for call in calls:
        if call.caller is not root or not _may_decide(result) or call.results[-1] is not result:
            continue
        source = function_source(call.code)
        if source.is_comprehension or bool(result) != truth:
            continue
        if call.is_helper or (scope.enters_methods and not source.is_last_statement(call.lines[-1])):
            yield from _causes_of_result(evolve(scope, call=call, step=len(call.lines), depth=scope.depth + 1))


@lru_cache(maxsize=1024)  # a search can meet the same failure in thousands of states
def _compile(node: ast.expr) -> CodeType:
    return compile(ast.fix_missing_locations(ast.Expression(node)), EXPRESSION_FILE, "eval")
