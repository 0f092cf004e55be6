"""The text of `raftframe help`: the verbs, conditions and message patterns of a vocabulary."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import chain, groupby
from typing import Final

from scenarios.language.verbs import Verb
from scenarios.language.vocabulary import Topic, Vocabulary

COMMON_VERBS: Final = (
    *("elect", "client", "deliver", "drop", "hold", "release", "settle", "crash", "restart"),
    *("partition", "isolate", "heal", "expect", "eventually", "pause"),
)


def topics_of(vocabulary: Vocabulary) -> Mapping[str, tuple[str, Topic]]:
    """Return the introduction and the forms of each topic."""
    return {
        "conditions": ("C in the syntax of a verb is a condition, as in `expect C`.", vocabulary.conditions),
        "patterns": ("P in the syntax of a verb is a message pattern, as in `drop P`.", vocabulary.patterns),
    }


def help_text(vocabulary: Vocabulary, word: str | None = None) -> str:
    """Return the help for a verb or a topic, or the list of all verbs. Raise KeyError for any other word."""
    if word is None:
        common = [vocabulary.verbs[name] for name in COMMON_VERBS if name in vocabulary.verbs]
        others = (verb for verb in vocabulary.verbs.values() if verb not in common)
        groups = chain([("most files need only these", iter(common))], groupby(others, key=lambda verb: verb.group))
        verbs = [_section(group, ((verb.syntax, verb.help) for verb in rows)) for group, rows in groups]
        return "\n".join((*verbs, "`raftframe help VERB` adds an example. See also: help conditions, help patterns.\n"))
    if word in topics_of(vocabulary):
        introduction, topic = topics_of(vocabulary)[word]
        return _section(introduction + "\n", (("   ".join(forms), meaning) for forms, meaning in topic.items()))
    return _verb_help(vocabulary.verbs[word])


def _section(title: str, rows: Iterable[tuple[str, str]]) -> str:
    return f"{title}\n" + "".join(f"  {form}\n      {meaning}\n" for form, meaning in rows)


def _verb_help(verb: Verb) -> str:
    example = "".join(f"    {line}".rstrip() + "\n" for line in verb.example.splitlines())
    needs = f"needs: {verb.feature}\n" if verb.feature else ""
    return f"{verb.syntax}\n    {verb.help}\n\nexample:\n{example}\nmodes: {', '.join(verb.modes)}\n{needs}"
