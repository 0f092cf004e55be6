"""The parts of the pages that are drawn from the code, between `<!-- begin: NAME -->` and `<!-- end: NAME -->`.

    python -m tests.unit.pages.drawing      writes them into the pages

`test_pages.py` says when a page and the code differ.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from pathlib import Path

from raftframe.states.state_map import TRANSITIONS
from scenarios.language.header import KEYS
from scenarios.language.help_text import topics_of
from scenarios.language.loaded import LoadedFile
from scenarios.language.loader import load
from scenarios.language.verbs import GROUPS, Verb, by_name
from scenarios.language.vocabulary import MODES, SEARCH_LIMITS, STAGES, Vocabulary
from scenarios.raft import words as features
from scenarios.raft.verb_table import ONLY_BUILT_IN
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from tests.tidy.repository import ROOT

# --- docs/reference/scenarios.md --------------------------------------------------------------------------------------


def verbs() -> Iterator[str]:
    """Draw one table for each group of verbs."""
    every = [*{**Vocabulary().verbs, **BUILT_IN_RAFT.verbs}.values(), Vocabulary().verbs["elapse"]]
    for group in dict.fromkeys(verb.group for verb in BUILT_IN_RAFT.verbs.values()):
        yield from table((group, "effect"), (_verb_row(verb) for verb in every if verb.group == group))


def _verb_row(verb: Verb) -> tuple[str, ...]:
    possible = BUILT_IN_RAFT.verbs["explore"].modes if verb.place == "option" else verb.modes
    notes = [] if len(possible) == len(MODES) else list(possible)
    if verb.node not in {general.node for general in by_name(GROUPS).values()}:
        notes.insert(0, "built-in" if verb.name in ONLY_BUILT_IN else "Raft")
    return f"`{verb.syntax}`", verb.help + (f" (*{', '.join(notes)}*)" if notes else "")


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
    settings: dict[str, list[str]] = {}
    for name in features.OPTIONS:
        settings.setdefault(features.OPTION_VALUES.get(name, ("", "anything"))[1], []).append(name)
    yield from table(("options (`options:`)", "value"), ((_code(names), value) for value, names in settings.items()))
    words: tuple[tuple[str, Iterable[str]], ...] = (
        ("message types", features.MESSAGE_TYPES),
        ("roles", features.ROLES),
        ("fields", features.FIELDS),
        ("fields that `given` and `set` write", sorted(features.SETTABLE)),
        ("stages", STAGES),
        ("outcomes", features.OUTCOMES),
        ("facets of `show`", features.FACETS),
        ("kinds of `vary`", ("deliver", *features.BUDGETS)),
        ("kinds of `limit`", (*SEARCH_LIMITS, *BUILT_IN_RAFT.limits, *features.BUDGETS.values())),
        ("commands of the bank", features.COMMANDS),
    )
    yield from table(("list", "words"), ((name, _code(each)) for name, each in words))


def _code(words: Iterable[str]) -> str:
    return " ".join(f"`{word}`" for word in words)


# --- docs/reference/raft.md -------------------------------------------------------------------------------------------


def transitions() -> Iterator[str]:
    """The table of `TRANSITIONS`."""
    roles: dict[tuple[str, str], list[str]] = {}
    for (before, cause), after in TRANSITIONS.items():
        roles.setdefault((cause.value, str(after)), []).append(str(before))
    yield from table(("role", "cause", "new role"), ((", ".join(before), *rest) for rest, before in roles.items()))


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
    "docs/reference/scenarios.md": {
        "conditions": partial(topic, "conditions"),
        "patterns": partial(topic, "patterns"),
        "verbs": verbs,
        "headers": headers,
        "lists": lists,
    },
    "docs/reference/raft.md": {"transitions": transitions},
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
