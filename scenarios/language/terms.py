"""The parts of statements: spans, selectors, values, message patterns and conditions.

Selectors are not resolved here: a role means the servers that have it when the line runs. `tree.py` has the statements.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Literal, TypeAlias

import attrs
from attrs import field, frozen

Operator: TypeAlias = Literal["==", "!=", "<", "<=", ">", ">="]
Stage: TypeAlias = Literal["sent", "in-flight", "arrived", "handled", "dropped", "held"]


@frozen
class Span:
    """The place of a text in a file: *line* and *column* count from 1, *length* is in characters."""

    path: str
    line: int
    column: int
    length: int

    def __str__(self) -> str:
        return f"{self.path}:{self.line}:{self.column}"


NOWHERE = Span("<built>", 0, 0, 0)
"""The span of nodes that a program built rather than read."""


@frozen
class Node:
    """A node of the tree."""

    span: Span = field(default=NOWHERE, eq=False, repr=False, kw_only=True)


@frozen
class Value(Node):
    """A node that has a value when its line runs."""


@frozen
class Condition(Node):
    """A node that holds or not when its line runs."""


# --- selectors and values ---------------------------------------------------------------------------------------------

SelectorKind: TypeAlias = Literal["server", "client", "role", "group", "variable"]


@frozen
class Selector(Value):
    """Servers by name (`ann`), by a role of the dialect, by group (`all`, `others`, `majority`) or variable (`$V`).

    *name* is the word without `$`; `*` is read as `all`.
    """

    name: str
    kind: SelectorKind


Selectors: TypeAlias = tuple[Selector, ...]


@frozen
class Number(Value):
    value: int | float


@frozen
class Duration(Value):
    """A length of time; `500ms` and `2s` both become milliseconds."""

    milliseconds: int


@frozen
class Text(Value):
    value: str


@frozen
class Word(Value):
    """A bare word that names no server: `none`, `true`, `idle`."""

    text: str


@frozen
class Key(Node):
    """A key or an index in brackets. *text* is what the line has between them."""

    value: Value
    text: str


@frozen
class Items(Value):
    """A list: `[1, 2]`, `[ann bob]`."""

    items: tuple[Value, ...]


@frozen
class FieldRef(Value):
    """A field of some servers, and the *path* into it: `ann.clock`, `all.peers["bob"].next`.

    Each part of the path is the name of an attribute, or a `Key`. *name* is empty if the path begins with a key.
    """

    servers: Selectors
    name: str
    path: tuple[str | Key, ...] = ()

    @property
    def text(self) -> str:
        """The field and the path, as they follow the name of a server."""
        parts = [self.name] * bool(self.name) + [*self.path]
        return "".join(f".{part}" if isinstance(part, str) else f"[{part.text}]" for part in parts)


Count: TypeAlias = Number | Selector
"""A number, or a variable (a Selector of kind "variable") that holds one when the line runs."""

ONE = Number(1)


@frozen
class Amount(Node):
    """A number of steps, ticks, milliseconds or timeouts."""

    value: Count
    unit: Literal["steps", "ticks", "ms", "timeouts"]


# --- message patterns -------------------------------------------------------------------------------------------------


@frozen
class MessageTest(Node):
    """One restriction of a pattern: `at>=2`, `body.key=x`. *text* is the value as the line has it."""

    name: str
    operator: Operator
    value: Value
    text: str = field(default="", eq=False)


@frozen
class Pattern(Node):
    """Selects messages by type, servers and fields. None means any.

    *nth* selects one match, counted from 1, oldest first. *words* must be in the text of the message.
    """

    type: str
    source: Selector | None = None
    target: Selector | None = None
    tests: tuple[MessageTest, ...] = ()
    nth: Count | None = None
    words: tuple[str, ...] = ()


# --- conditions -------------------------------------------------------------------------------------------------------


@frozen
class Or(Condition):
    parts: tuple[Condition, ...]


@frozen
class And(Condition):
    parts: tuple[Condition, ...]


@frozen
class Not(Condition):
    part: Condition


@frozen
class Quiet(Condition):
    """`quiet`: no message in an outbox, on the wire or in an inbox can move."""


@frozen
class MessageCount(Condition):
    """`count(P [stage]) op value`. Without a stage, this counts every message ever sent."""

    pattern: Pattern
    operator: Operator
    value: Value
    stage: Stage | None = None


@frozen
class Received(Condition):
    """`received(P)`: a matching message has reached its target's code since the previous `premise`."""

    pattern: Pattern


@frozen
class MessageIs(Condition):
    """`P is [not] stage`: a matching message is at this stage."""

    pattern: Pattern
    stage: Stage
    negated: bool = False


@frozen
class Compare(Condition):
    """`servers.field op value`: the comparison holds for each server."""

    left: FieldRef
    operator: Operator
    right: Value


@frozen
class Contains(Condition):
    """`ann.waiting contains bob`."""

    left: FieldRef
    value: Value


@frozen
class Starts(Condition):
    """`ann.queue starts [1 1]`: the field begins with the value."""

    left: FieldRef
    value: Value


@frozen
class Unchanged(Condition):
    """`ann.clock unchanged`: equal since the last check that passed, or in `always` since its line."""

    left: FieldRef


@frozen
class RoleIs(Condition):
    """`servers is [not] role`. *role* is one of `Vocabulary.roles`, which include `paused` and `crashed`."""

    servers: Selectors
    role: str
    negated: bool = False


@frozen
class MarkSeen(Condition):
    """`mark X [at servers]`: one of the servers left the mark X in this run."""

    mark: str
    servers: Selectors = ()


@frozen
class InvariantHolds(Condition):
    """The name of an invariant, which has not been violated so far."""

    name: str


# --- walking ----------------------------------------------------------------------------------------------------------


def children(node: Node) -> Iterator[Node]:
    """Yield the nodes directly inside *node*, in the order of its attributes."""
    for name in _PARTS.get(type(node)) or _parts_of(type(node)):
        value = getattr(node, name)
        if isinstance(value, Node):
            yield value
        elif isinstance(value, tuple):
            yield from _nodes_in(value)


_PARTS: dict[type[Node], tuple[str, ...]] = {}


def _parts_of(kind: type[Node]) -> tuple[str, ...]:
    """Return the attributes of *kind*. They are cached, because every node of a tree needs them."""
    names = tuple(attribute.name for attribute in attrs.fields(kind) if attribute.name != "span")
    return _PARTS.setdefault(kind, names)


def walk(node: Node) -> Iterator[Node]:
    """Yield *node* and every node inside it, outermost first."""
    yield node
    for child in children(node):
        yield from walk(child)


def _nodes_in(value: Any) -> Iterator[Node]:  # Any: an attribute of whatever type
    if isinstance(value, Node):
        yield value
    elif isinstance(value, tuple):
        for item in value:
            yield from _nodes_in(item)
