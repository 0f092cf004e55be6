"""Refuses methods that were probably meant to override a rule, and do not.

Python accepts any name in a subclass. A planted bug with a misspelled name is never called, so its test would pass.
This check runs when a state map is built, and never in a step.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Sequence
from functools import lru_cache
from types import CodeType
from typing import Final

_SIMILARITY: Final = 0.8


def refuse_misspelled_rules(state_map: type, state_classes: Sequence[type], mixin: type | None) -> None:
    """Raise TypeError if a method in the classes of a state map overrides nothing, and has nearly a rule's name."""
    for message in _suspicions(state_map, tuple(state_classes), mixin):
        raise TypeError(f"{message} If it is no rule, begin its name with an underscore.")


@lru_cache(maxsize=256)
def _suspicions(state_map: type, state_classes: tuple[type, ...], mixin: type | None) -> tuple[str, ...]:
    rules_of: dict[type, set[str]] = {}  # for each of the user's classes, the names that it can override
    for leaf in (state_map, *state_classes):
        for kind in leaf.__mro__:
            if not _is_standard(kind):
                rules_of.setdefault(kind, set()).update(_standard_names(leaf))
    for kind in () if mixin is None else mixin.__mro__:
        if not _is_standard(kind):
            for leaf in state_classes:
                rules_of.setdefault(kind, set()).update(_standard_names(leaf))
    members = [(kind, name, member) for kind in rules_of for name, member in vars(kind).items()]
    used = {other for _, name, member in members for other in _names_in(member) if other != name}
    owners = {name: leaf for leaf in (*state_classes, state_map) for name in _standard_names(leaf)}
    return tuple(
        f"{kind.__qualname__}.{name} overrides no rule, so nothing calls it; {hint}"
        for kind, name, _ in members
        if not name.startswith("_") and name not in rules_of[kind] and name not in used
        if callable(getattr(kind, name, None)) and (hint := _hint(name, rules_of[kind], owners))
    )


def _hint(name: str, rules: set[str], owners: dict[str, type]) -> str | None:
    if name in owners:
        standard = next(kind for kind in owners[name].__mro__ if _is_standard(kind))
        return f"did you mean to override it in a subclass of {standard.__name__}?"
    by_spelling = {rule.replace("_", ""): rule for rule in sorted(rules) if not rule.startswith("_")}
    close = difflib.get_close_matches(name.replace("_", "").lower(), by_spelling, 1, _SIMILARITY)
    return f"did you mean {by_spelling[close[0]]}?" if close else None


def _is_standard(kind: type) -> bool:
    return kind is object or kind.__module__.startswith("raftframe.states.")


def _standard_names(leaf: type) -> set[str]:
    """Return the names that a subclass of *leaf* can override."""
    return {name for kind in leaf.__mro__ if _is_standard(kind) for name in vars(kind)}


def _names_in(member: object) -> Iterator[str]:
    """Yield the attributes and globals that the method *member* uses. A method that another one uses is a helper."""
    for attribute in ("__func__", "fget", "__wrapped__", "__code__"):
        member = getattr(member, attribute, member)
    if isinstance(member, CodeType):
        yield from member.co_names
        for constant in member.co_consts:
            yield from _names_in(constant)
