"""Suggests this language's word for the word of another tool.

Spelling shows that `delivr` means `deliver`, but not that `kill` means `crash`. Capitals, `-` and `_` do not count:
`inFlight`, `in-flight` and `in_flight` are one word. A dialect has more such words in its vocabulary.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from scenarios.language.diagnostics import did_you_mean, suggest
from scenarios.language.vocabulary import Vocabulary

ONE_ON_A_LINE: Final = "write each statement on a line of its own"
WORDS: Final[Mapping[str, Mapping[str, str]]] = {
    "verb": {
        "advance": "sleep wait",
        "crash": "kill sigkill",
        "define": "def fn function macro",
        "deliver": "handle receive",
        "drop": "discard lose",
        "expect": "assert check ensure require verify",
        "for": "foreach",
        "heal": "connect join reconnect",
        "isolate": "disconnect",
        "let": "var",
        "note": "comment",
        "partition": "split",
        "pause": "freeze sigstop suspend",
        "repeat": "loop",
        "restart": "reboot recover revive",
        "resume": "sigcont unfreeze unpause",
        "show": "print",
        "use": "import include load",
        "when": "if",
    },
    "role": {"crashed": "dead down killed", "paused": "frozen", "running": "alive up"},
    "stage": {"arrived": "received", "dropped": "lost", "handled": "delivered", "in-flight": "pending"},
    "header": {
        "app": "application",
        "param": "matrix parameter parameters",
        "scenario": "name test title",
        "servers": "cluster nodes replicas",
        "state_map": "mutant",
        "summary": "description",
    },
}
"""The words of each closed list, and those that other tools have for them."""


def _our_word(word: str, *tables: Mapping[str, str]) -> str | None:
    """Return the key of the row that has *word* among its words."""
    rows = (row for table in tables for row in table.items())
    return next((ours for ours, others in rows if _plain(word) in others.lower().split()), None)


def _plain(word: str) -> str:
    return word.replace("-", "").replace("_", "").lower()


def suggest_word(kind: str, word: str, choices: Collection[str], vocabulary: Vocabulary) -> str:
    """Return what to write instead of *word*, which is none of *choices*: by its meaning, else by its spelling."""
    ours = _our_word(word, WORDS.get(kind, {}), vocabulary.synonyms.get(kind, {}))
    return f"did you mean `{ours}`?" if ours in choices else suggest(word, choices)


def suggest_line(line: str, vocabulary: Vocabulary) -> str:
    """Return what to write instead of the statement *line*, which begins with no verb."""
    verbs = (*vocabulary.statement_verbs, *vocabulary.events)
    first, _, rest = line.partition(" ")
    rest = rest.strip()
    second, _, further = rest.partition(" ")
    if first[-1:] in ",;" and first[:-1] in verbs:
        return ONE_ON_A_LINE
    same = _our_word(first, WORDS["verb"], vocabulary.synonyms.get("verb", {}))
    if same in verbs:
        return f"write: {same} {rest}".rstrip()
    if (other := _our_word(first, vocabulary.other_lines)) is not None:
        return f"write: {other}"
    if _plain(first) == "addnodes":
        return "write in the header: servers: 3"
    if second in verbs and vocabulary.selector_kind(first):
        return f"the verb comes first: {second} {first} {further}".rstrip()
    if first in (vocabulary.message_types or ()):
        return f"write: deliver {line}"
    if vocabulary.events and not did_you_mean(first, vocabulary.events):
        return f"{did_you_mean(first, verbs)} the events of this system are {', '.join(vocabulary.events)}".strip()
    return suggest(first, verbs)
