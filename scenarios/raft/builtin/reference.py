"""The rules, mutants and options of the built-in Raft as tables, drawn from their docstrings for `raftframe help`."""

from __future__ import annotations

import inspect
import re
import textwrap
from collections.abc import Callable, Iterator, Mapping
from itertools import groupby
from operator import itemgetter
from typing import Final, TypeAlias

import attrs

from checker.raft.mutants import MUTANTS
from raftframe import Options, StandardStateMap
from raftframe.states import BaseState, CandidateState, FollowerState, LeaderState, PreCandidateState
from raftframe.states.rules.base import Rules

Row: TypeAlias = dict[str, object]

_ROLES: Final = (FollowerState, PreCandidateState, CandidateState, LeaderState)
_SECTION: Final = re.compile(r"(?:dissertation )?(?:§[\d.]*\d|figure [\d.]*\d(?:, rules? \d+(?: and \d+)?)?)")
_WIDTH: Final = 100


def rule_rows() -> list[Row]:
    """Return each method that a subclass can override, with the mutants that do."""
    topics = {owner for role in _ROLES for owner in role.__mro__ if ".rules." in owner.__module__} - {Rules}
    owners = (BaseState, *_ROLES, *sorted(topics, key=lambda topic: topic.__name__), StandardStateMap)
    return [
        {
            "rule": name,
            "class": f"{owner.__module__}.{owner.__name__}",
            "meaning": (meaning := _one_line(inspect.getdoc(getattr(owner, name)))),
            "sections": list(dict.fromkeys(_SECTION.findall(meaning))),
            "mutants": [mutant.name for mutant in MUTANTS if _replaces(mutant.rules, owner, name)],
        }
        for owner in owners
        for name in _methods(owner)
    ]


def mutant_rows() -> list[Row]:
    """Return each planted bug, with the property that it violates first and its public source, or None."""
    return [
        {
            "mutant": mutant.name,
            "topic": mutant.rules.__module__.rpartition(".")[2].replace("_", " "),
            "meaning": mutant.summary,
            "violates": mutant.breaks if mutant.goal is None else None,
            "prevents": None if mutant.goal is None else mutant.breaks,
            "rules": _methods(mutant.rules),
            "source": mutant.source,
        }
        for mutant in MUTANTS
    ]


def option_rows() -> list[Row]:
    """Return each option, with its default in searches and scenarios and its default in real servers."""
    meanings = dict(re.findall(r"^(\w+): (.*(?:\n {4}.*)*)", inspect.getdoc(Options) or "", re.MULTILINE))
    simulated, real = Options().for_scenarios(), Options().for_servers()
    return [
        {
            "option": name,
            "meaning": _one_line(meanings[name]),
            "default": getattr(simulated, name),
            "real_servers": getattr(real, name),
        }
        for name in attrs.fields_dict(Options)
    ]


def _methods(owner: type) -> list[str]:
    """Return the public methods that *owner* itself defines, in the order of its file."""
    defined = (name for name, value in vars(owner).items() if inspect.isfunction(value) or type(value) is staticmethod)
    return [name for name in defined if not name.startswith("_")]


def _replaces(mixin: type, owner: type, name: str) -> bool:
    """Check whether *mixin* precedes the method that *owner* defines. A mixin that extends no role applies to all."""
    if name not in vars(mixin):
        return False
    roles = [role for role in _ROLES if issubclass(mixin, role)] or _ROLES
    return any(next((one for one in role.__mro__ if name in vars(one)), None) is owner for role in roles)


def _one_line(text: str | None) -> str:
    return " ".join((text or "").split())


def _rules_text() -> Iterator[str]:
    yield "The rules of Raft. Override one in a subclass, and pass that as StandardStateMap(app, mixin=...)."
    yield "§ and figure refer to the extended Raft paper, or to Ongaro's dissertation where they say so."
    for owner, rows in groupby(rule_rows(), itemgetter("class")):
        yield f"\n{owner}"
        for row in rows:
            yield from _entry(row["rule"], row["meaning"], mutants=row["mutants"])


def _mutants_text() -> Iterator[str]:
    yield "The seeded bugs, for --mutant NAME and the header `state_map:`. A source is a public report of"
    yield "that kind of bug: an issue on GitHub, or a commit. A bug without one is a common mistake."
    for topic, rows in groupby(mutant_rows(), itemgetter("topic")):
        yield f"\n{topic}"
        for row in rows:
            details = {key: row[key] for key in ("violates", "prevents", "rules", "source")}
            yield from _entry(row["mutant"], row["meaning"], **details)


def _options_text() -> Iterator[str]:
    yield "The options of Raft, for --option NAME=VALUE and the header `options:`."
    yield "In a scenario on the key-value store, linearizable_reads is on by default.\n"
    for row in option_rows():
        default, real = (_spelling(row[key]) for key in ("default", "real_servers"))
        yield from _entry(f"{row['option']}={default}", row["meaning"], **{"in real servers": real != default and real})


def _spelling(value: object) -> str:
    return {True: "on", False: "off"}[value] if isinstance(value, bool) else "none" if value is None else str(value)


def _entry(name: object, meaning: object, **details: object) -> Iterator[str]:
    yield f"  {name}"
    lines = (f"{key}: {' '.join(one) if isinstance(one, list) else one}" for key, one in details.items() if one)
    for line in (str(meaning), *lines):
        yield textwrap.fill(line, _WIDTH, initial_indent=" " * 6, subsequent_indent=" " * 6, break_on_hyphens=False)


TABLES: Final[Mapping[str, tuple[Callable[[], list[Row]], Callable[[], Iterator[str]]]]] = {
    "rules": (rule_rows, _rules_text),
    "mutants": (mutant_rows, _mutants_text),
    "options": (option_rows, _options_text),
}
"""For each topic of `raftframe help`: its rows as JSON has them, and its lines as text."""
