"""The manual and `--help` use standard terms. Identifiers keep their names, which the glossary explains."""

import re

import click
import pytest

from scenarios.cli import COMMANDS, raftframe

from .repository import ROOT, shown
from .terms import STANDARD_TERMS

MANUAL = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
PAGES = [*MANUAL, ROOT / "ARCHITECTURE.md", *sorted((ROOT / "examples").glob("*/README.md"))]
CODE_OR_LINK_TARGET = re.compile(r"^ *```.*?^ *```|`[^`]*`|\]\([^)]*\)", re.MULTILINE | re.DOTALL)


def corrections(text):
    prose = " ".join(CODE_OR_LINK_TARGET.sub("_", text).lower().split())
    return {found[0]: term for old, term in STANDARD_TERMS.items() if (found := re.search(rf"\b({old})\b", prose))}


def test_prose_is_corrected_and_code_is_not():
    text = "Mend the portable\nsuite, with `habits` and [a link](reign.md).\n```\nplanted\n```\n"

    assert corrections(text) == {"mend": "fix", "portable suite": "conformance suite"}


@pytest.mark.parametrize("page", PAGES, ids=shown)
def test_a_page_uses_standard_terms(page):
    assert corrections(page.read_text(encoding="utf-8")) == {}


@pytest.mark.parametrize("name", COMMANDS)
def test_the_help_of_a_command_uses_standard_terms(name):
    command = raftframe.get_command(click.Context(raftframe), name)
    options = [option.help or "" for option in command.params if isinstance(option, click.Option)]

    assert corrections("\n".join([COMMANDS[name], command.help, *options])) == {}
