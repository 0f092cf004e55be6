"""Links lead somewhere, and each page of the manual can be found. `make docs` checks the links of the site too."""

import re

from click.testing import CliRunner

from scenarios.cli import raftframe

from .repository import ROOT, shown
from .site import broken_links, documents, with_plain_bars

PROMISED_NAMES = """
adapter api application bugs checking ci counterexamples debugging editors faults glossary go java json lab limits
maelstrom performance pipes proofs python raft recordings rust scenarios search servers services switches testing
threads tutorial upgrading world writing_scenarios your_code your_raft
"""


def test_each_link_leads_to_a_file_and_a_heading():
    assert {shown(path): links for path in documents() if (links := broken_links(path))} == {}


def test_a_missing_file_and_a_missing_heading_are_broken_links(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("# The `step`\n[a](#the-step) [`b`](b.md) [c](page.md#c) `d[0](e)`\n```\n# c\nf[1](g)\n```\n")

    assert broken_links(page) == ["b.md", "page.md#c"]


def test_the_readme_and_the_menu_of_the_site_name_each_page():
    pages = {shown(path) for path in (ROOT / "docs").rglob("*.md")}

    for index in ("README.md", "mkdocs.yml"):
        assert set(re.findall(r"docs/[\w/]+\.md", (ROOT / index).read_text(encoding="utf-8"))) == pages, index


def test_help_prints_each_page_by_its_name_without_the_folder():
    pages = list((ROOT / "docs").rglob("*.md"))

    assert set(PROMISED_NAMES.split()) <= {page.stem for page in pages}
    for page in pages:
        assert CliRunner().invoke(raftframe, ["help", page.stem]).stdout == page.read_text(encoding="utf-8"), page


def test_the_site_shows_a_bar_in_the_code_of_a_table_without_its_backslash():
    assert with_plain_bars("| `A \\| B` | a \\| b |\n`\\|`\n") == "| `A | B` | a \\| b |\n`\\|`\n"
