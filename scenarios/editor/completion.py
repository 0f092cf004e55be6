"""Proposes the words that can stand at the cursor. All come from the vocabulary of the file."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Literal, NamedTuple

from attrs import frozen

from scenarios.editor.document import ScenarioDocument
from scenarios.editor.navigation import describe_verb
from scenarios.editor.state_fields import fields_in_source
from scenarios.editor.syntax import tokens_of_line, words_of_form
from scenarios.language.header import KEYS, NETWORKS, OPTIONAL_KEYS, REPEATABLE
from scenarios.language.text import name_in_line
from scenarios.language.verbs import Verb
from scenarios.language.vocabulary import BUILTIN_PARAMETERS, GROUP_SELECTORS, MODES, SEARCH_LIMITS, STAGES, Vocabulary

WordKind = Literal["verb", "header", "server", "field", "message", "variable", "define", "word"]


class Completion(NamedTuple):
    """A word, a line about it, and more help in Markdown."""

    word: str
    kind: WordKind
    detail: str = ""
    help: str = ""


@frozen
class SystemWords:
    """The names that a run has shown. A system of the user has no others before it is imported."""

    actors: tuple[str, ...] = ()
    events: tuple[str, ...] = ()
    fields: tuple[str, ...] = ()
    message_types: tuple[str, ...] = ()
    state_fields: tuple[str, ...] = ()  # of the application
    settings: tuple[str, ...] = ()


def completions(
    document: ScenarioDocument, number: int, column: int, seen: SystemWords
) -> tuple[int, list[Completion]]:
    """Return the column where the word at the cursor begins, and the words that fit there, the likeliest first."""
    typed = document.line(number)[: column - 1]
    word = re.search(r"\$?[\w-]{0,200}$", typed[-201:])
    assert word is not None, "the pattern matches the end of any text"
    before = typed[: len(typed) - len(word[0])]
    if word[0].startswith("$"):
        names = (*document.variables(number), *BUILTIN_PARAMETERS)
        found: Iterable[Completion] = _words((f"${name}" for name in names), "variable")
    elif any(
        kind in ("comment", "string", "title") and end > len(typed) for _, end, kind in tokens_of_line(f"{typed}x")
    ):
        found = ()
    elif before.strip() in ("", "try"):
        found = _first_words(document, number, before, seen)
    elif document.is_in_header(number) and (header := re.match(r"([\w-]+) *:", before)):
        found = _words(_header_values(header[1], document.vocabulary, seen))
    else:
        found = _arguments(document, before, seen)
    unique: dict[str, Completion] = {}
    for one in found:
        unique.setdefault(one.word, one)
    return len(before) + 1, [*unique.values()]


def _words(words: Iterable[str] | None, kind: WordKind = "word") -> list[Completion]:
    return [Completion(word, kind) for word in words or ()]


def _first_words(document: ScenarioDocument, number: int, before: str, seen: SystemWords) -> Iterator[Completion]:
    vocabulary = document.vocabulary
    if not before and document.is_in_header(number):
        present = {line.key for line in document.layout.header if line.number != number}
        unfit = set() if vocabulary.is_open else OPTIONAL_KEYS - {*vocabulary.headers}
        for key in dict.fromkeys((*KEYS, *vocabulary.headers)):
            if key not in (present - REPEATABLE) | unfit:
                yield Completion(f"{key}:", "header", KEYS.get(key, ""))
    parent = _verb_above(document, number, len(before) - len(before.lstrip()))
    is_option = parent is not None and parent.block == "options"
    for name in vocabulary.option_verbs if is_option else vocabulary.statement_verbs:
        verb = vocabulary.verbs.get(name)
        yield Completion(name, "verb", verb.syntax, describe_verb(verb)) if verb else Completion(name, "verb")
    if not is_option:
        yield from _words(map(name_in_line, seen.events), "verb")


def _verb_above(document: ScenarioDocument, number: int, indent: int) -> Verb | None:
    """Return the verb in whose block a line with this *indent* stands."""
    outer = [block for block in document.blocks() if block.line.number < number and block.line.indent < indent]
    return document.vocabulary.verbs.get(outer[-1].verb) if outer else None


def _header_values(key: str, vocabulary: Vocabulary, seen: SystemWords) -> Iterable[str]:
    if key == "state_map":
        from checker.raft.mutants import MUTANTS  # slow to import

        return [mutant.name for mutant in MUTANTS]
    values: dict[str, Iterable[str]] = {
        "modes": MODES,
        "network": NETWORKS,
        "requires": vocabulary.features,
        "options": vocabulary.options,
        "settings": seen.settings,
        "known-bug": vocabulary.invariants,
        "pairwise": ("on", "off"),
    }
    return values.get(key, ())


def _arguments(document: ScenarioDocument, before: str, seen: SystemWords) -> Iterator[Completion]:
    vocabulary, words = document.vocabulary, before.split()
    name, *others = words[1:] if words[0] == "try" and words[1:] else words
    if before.endswith("."):
        yield from _words(_fields(document, words[-1], seen), "field")
    elif name == "call" and not others:
        for define in document.defines.values():
            yield Completion(define.name, "define", define.line.code)
    elif re.search(r"\bis +(not +)?$", before[-40:]):
        yield from _words((*vocabulary.roles, *STAGES, "not"))
    elif words[-1] == "mark":
        yield from _words(sorted(vocabulary.marks or ()))
    elif name == "limit":
        yield from _words((*SEARCH_LIMITS, *vocabulary.limits, *filter(None, vocabulary.budgets.values())))
    else:
        yield from _words(("deliver", *(seen.events or vocabulary.budgets)) if name == "vary" else ())
        yield from _words(vocabulary.facets if name == "show" else vocabulary.invariants if name == "ignore" else ())
        yield from _parts_of(vocabulary.verbs.get(name), vocabulary, seen)


def _fields(document: ScenarioDocument, path: str, seen: SystemWords) -> Iterable[str]:
    """Return the names that may follow *path*, such as `s1.` or `s1.state.`."""
    vocabulary, app = document.vocabulary, document.loaded.header.app
    has_own = vocabulary.is_open or vocabulary.fields is None
    if not has_own and path.count(".") == 2 and path.endswith(".state."):
        return (*fields_in_source(Path(document.path), app or ""), *seen.state_fields)
    if path.count(".") > 1:
        return ("length",)
    fields = seen.fields if has_own and seen.fields else vocabulary.fields or ()
    return [name for name in fields if name != "balance" or has_own or app in (None, "bank")]


def _parts_of(verb: Verb | None, vocabulary: Vocabulary, seen: SystemWords) -> Iterator[Completion]:
    """Yield what the syntax of *verb* has room for. P is a pattern of messages there, and C a condition."""
    has_pattern, has_condition = (bool(verb and re.search(rf"\b{letter}\b", verb.syntax)) for letter in "PC")
    types = seen.message_types if vocabulary.is_open and seen.message_types else vocabulary.message_types
    messages = _words(map(name_in_line, types or seen.message_types), "message")
    yield from messages if has_pattern else ()
    yield from _words(map(name_in_line, seen.actors if vocabulary.is_open else vocabulary.actors), "server")
    yield from _words((*vocabulary.role_selectors, *sorted(GROUP_SELECTORS - {"*"})), "server")
    yield from _words(words_of_form(verb.syntax)[1:] if verb else ())
    if has_condition:
        yield from messages
        yield from _words(vocabulary.invariants)
    for topic, is_used in ((vocabulary.patterns, has_pattern or has_condition), (vocabulary.conditions, has_condition)):
        for forms, meaning in topic.items() if is_used else ():
            yield from (Completion(word, "word", meaning) for form in forms for word in words_of_form(form))
