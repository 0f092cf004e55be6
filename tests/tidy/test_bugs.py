"""The tables of docs/bugs.md name files that fail, and tests that exist."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from scenarios.adapted.portable import FOLDER

from .repository import ROOT

PAGE = ROOT / "docs" / "bugs.md"
TITLES_AND_TEXTS = re.split(r"^## (.*)\n", PAGE.read_text(encoding="utf-8"), flags=re.MULTILINE)[1:]
SECTIONS = dict(zip(TITLES_AND_TEXTS[::2], TITLES_AND_TEXTS[1::2], strict=True))
FIRST_SENTENCE = re.compile(r"\s*`(?P<adapter>\S+\.py)`; the tests? (?:is|are) in\s\[.+?\]\((?P<tests>.+?)\)")


def _paths(library: str) -> tuple[Path, Path]:
    """Return the recorded failures and the file of tests of *library*."""
    found = FIRST_SENTENCE.match(SECTIONS[library])
    assert found, f"begin the section {library} with its adapter and a link to its tests"
    record = found["adapter"].replace("adapter.py", "known_failures.json")
    return ROOT / "examples" / record, PAGE.parent / found["tests"]


def _column(library: str, name: str) -> tuple[str, list[str]]:
    """Return the heading that begins with *name*, and the cells below it."""
    lines = [line for line in SECTIONS[library].splitlines() if line.startswith("|")]
    headings, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in lines)
    (place,) = (place for place, heading in enumerate(headings) if heading.startswith(name))
    return headings[place], [row[place] for row in rows]


@pytest.mark.parametrize("library", SECTIONS)
def test_each_portable_file_exists_and_is_a_recorded_failure(library: str) -> None:
    """Only the adapter `raft` has a record. `test_links.py` follows the cells that are links."""
    failures = json.loads(_paths(library)[0].read_bytes())["failures"]

    for cell in _column(library, "file")[1]:
        if cell != "none" and not cell.startswith("["):
            file, *other_adapter = re.findall(r"`(.+?)`", cell)
            assert (FOLDER / f"{file}.scenario").exists(), file
            assert other_adapter or f"portable/{file}" in failures, file


@pytest.mark.parametrize("library", SECTIONS)
def test_each_bug_has_a_test_in_the_linked_file(library: str) -> None:
    defined = re.findall(r"\b(?:def|func|fn|void) (\w+)\(", _paths(library)[1].read_text(encoding="utf-8"))
    heading, cells = _column(library, "test")
    prefix = "".join(re.findall(r"`(\w+)`", heading))

    for cell in cells:
        names = {prefix + name for name in re.findall(r"`(\w+)`", cell)}
        assert names, cell
        assert names - set(defined) == set()


@pytest.mark.parametrize("library", SECTIONS)
def test_each_bug_says_whether_the_search_finds_it(library: str) -> None:
    assert {cell.partition(",")[0] for cell in _column(library, "search")[1]} <= {"yes", "no", "warns"}
