"""Explains the word at the cursor, and finds where it is defined."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from importlib.util import decode_source
from pathlib import Path
from typing import Final

from scenarios.editor.document import ScenarioDocument
from scenarios.language.header import KEYS
from scenarios.language.help_text import topics_of
from scenarios.language.project import project_of
from scenarios.language.terms import Span
from scenarios.language.verbs import Verb

_WORD: Final = re.compile(r"\$?\w+(?:-\w+)*")
_REFERENCE: Final = re.compile(r"(?<![^\s,:])([\w./\\-]+):(\w+)")
_LEAD: Final = re.compile(r"\s*(?:try\s+)?")


def describe_verb(verb: Verb) -> str:
    """Return the help of *verb* as Markdown."""
    needs = f"; needs `{verb.feature}`" if verb.feature else ""
    return (
        f"```scenario\n{verb.syntax}\n```\n{verb.help}\n\nExample:\n```scenario\n{verb.example}\n```\n"
        f"Modes: {', '.join(verb.modes)}{needs}"
    )


def _found_at(pattern: re.Pattern[str], line: str, column: int) -> re.Match[str] | None:
    return next((found for found in pattern.finditer(line) if found.start() < column <= found.end() + 1), None)


def hover(document: ScenarioDocument, number: int, column: int) -> tuple[Span, str] | None:
    """Return the word at a place with its help as Markdown, or None."""
    line, vocabulary = document.line(number), document.vocabulary
    word = _found_at(_WORD, line, column)
    before = line[: word.start()] if word else ""
    if word is None or re.search(r'(?<!\S)#|"', re.sub(r'"(?:\\.|[^"\\])*"', "", before)):
        return None
    name, is_first = word[0], _LEAD.fullmatch(before) is not None
    if any(header.number == number for header in document.layout.header) and is_first:
        text = KEYS.get(name)
    elif is_first and name in vocabulary.verbs:
        text = describe_verb(vocabulary.verbs[name])
    elif name.startswith("$") or before.split()[-1:] == ["call"]:
        span = definition(document, number, column)
        define = document.defines.get(name)
        code = define.line.code if define else document.line(span.line).strip() if span else None
        text = code and f"```scenario\n{code}\n```"
    else:
        text = _meaning(document, name, is_field=before.endswith("."))
    return (Span(document.path, number, word.start() + 1, len(name)), text) if text else None


def _meaning(document: ScenarioDocument, name: str, *, is_field: bool) -> str | None:
    """Return what the tables of the vocabulary say about a word."""
    vocabulary = document.vocabulary
    for table in (vocabulary.invariants, vocabulary.features):
        if isinstance(table, Mapping) and name in table and not is_field:
            return str(table[name])
    written = re.compile(rf"\.{re.escape(name)}\b" if is_field else rf"(?<![\w.]){re.escape(name)}\b")
    rows = [
        f"`{form}`: {meaning}"
        for _, topic in topics_of(vocabulary).values()
        for forms, meaning in topic.items()
        for form in [form for form in forms if written.search(form)][:1]
    ]
    is_name = vocabulary.selector_kind(name) in ("server", "client") or name.isdigit()
    return "\n\n".join(rows[:3]) if rows and not is_name else None


def definition(document: ScenarioDocument, number: int, column: int) -> Span | None:
    """Return the place that the word at a place refers to: a define, a variable, a name, a file, or Python code."""
    line = document.line(number)
    used = re.match(r'\s*use\s+"([^"]+)"', line)
    if used is not None:
        file = Path(document.path).parent / used[1]
        return Span(str(file), 1, 1, 0) if "\0" not in used[1] and file.is_file() else None
    reference = _found_at(_REFERENCE, line, column) if document.is_in_header(number) else None
    if reference is not None:
        return place_in_python(Path(document.path), reference[1], reference[2])
    word = _found_at(_WORD, line, column)
    if word is None:
        return None
    if word[0].startswith("$"):
        return document.variables(number).get(word[0][1:])
    if line[: word.start()].split()[-1:] == ["call"]:
        if (define := document.defines.get(word[0])) is None:
            return None
        start = define.line.code.index(define.name, len("define"))
        return define.line.span(start, start + len(define.name))
    naming = re.compile(rf"\bas +({re.escape(word[0])})(?![\w-])")
    lines = (block.line for block in document.blocks() if block.line.number <= number)
    named = [one.span(*found.span(1)) for one in lines if (found := naming.search(one.code))]
    return named[-1] if named else None


def place_in_python(scenario: Path, module: str, name: str) -> Span | None:
    """Return the place of `module:name`. The file is searched as text, because importing it would run it."""
    base = module.replace(".", "/")
    names = [module] if module.endswith(".py") else [f"{base}.py", f"{base}/__init__.py"]
    defining = re.compile(rf"(?:(?:async +)?def +|class +)?({name})\s*[=:(]")
    for file in (folder / one for folder in (scenario.parent, project_of(scenario)) for one in names):
        with suppress(OSError, ValueError, SyntaxError):
            lines = decode_source(file.read_bytes()).split("\n") if file.is_file() else []
            for number, line in enumerate(lines, 1):
                if found := defining.match(line):
                    return Span(str(file), number, found.start(1) + 1, len(name))
            if lines:
                return Span(str(file), 1, 1, 0)
    return None
