"""The parts of the pages that are drawn from the code, between `<!-- begin: NAME -->` and `<!-- end: NAME -->`.

    python -m tests.unit.pages.drawing      writes them into the pages

`test_pages.py` says when a page and the code differ.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from itertools import groupby
from pathlib import Path

from checker.raft.mutants import MUTANTS
from raftframe.marks import Mark
from raftframe.states import rules as RULES
from raftframe.states.base_state import BaseState
from raftframe.states.candidate import CandidateState
from raftframe.states.follower import FollowerState
from raftframe.states.leader import LeaderState
from raftframe.states.pre_candidate import PreCandidateState
from raftframe.states.rules.base import Rules
from raftframe.states.state_map import TRANSITIONS, StandardStateMap
from scenarios.language.header import KEYS
from scenarios.language.help_text import topics_of
from scenarios.language.loaded import LoadedFile
from scenarios.language.loader import load
from scenarios.language.verbs import Verb
from scenarios.language.vocabulary import MODES, SEARCH_LIMITS, STAGES
from scenarios.raft import words as features
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from tests.tidy.repository import ROOT

SECTION = re.compile(r"§[\d.]+|figure \d+(?:, rules? \d+(?: and \d+)?)?")


# --- docs/language.md -------------------------------------------------------------------------------------------------


def verbs() -> Iterator[str]:
    """Draw one table for each group of verbs."""
    for group, rows in groupby(BUILT_IN_RAFT.verbs.values(), key=lambda verb: verb.group):
        yield f"**{group}**"
        yield ""
        yield from table(("form", "effect", "example", "modes"), map(_verb_row, rows))


def _verb_row(verb: Verb) -> tuple[str, ...]:
    possible = BUILT_IN_RAFT.verbs["explore"].modes if verb.place == "option" else verb.modes
    modes = "all" if len(possible) == len(MODES) else ", ".join(possible)
    example = next(line for line in verb.example.splitlines() if line.startswith(verb.name))
    return f"`{verb.syntax}`", verb.help, f"`{example}`", modes


def example_of(name: str) -> LoadedFile:
    """Load a scenario that holds the example of a verb."""
    verb = BUILT_IN_RAFT.verbs[name]
    example = f"explore\n  {verb.example}" if verb.place == "option" else verb.example
    return load("example.scenario", text=f"scenario: an example\nservers: 5\n\n{example}\n", read=_library)


def _library(path: Path) -> str:
    return f"scenario: a library called {path.name}\n\ndefine settled\n  settle\n"


def topic(name: str) -> Iterator[str]:
    """Draw the table of conditions or of message patterns."""
    _introduction, rows = topics_of(BUILT_IN_RAFT)[name]
    yield from table(
        ("form", "meaning"), ((" · ".join(f"`{form}`" for form in forms), it) for forms, it in rows.items())
    )


def headers() -> Iterator[str]:
    """Draw the table of header keys."""
    return table(("key", "value"), ((f"`{key}:`", text) for key, text in KEYS.items()))


def lists() -> Iterator[str]:
    """Draw every closed list."""
    yield from table(("invariant", "it holds when"), ((f"`{k}`", text) for k, text in features.INVARIANTS.items()))
    rows = ((f"`{name}`", text) for name, text in features.FEATURES.items())
    yield from table(("feature (`requires:`)", "meaning"), rows)
    settings = ((f"`{name}`", features.OPTION_VALUES.get(name, ("", "anything"))[1]) for name in features.OPTIONS)
    yield from table(("option (`options:`)", "value"), settings)
    words: tuple[tuple[str, Iterable[str]], ...] = (
        ("message types", features.MESSAGE_TYPES),
        ("roles", features.ROLES),
        ("fields", features.FIELDS),
        ("fields that `given` and `set` write", sorted(features.SETTABLE)),
        ("stages", STAGES),
        ("outcomes", features.OUTCOMES),
        ("facets of `show`", features.FACETS),
        ("marks", (mark.value for mark in Mark)),
        ("kinds of `vary`", ("deliver", *features.BUDGETS)),
        ("kinds of `limit`", (*SEARCH_LIMITS, *BUILT_IN_RAFT.limits, *features.BUDGETS.values())),
        ("commands of the bank", features.COMMANDS),
    )
    yield from table(("list", "words"), ((name, _code(each)) for name, each in words))


def _code(words: Iterable[str]) -> str:
    return " ".join(f"`{word}`" for word in words)


# --- docs/raft.md -----------------------------------------------------------------------------------------------------


def transitions() -> Iterator[str]:
    """The state diagram of `TRANSITIONS`."""
    yield "```mermaid"
    yield "stateDiagram-v2"
    yield "  [*] --> follower"
    for (before, cause), after in TRANSITIONS.items():
        yield f"  {before} --> {after}: {cause.value}"
    yield "```"
    yield ""


def topics(roles: Iterable[type]) -> set[type]:
    """The classes of `raftframe.states.rules` that *roles* are made of, but for the root of them all."""
    return {owner for role in roles for owner in role.__mro__ if owner.__module__.startswith(RULES.__name__)} - {Rules}


STATE_CLASSES = (FollowerState, PreCandidateState, CandidateState, LeaderState)
OWNERS: Mapping[str, type] = {
    "Every role": BaseState,
    "Follower": FollowerState,
    "Pre-candidate": PreCandidateState,
    "Candidate": CandidateState,
    "Leader": LeaderState,
    **dict(sorted((topic.__name__, topic) for topic in topics(STATE_CLASSES))),
    "Changes of role": StandardStateMap,
}
"""Who has rules: the state classes, the topics that they are made of, and the map."""


def rules() -> Iterator[str]:
    """A table a class, with the planted bugs that break each rule."""
    for title, owner in OWNERS.items():
        yield f"**{title}** ([{Path(inspect.getfile(owner)).name}](../{source_of(owner)}))"
        yield ""
        rows = (_rule_row(owner, name) for name in rule_names(owner))
        yield from table(("method", "what it decides or does", "source", "planted bug that breaks it"), rows)


def source_of(owner: type) -> str:
    """The file of a class, from the root of the repository."""
    return Path(inspect.getfile(owner)).relative_to(ROOT).as_posix()


def rule_names(owner: type) -> list[str]:
    """The public methods that *owner* itself defines, in the order of the file."""
    return [
        name for name, value in vars(owner).items() if callable(getattr(owner, name)) and name[0] != "_" and _is(value)
    ]


def _is(value: object) -> bool:
    return inspect.isfunction(value) or isinstance(value, staticmethod)


def killers(owner: type, name: str) -> list[str]:
    """The mutants that replace method *name* of *owner*, or of the class that *owner* has it from."""
    return [mutant.name for mutant in MUTANTS if _replaces(mutant.rules, owner, name)]


def _replaces(mixin: type, owner: type, name: str) -> bool:
    """Check whether *mixin* precedes the method that *owner* defines. A mixin that extends no role applies to all."""
    if name not in vars(mixin):
        return False
    meant = [role for role in STATE_CLASSES if issubclass(mixin, role)] or STATE_CLASSES
    return any(_definer(role, name) is owner for role in meant)


def _definer(role: type, name: str) -> type | None:
    return next((owner for owner in role.__mro__ if name in vars(owner)), None)


def _rule_row(owner: type, name: str) -> tuple[str, ...]:
    text = " ".join((inspect.getdoc(getattr(owner, name)) or "").split())
    sections = ", ".join(dict.fromkeys(match.rstrip(".") for match in SECTION.findall(text)))
    bugs = " ".join(f"`{bug}`" for bug in killers(owner, name))
    return f"`{name}`", re.sub(r" \([^()]*(?:§|figure|dissertation)[^()]*\)", "", text), sections, bugs


def mutants() -> Iterator[str]:
    """Every planted bug."""
    rows = ((f"`{m.name}`", m.summary, f"`{m.breaks}`", _rule_names_of(m.rules)) for m in MUTANTS)
    return table(("state map", "what goes wrong", "what breaks first", "rules replaced"), rows)


def _rule_names_of(mixin: type) -> str:
    return " ".join(f"`{name}`" for name, value in vars(mixin).items() if inspect.isfunction(value))


# --- writing ----------------------------------------------------------------------------------------------------------


def table(head: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> Iterator[str]:
    """A table of Markdown, and an empty line."""
    yield _row(head)
    yield _row(("---",) * len(head))
    for row in rows:
        yield _row(row)
    yield ""


def _row(cells: Iterable[str]) -> str:
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"


PARTS: Mapping[str, Mapping[str, Callable[[], Iterator[str]]]] = {
    "docs/language.md": {
        "conditions": partial(topic, "conditions"),
        "patterns": partial(topic, "patterns"),
        "verbs": verbs,
        "headers": headers,
        "lists": lists,
    },
    "docs/raft.md": {"transitions": transitions, "rules": rules, "mutants": mutants},
}


def drawn(page: str) -> str:
    """The text of a page with its parts drawn anew."""
    text = (ROOT / page).read_text(encoding="utf-8")
    for name, draw in PARTS[page].items():
        begin, end = f"<!-- begin: {name} -->\n", f"<!-- end: {name} -->"
        before, found, rest = text.partition(begin)
        _old, closed, after = rest.partition(end)
        assert found and closed, f"{page} lacks the part {name}"
        text = before + begin + "\n" + "\n".join(draw()) + "\n" + end + after
    return text


if __name__ == "__main__":
    for page in PARTS:
        (ROOT / page).write_text(drawn(page), encoding="utf-8")
