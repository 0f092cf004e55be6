"""`raftframe help`: the scenario language, the tables of the built-in Raft, and the pages of the manual."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

import click
from attrs import evolve

from checker.errors import UsageError
from scenarios.cli import COMMANDS
from scenarios.commands.common import json_option, print_json
from scenarios.commands.projects.installation import manual_folder

if TYPE_CHECKING:
    from scenarios.language.vocabulary import Vocabulary

RAFT_TOPICS = ("rules", "mutants", "options")


@click.command("help")
@click.argument("word", metavar="[VERB|verbs|conditions|patterns|rules|mutants|options|PAGE]", required=False)
@json_option
def command(word: str | None, as_json: bool) -> None:
    """Explain one VERB of the scenario language, its conditions or its message patterns. List all verbs by default.

    `rules`, `mutants` and `options` list those of the built-in Raft. PAGE prints a page of the manual; start with
    `tutorial`.
    """
    pages = _pages()
    if word in pages:
        if as_json:
            raise UsageError("a page of the manual is Markdown: leave --json out")
        click.echo(pages[word].read_text(encoding="utf-8"), nl=False)
        return
    if word in RAFT_TOPICS:
        _print_table(word, as_json)
        return
    from scenarios.language.help_text import help_text, topics_of
    from scenarios.raft.verb_table import ONLY_BUILT_IN

    word = None if word == "verbs" else word
    vocabulary, adapted = _all_words()
    words = (*vocabulary.verbs, *topics_of(vocabulary))
    if word is not None and word not in words:
        if word in COMMANDS and not as_json:
            other = import_module(f"scenarios.commands.{word}").command
            click.echo(other.get_help(click.Context(other, click.get_current_context().parent, word)))
            return
        if word not in adapted.events:
            raise UsageError(f"there is no verb {word!r}; {_hint(word, (*words, *RAFT_TOPICS, *pages), vocabulary)}")
        word = "event"
    if as_json:
        verbs = [
            {
                "verb": verb.name,
                "syntax": verb.syntax,
                "help": verb.help,
                "example": verb.example,
                "modes": list(verb.modes),
            }
            for verb in vocabulary.verbs.values()
            if word in (None, verb.name)
        ]
        topics = {
            name: [{"forms": list(forms), "meaning": meaning} for forms, meaning in topic.items()]
            if word in (None, name)
            else []
            for name, (_introduction, topic) in topics_of(vocabulary).items()
        }
        print_json({"format": 1, "verbs": verbs, **topics})
    else:
        click.echo(help_text(vocabulary, word), nl=False)
        if word in ONLY_BUILT_IN:
            click.echo(f"needs: the built-in Raft; for any Raft, {ONLY_BUILT_IN[word]}")
        if word is None:
            click.echo(f"The built-in Raft: help {', '.join(RAFT_TOPICS)}. The manual: help {', '.join(pages)}.")


def _hint(word: str, known: tuple[str, ...], vocabulary: Vocabulary) -> str:
    from scenarios.language.hints import suggest_word

    hint = suggest_word("verb", word, (*known, "verbs"), vocabulary).replace("`", "'")  # as other commands quote words
    return hint or "`raftframe help` lists the verbs and the pages"


def _all_words() -> tuple[Vocabulary, Vocabulary]:
    """Return a vocabulary with the verbs and conditions of all dialects, and that of an adapted Raft."""
    from scenarios.dialects import standard_vocabulary
    from scenarios.language.tree import Try
    from scenarios.language.verbs import Verb
    from scenarios.language.vocabulary import Vocabulary
    from scenarios.raft.adapter.vocabulary import ADAPTED_RAFT

    standard = standard_vocabulary()
    every = {**standard.verbs, **{name: one for name, one in Vocabulary().verbs.items() if name not in standard.verbs}}
    meaning = "execute the statement, and continue even if it has no effect"
    every["try"] = Verb("try STATEMENT", Try, "try deliver any", meaning, group="structure")
    groups = list(dict.fromkeys(verb.group for verb in every.values()))
    verbs = dict(sorted(every.items(), key=lambda row: groups.index(row[1].group)))
    return evolve(standard, verbs=verbs), ADAPTED_RAFT


def _pages() -> dict[str, Path]:
    """Return the pages of the manual by their names."""
    return dict(sorted((path.stem, path) for path in manual_folder().rglob("*.md")))


def _print_table(topic: str, as_json: bool) -> None:
    from scenarios.raft.builtin.reference import TABLES

    rows, lines = TABLES[topic]
    if as_json:
        print_json({"format": 1, topic: rows()})
    else:
        click.echo("\n".join(lines()))
