"""The run in the explorer, with its branches.

A long file has thousands of states. Only about a hundred of them are kept. The others are computed again from the state
before them, when they are looked at.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final, Literal, TypeAlias

from attrs import define, evolve, field, frozen

from checker.errors import UsageError
from scenarios.explorer.position import BrokenProperty
from scenarios.explorer.scenario_position import ScenarioPosition

KEPT_POSITIONS: Final = 100  # of a file

Origin: TypeAlias = Literal["start", "file", "click", "search"]


@frozen
class RunLine:
    """A line of the run, and the position after it if it is kept. `broken` has what failed in this line.

    `line` is its number in the file, or None. `parent` is the number of the node before it, or None.
    """

    number: int
    parent: int | None
    text: str
    line: int | None
    origin: Origin
    position: ScenarioPosition | None
    broken: tuple[BrokenProperty, ...] = ()


@define
class RunTree:
    """All lines that were carried out. Nodes are only ever added, and a node's number is its place."""

    nodes: list[RunLine] = field(factory=list)

    @classmethod
    def of(cls, start: ScenarioPosition) -> RunTree:
        """Return a tree that begins with *start*."""
        return cls([RunLine(0, None, "the beginning", None, "start", start, start.broken())])

    def execute(self, number: int, line: str, origin: Origin = "click") -> RunLine:
        """Return the node for *line* after the node *number*. Raise UsageError if it cannot be carried out."""
        text = line.strip()
        for node in self.nodes:
            if node.parent == number and node.text == text:
                return node
        before = self.position(number)
        after = before.after(text)
        fresh, known = [], Counter(each.name for each in before.broken())
        for each in after.broken():
            known[each.name] -= 1
            fresh += [each] if known[each.name] < 0 else []
        self.nodes.append(RunLine(len(self.nodes), number, text, None, origin, after, tuple(fresh)))
        return self.nodes[-1]

    def position(self, number: int) -> ScenarioPosition:
        """Return the position after the node *number*."""
        node, count = self.nodes[number], 0
        while node.position is None:
            assert node.parent is not None, "the beginning is kept"
            node, count = self.nodes[node.parent], count + 1
        if count == 0:
            return node.position
        position, _ = node.position.after_statements(count)
        self.nodes[number] = evolve(self.nodes[number], position=position)
        return position

    def follow(self, number: int, lines: Iterable[str]) -> RunLine:
        """Execute the *lines* that a search has found after the node *number*, and return the last node."""
        node = self.nodes[number]
        for line in lines:
            node = self.execute(node.number, line, "search")
        return node

    def run_file(self, start: ScenarioPosition) -> str:
        """Add the statements of the file of *start*. Return why the run ends early, or an empty text."""
        position, number, lines = start, 0, list(start.session.next_lines)
        most = 1 + len(lines) // KEPT_POSITIONS
        while lines:
            count = min(most, len(lines))
            try:
                position, broken = position.after_statements(count)
            except UsageError as error:
                if count == 1:
                    return f"line {lines[0][0]} cannot run: {error}"
                most = 1  # find out which of them it is
                continue
            for place, each in enumerate(broken, start=1):
                line, text = lines.pop(0)
                kept = position if place == count else None
                parent, number = number, len(self.nodes)
                self.nodes.append(RunLine(number, parent, text, line, "file", kept, each))
        return ""

    def place_of(self, line: int | None) -> int:
        """Return the number of the node after *line* of the file. Without one, return the first that broke something,
        or else the last.
        """
        if line is not None:
            return max((node.number for node in self.nodes if (node.line or 0) <= line), default=0)
        return next((node.number for node in self.nodes if node.broken), len(self.nodes) - 1)
