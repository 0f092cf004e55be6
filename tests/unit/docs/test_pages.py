"""The pages are what the code is: examples that load, excerpts that are there."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from scenarios.language.loaded import LoadedFile
from scenarios.language.loader import load
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from tests.tidy.documents import blocks
from tests.tidy.repository import ROOT, shown

DOCS = sorted((ROOT / "docs").rglob("*.md"))
LINK = re.compile(r"\]\((?!https?:)([^)#\s]+)?(?:#([^)\s]+))?\)")


def example_of(name: str) -> LoadedFile:
    """Load a scenario that holds the example of a verb."""
    verb = BUILT_IN_RAFT.verbs[name]
    example = f"explore\n  {verb.example}" if verb.place == "option" else verb.example
    return load("example.scenario", text=f"scenario: an example\nservers: 5\n\n{example}\n", read=_library)


def _library(path: Path) -> str:
    return f"scenario: a library called {path.name}\n\ndefine settled\n  settle\n"


@pytest.mark.parametrize("verb", BUILT_IN_RAFT.verbs)
def test_the_example_of_a_verb_is_right(verb: str) -> None:
    """A line of it begins with the verb, and it loads without an error."""
    loaded = example_of(verb)

    assert verb in [line.split()[0] for line in BUILT_IN_RAFT.verbs[verb].example.splitlines() if line]
    assert not loaded.errors, "\n".join(map(str, loaded.errors))


@pytest.mark.parametrize("page", DOCS, ids=shown)
def test_excerpts_are_from_the_file_that_they_name(page: Path) -> None:
    """A `py` block with `from=FILE` stands in that file, word for word."""
    for block in blocks(page.read_text(encoding="utf-8")):
        if source := re.search(r"\bfrom=(\S+)", block.options):
            text = (ROOT / source[1]).read_text(encoding="utf-8")
            assert block.code in text, f"{page.name}:{block.line}: not in {source[1]}"


@pytest.mark.parametrize("page", [*DOCS, ROOT / "ARCHITECTURE.md"], ids=shown)
def test_links_lead_somewhere(page: Path) -> None:
    """Each link within the repository names a file that exists, and a heading that is in it."""
    for name, anchor in LINK.findall(page.read_text(encoding="utf-8")):
        target = (page.parent / name).resolve() if name else page
        assert target.exists(), f"{page.name} links to {name}"
        assert not anchor or anchor in _anchors(target), f"{page.name} links to {name}#{anchor}"


def _anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.+)$", page.read_text(encoding="utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}
