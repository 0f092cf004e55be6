"""Resolves the selectors, values and message patterns of a line, at the moment when the line runs.

* `majority`: the smallest majority, with the lowest numbers. `minority`: the other servers.
* `others`: the servers that the line does not name otherwise. A dialect adds roles.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import TypeAlias

from attrs import evolve, frozen

from scenarios.language import terms
from scenarios.language.terms import Value
from scenarios.language.vocabulary import CONSTANTS
from scenarios.runner.cluster.messages import Matcher
from scenarios.runner.cluster.values import MISSING, Plain, attribute_of, hint_for, item_of, shown
from scenarios.runner.cluster_state import ClusterState
from scenarios.runner.errors import ActionError, Unresolved

Variables: TypeAlias = Mapping[str, Plain]


@frozen
class Resolver:
    """Resolves the words of one line in *state*. `named` has the servers that the line names besides `others`."""

    state: ClusterState
    variables: Variables
    named_values: Mapping[str, Plain]
    named: frozenset[str] = frozenset()

    # Servers

    def servers(self, selectors: Iterable[terms.Selector]) -> tuple[str, ...]:
        """Return the servers of *selectors*, each once, in the order of the line."""
        return tuple(dict.fromkeys(name for selector in selectors for name in self.select(selector)))

    def server(self, selector: terms.Selector) -> str:
        """Return the server of *selector*. Raise ActionError unless it is exactly one."""
        names = self.select(selector)
        if len(names) != 1:
            raise ActionError(f"`{selector.name}` means {' '.join(names) or 'no server'}, and one is needed")
        return names[0]

    def select(self, selector: terms.Selector) -> tuple[str, ...]:
        """Return the servers of *selector*. Raise Unresolved if there are none."""
        match selector.kind:
            case "server" | "client":
                return (selector.name,)
            case "variable":
                return self._variable(selector.name)
            case "group":
                return self._group(selector.name)
        return self._role(selector.name)

    def _variable(self, name: str) -> tuple[str, ...]:
        value = self.value_of(name)
        names = value if isinstance(value, tuple) else (value,)
        if not all(str(each) in self.state.servers for each in names):
            raise ActionError(f"`${name}` is {self.shown(value)}, which is not a server")
        return tuple(map(str, names))

    def _group(self, name: str) -> tuple[str, ...]:
        names = tuple(name for name in self.state.names if self.state.down.get(name) != "not started")
        match name:
            case "majority":
                return names[: len(names) // 2 + 1]
            case "minority":
                return names[len(names) // 2 + 1 :]
            case "others":
                named = self.named or self._usual_exceptions()
                return tuple(each for each in names if each not in named)
        return names

    def _role(self, name: str) -> tuple[str, ...]:
        """Return the servers that have the role *name* of a dialect. Raise Unresolved if there are none."""
        raise ActionError(f"there is no server `{name}`")

    def _usual_exceptions(self) -> Collection[str]:
        """Return the servers that `others` leaves out if its line names none."""
        raise ActionError("`others` needs a line that names a server")

    # Values

    def value_of(self, variable: str) -> Plain:
        """Return the value of `$variable`."""
        if variable not in self.variables:
            raise ActionError(f"`${variable}` is not bound yet")
        return self.variables[variable]

    def value(self, node: terms.Value) -> Plain:
        """Return *node* as a plain value."""
        match node:
            case terms.Number() | terms.Text():
                return node.value
            case terms.Duration():
                return node.milliseconds
            case terms.Word(text=text):
                return CONSTANTS[text] if text in CONSTANTS else self.named_values.get(text, text)
            case terms.Items(items=items):
                return tuple(map(self.value, items))
            case terms.FieldRef():
                return self.field(node)
        assert isinstance(node, terms.Selector), "the resolver of a dialect knows its values"
        return self._selector_value(node)

    def _selector_value(self, selector: terms.Selector) -> Plain:
        if selector.kind == "variable":
            return self.value_of(selector.name)
        names = self.select(selector)
        return names[0] if len(names) == 1 else names

    def field(self, ref: terms.FieldRef) -> Plain:
        """Return the field in *ref*. Raise ActionError unless it belongs to exactly one server."""
        servers = self.servers(ref.servers)
        if len(servers) != 1:
            raise ActionError(f"a value is the field of one server, not of {' '.join(servers)}")
        return self.read(servers[0], ref)

    def read(self, name: str, ref: terms.FieldRef) -> Plain:
        """Return the field of *ref* at the server *name*.

        Raise Unresolved if the path leads through none or to a missing key, since that may change. Raise ActionError
        for an attribute that does not exist.
        """
        return self.follow_path(name, ref, self.state.read(name, ref.name))

    def follow_path(self, name: str, ref: terms.FieldRef, value: Plain) -> Plain:
        """Return the part of the field's *value* that the path of *ref* selects."""
        for place, part in enumerate(ref.path):
            found = item_of(value, self.value(part.value)) if isinstance(part, terms.Key) else attribute_of(value, part)
            if found is MISSING:
                way = f"{name}{evolve(ref, path=ref.path[:place]).text}"
                if isinstance(part, str) and value is not None and not isinstance(value, Mapping):
                    raise ActionError(f"{way} has no field {part!r}; {hint_for(value, part)}".removesuffix("; "))
                missing = part.text if isinstance(part, terms.Key) else part
                raise Unresolved(f"{way} is {self.shown(value)}, without {missing}")
            value = found
        return value

    def text(self, values: Iterable[Value]) -> str:
        """Return the text of a command or an answer."""
        return "".join(self.shown(self.value(value)) for value in values)

    def shown(self, value: Plain) -> str:
        """Return *value* as a scenario writes it."""
        return shown(value)

    def number(self, count: terms.Count) -> int:
        """Return the number in *count*, which may be a variable."""
        value = self.value(count)
        if not isinstance(value, int):
            raise ActionError(f"{self.shown(value)} is not a number")
        return value

    # Patterns

    def matcher(self, pattern: terms.Pattern) -> Matcher:
        """Return *pattern* with its selectors resolved."""
        return Matcher(
            self.state.setup,
            type=pattern.type,
            sources=self._end(pattern.source),
            targets=self._end(pattern.target),
            tests=tuple((test.name, test.operator, self.value(test.value), test.text) for test in pattern.tests),
            words=pattern.words,
            nth=None if pattern.nth is None else self._position(pattern.nth),
            text=pattern_text(pattern),
        )

    def _position(self, nth: terms.Count) -> int:
        number = self.number(nth)
        if number < 1:
            raise ActionError(f"`nth` counts from 1, not from {number}")
        return number

    def _end(self, selector: terms.Selector | None) -> frozenset[str] | None:
        return (
            None
            if selector is None or (selector.name, selector.kind) == ("all", "group")
            else frozenset(self.select(selector))
        )


def pattern_text(pattern: terms.Pattern) -> str:
    """Return *pattern* as a scenario writes it."""
    words = [pattern.type]
    if pattern.source is not None and pattern.target is not None:
        words += [selector_text(pattern.source), "->", selector_text(pattern.target)]
    elif pattern.source is not None:
        words += ["from", selector_text(pattern.source)]
    elif pattern.target is not None:
        words += ["to", selector_text(pattern.target)]
    for test in pattern.tests:
        words.append(f"{test.name}{test.operator if test.operator != '==' else '='}{test.text}")
    words += pattern.words
    if pattern.nth is not None:
        words += [
            "nth",
            selector_text(pattern.nth) if isinstance(pattern.nth, terms.Selector) else str(pattern.nth.value),
        ]
    return " ".join(words)


def selector_text(selector: terms.Selector) -> str:
    """Return *selector* as a scenario writes it."""
    if selector.kind == "variable":
        return f"${selector.name}"
    return "*" if (selector.name, selector.kind) == ("all", "group") else selector.name
