"""The tables of docs/project/bugs.md name scenarios that fail and tests that exist, and add up to the stated totals."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from scenarios.raft.adapter.portable import FOLDER

from .repository import ROOT

PAGE = ROOT / "docs/project/bugs.md"
TITLES_AND_TEXTS = re.split(r"^## (.*)\n", PAGE.read_text(encoding="utf-8"), flags=re.MULTILINE)[1:]
SECTIONS = dict(zip(TITLES_AND_TEXTS[::2], TITLES_AND_TEXTS[1::2], strict=True))
LIBRARIES = [title for title in SECTIONS if title != "Pitfalls"]
FIRST_SENTENCE = re.compile(
    r"\s*The adapter is `(?P<adapter>\S+\.py)`, and the tests are in\s\[.+?\]\((?P<tests>.+?)\)"
)


def _paths(library: str) -> tuple[Path, Path]:
    """Return the baseline and the test file of *library*, which names a section or links to an example's tests."""
    if link := re.search(r"\]\((.+)\)", library):
        tests = PAGE.parent / link[1]
        return tests.parents[1] / "known_failures.json", tests
    (title,) = (title for title in LIBRARIES if title.startswith(library))
    found = FIRST_SENTENCE.match(SECTIONS[title])
    assert found, f"begin the section {library} with its adapter and a link to its tests"
    record = found["adapter"].replace("adapter.py", "known_failures.json")
    return ROOT / "examples" / record, PAGE.parent / found["tests"]


def _rows(section: str) -> list[dict[str, str]]:
    """Return the table of *section*. Each row also has its `library`."""
    lines = [line for line in SECTIONS[section].splitlines() if line.startswith("|")]
    headings, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in lines)
    return [{"library": section} | dict(zip(headings, row, strict=True)) for row in rows]


@pytest.mark.parametrize("section", SECTIONS)
def test_each_portable_file_exists_and_is_a_recorded_failure(section: str) -> None:
    """Only the adapter `raft` has a record. `test_links.py` follows the cells that are links."""
    for row in _rows(section):
        failures = json.loads(_paths(row["library"])[0].read_bytes())["failures"]
        if row["scenario"] != "none" and not row["scenario"].startswith("["):
            file, *other_adapter = re.findall(r"`(.+?)`", row["scenario"])
            assert (FOLDER / f"{file}.scenario").exists(), file
            assert other_adapter or f"portable/{file}" in failures, file


@pytest.mark.parametrize("section", SECTIONS)
def test_each_bug_has_a_test_in_the_linked_file(section: str) -> None:
    for row in _rows(section):
        defined = re.findall(r"\b(?:def|func|fn|void) (\w+)\(", _paths(row["library"])[1].read_text(encoding="utf-8"))
        names = set(re.findall(r"`(\w+)`", row["test"]))
        assert names, row
        assert names - set(defined) == set()


@pytest.mark.parametrize("library", LIBRARIES)
def test_each_bug_has_its_conditions_its_search_result_and_its_upstream_state(library: str) -> None:
    for row in _rows(library):
        assert row["conditions"], row
        assert row["search"].partition(",")[0] in {"yes", "no", "rule", "warns"}
        assert row["upstream"] == "unknown" or "](https://" in row["upstream"]


def test_the_stated_totals_match_the_tables() -> None:
    bugs = [row for library in LIBRARIES for row in _rows(library)]
    found = [row["search"] for row in bugs if row["search"].startswith("yes")]
    page, readme = (" ".join(path.read_text(encoding="utf-8").split()) for path in (PAGE, ROOT / "README.md"))
    total = f"lists {len(bugs)} bugs in {len(LIBRARIES)} libraries"

    assert total in readme
    assert f"{total}, and separately {len(_rows('Pitfalls'))} [pitfalls]" in page
    assert f"reported {sum(row['upstream'] != 'unknown' for row in bugs)} of the bugs" in page
    assert f"found {len(found)} of the bugs, {found.count('yes, with bounds')} of them" in page
