"""The tables of the manual that mirror tables of the code, such as the verbs and the faults."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator

from checker.model.faults.table import DEMANDS, FAULTS
from checker.raft.adapter.rules import RULES
from checker.raft.deadlines import METRICS
from checker.raft.habits import HABITS
from raftframe.states.state_map import TRANSITIONS
from scenarios.language.header import KEYS
from scenarios.language.help_text import topics_of
from scenarios.language.verbs import GROUPS, Verb, by_name
from scenarios.language.vocabulary import MODES, SEARCH_LIMITS, STAGES, Vocabulary
from scenarios.raft import words as features
from scenarios.raft.verb_table import ONLY_BUILT_IN
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from scenarios.services import vocabulary as services
from tests.releases.versions import VERSIONS

from .repository import ROOT

# --- docs/reference/scenarios.md --------------------------------------------------------------------------------------


def verbs() -> Iterator[str]:
    """Draw one table for each group of verbs."""
    every = [*{**Vocabulary().verbs, **BUILT_IN_RAFT.verbs}.values(), Vocabulary().verbs["elapse"]]
    every += filter(_is_for_services, services.SERVICE.verbs.values())
    for group in dict.fromkeys(verb.group for verb in BUILT_IN_RAFT.verbs.values()):
        yield from table((group, "effect"), (_verb_row(verb) for verb in every if verb.group == group))


def _is_for_services(verb: Verb) -> bool:
    return verb.node.__module__ == services.__name__


def _verb_row(verb: Verb) -> tuple[str, ...]:
    possible = BUILT_IN_RAFT.verbs["explore"].modes if verb.place == "option" else verb.modes
    notes = [] if len(possible) == len(MODES) else list(possible)
    if _is_for_services(verb):
        notes.insert(0, "service")
    elif verb.node not in {general.node for general in by_name(GROUPS).values()}:
        notes.insert(0, "built-in" if verb.name in ONLY_BUILT_IN else "Raft")
    return f"`{verb.syntax}`", verb.help + (f" (*{', '.join(notes)}*)" if notes else "")


def topic(name: str) -> Iterator[str]:
    """Draw the table of conditions or of message patterns."""
    _introduction, rows = topics_of(BUILT_IN_RAFT)[name]
    yield from table(
        ("form", "meaning"), ((" · ".join(f"`{form}`" for form in forms), it) for forms, it in rows.items())
    )


def headers() -> Iterator[str]:
    """Draw the table of header keys."""
    keys = {
        **KEYS,
        "section": "the section of the Raft paper or of Ongaro's dissertation that a Raft's scenario tests",
        "source": "the bug in a real implementation that a Raft's scenario reproduces",
    }
    return table(("key", "value"), ((f"`{key}:`", text) for key, text in keys.items()))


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


# --- docs/reference/adapter.md ----------------------------------------------------------------------------------------


def deviations() -> Iterator[str]:
    """Draw the table of `HABITS`."""
    rows = ((f"`{name}`", row.text, _code(row.unchecked), _code(row.usual.split())) for name, row in HABITS.items())
    return table(("deviation", "meaning", "not checked", "skips scenarios that require"), rows)


def rules() -> Iterator[str]:
    """Draw the rules of Figure 2."""
    return table(("rule", "meaning"), ((f"`{name}`", rule.demand) for name, rule in RULES.items()))


def suite_results() -> Iterator[str]:
    """Draw the results that `make record-rafts` has recorded. Only an exercised scenario counts as passed."""
    runs = json.loads((ROOT / "tests/rafts/runs.json").read_bytes())
    rows = []
    for path in sorted((ROOT / "examples").glob("*/*known_failures.json")):
        prefix, baseline = path.name.removesuffix("known_failures.json"), json.loads(path.read_bytes())
        name, adapter = prefix.rstrip("_") or path.parent.name, f"{path.parent.name}/{prefix}adapter.py"
        ran = sum(name in rafts.split() for rafts in runs.values())
        failed, not_exercised = len(baseline["failures"]), len(baseline["not_exercised"])
        counts = ran - failed - not_exercised, failed, not_exercised, len(runs) - ran
        rows.append((f"[{adapter}](../../examples/{adapter})", *map(str, counts)))
    return table(("file", "passed", "failed", "not exercised", "skipped"), rows)


# --- docs/reference/search.md -----------------------------------------------------------------------------------------


def measurements() -> Iterator[str]:
    """Draw the table of `METRICS`."""
    rows = ((f"`{name}`", metric.activity, str(metric.warning)) for name, metric in METRICS.items())
    return table(("name", "measures the time for", "warns if the time exceeds"), rows)


# --- docs/project/upgrading.md ----------------------------------------------------------------------------------------


def formats() -> Iterator[str]:
    """Draw the version of each format."""
    return table(("format", "version"), ((name, str(version)) for name, version in VERSIONS.items()))


# --- docs/reference/faults.md -----------------------------------------------------------------------------------------


def faults() -> Iterator[str]:
    """Draw the table of `FAULTS`."""
    rows = ((f"`{name}`", row.text, row.concerns, row.needs) for name, row in FAULTS.items())
    return table(("name", "fault", "applies to", "needs"), rows)


def demands() -> Iterator[str]:
    """Draw the table of `DEMANDS`."""
    rows = ((f"`{name}`", row.text, row.concerns, row.needs) for name, row in DEMANDS.items())
    return table(("name", "demand", "applies to", "needs"), rows)


# --- docs/reference/json.md -------------------------------------------------------------------------------------------


def json_keys(keys: dict[str, list[str]]) -> Iterator[str]:
    """Draw one table of `reference_json.toml`."""
    return table(("key", "type", "meaning"), ((f"`{key}`", *row) for key, row in keys.items()))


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


def escaped(text: str) -> str:
    """Return *text* so that Markdown finds no HTML tag in it."""
    return re.sub(r"(`[^`]*`)|<", lambda found: found[1] or "&lt;", text)
