"""`raftframe help`: the scenario language, the tables of the built-in Raft, and the pages of the manual."""

from __future__ import annotations

from pathlib import Path

import click
from attrs import evolve

from checker.errors import UsageError, did_you_mean
from scenarios.commands.common import json_option, print_json

RAFT_TOPICS = ("rules", "mutants", "options")


@click.command("help")
@click.argument("word", metavar="[VERB|conditions|patterns|rules|mutants|options|PAGE]", required=False)
@json_option
def command(word: str | None, as_json: bool) -> None:
    """Explain one VERB of the scenario language, its conditions or its message patterns. List all verbs by default.

    `rules`, `mutants` and `options` list those of the built-in Raft. A PAGE of the manual is printed whole: begin with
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
    from scenarios.dialects import standard_vocabulary
    from scenarios.language.help_text import help_text, topics_of
    from scenarios.language.vocabulary import Vocabulary

    standard = standard_vocabulary()
    every = {
        **standard.verbs,
        **{name: verb for name, verb in Vocabulary().verbs.items() if name not in standard.verbs},
    }
    groups = list(dict.fromkeys(verb.group for verb in every.values()))
    vocabulary = evolve(standard, verbs=dict(sorted(every.items(), key=lambda row: groups.index(row[1].group))))
    words = (*vocabulary.verbs, *topics_of(vocabulary))
    if word is not None and word not in words:
        raise UsageError(f"there is no verb {word!r}; {did_you_mean(word, (*words, *RAFT_TOPICS, *pages))}")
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
        if word is None:
            click.echo(f"The built-in Raft: help {', '.join(RAFT_TOPICS)}. The manual: help {', '.join(pages)}.")


def _pages() -> dict[str, Path]:
    """Return the pages of the manual: those of a clone, or else those that the wheel has installed."""
    home = Path(__file__).resolve().parents[2]
    folder = home / ("docs" if (home / "pyproject.toml").exists() else "raftframe_manual")
    return {path.stem: path for path in sorted(folder.glob("*.md"))}


def _print_table(topic: str, as_json: bool) -> None:
    from checker.raft.reference import TABLES

    rows, lines = TABLES[topic]
    if as_json:
        print_json({"format": 1, topic: rows()})
    else:
        click.echo("\n".join(lines()))
