"""Builds the manual as a site with search, in `build/site`: `make docs`.

The pages are written for a clone, so they link to source files and folders too. Each of these gets a page of its own.
Zensical then fails on every link or anchor that leads nowhere.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final

from .repository import ROOT, files

PAGES: Final = ROOT / "build" / "pages"
_FENCED_OR_LINK: Final = re.compile(r"^( *```).*?^\1 *$|`[^`\n]*`|\]\(([^)\s]+)\)", re.MULTILINE | re.DOTALL)
_OPTION: Final = re.compile(r"^( *```\w+) (?:file|from)=(\S+)$", re.MULTILINE)
_ROW: Final = re.compile(r"^\|.*", re.MULTILINE)
_UNSEARCHED: Final = "---\nsearch:\n  exclude: true\n---\n"


def documents() -> list[Path]:
    """Return the Markdown files of the manual, of the examples and of the libraries."""
    return [path for path in files() if path.suffix == ".md" and not path.is_relative_to(ROOT / "tests" / "releases")]


def with_links(text: str, change: Callable[[str], str]) -> str:
    """Return *text* with each link inside the repository changed. Code has no links."""
    return _FENCED_OR_LINK.sub(
        lambda found: found[0] if found[2] is None or "://" in found[2] else f"]({change(found[2])})", text
    )


def with_plain_bars(text: str) -> str:
    """Return *text* without the backslash before a `|` in the code of a table. Only GitHub hides it."""
    return _ROW.sub(lambda row: re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0]), text)


def broken_links(document: Path) -> list[str]:
    """Return the links of *document* that lead to no file, or to no heading."""
    broken = []

    def follow(link: str) -> str:
        name, _, anchor = link.partition("#")
        target = document.parent / name if name else document
        if not target.exists() or (anchor and anchor not in _anchors(target)):
            broken.append(link)
        return link

    with_links(document.read_text(encoding="utf-8"), follow)
    return broken


def _anchors(document: Path) -> Iterator[str]:
    prose = re.sub(r"^( *```).*?^\1 *$", "", document.read_text(encoding="utf-8"), flags=re.MULTILINE | re.DOTALL)
    for heading in re.findall(r"^#+ (.*)$", prose, re.MULTILINE):
        yield re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def _write(page: Path, text: str) -> None:
    place = PAGES / page.relative_to(ROOT)
    place.parent.mkdir(parents=True, exist_ok=True)
    place.write_text(text, encoding="utf-8")


def _link_on_site(folder: Path, link: str) -> str:
    """Return where a *link* of a page in *folder* leads on the site, and write that page if it is no document."""
    target = (folder / link.partition("#")[0]).resolve()
    if link.startswith("#") or target.suffix in (".md", ".png") or not target.exists():
        return link
    title = f"{_UNSEARCHED}# `{target.relative_to(ROOT)}`\n\n"
    if target.is_file():
        page = target.with_name(f"{target.name}.md")
        language = {".scenario": "yaml", ".rs": "rust"}.get(target.suffix, target.suffix.removeprefix("."))
        _write(page, f"{title}``````{language}\n{target.read_text(encoding='utf-8')}``````\n")
    elif not (page := target / "README.md").exists():
        names = sorted({path.relative_to(target).parts[0] for path in files() if path.is_relative_to(target)})
        _write(page, title + "".join(f"* [`{name}`]({_link_on_site(target, name)})\n" for name in names))
    return Path(os.path.relpath(page, folder)).as_posix()


def build() -> int:
    """Write the pages and build the site. Return the exit code of Zensical."""
    shutil.rmtree(PAGES, ignore_errors=True)
    for document in documents():
        text = with_links(document.read_text(encoding="utf-8"), partial(_link_on_site, document.parent))
        _write(document, _OPTION.sub(r'\1 title="\2"', with_plain_bars(text)))
    shutil.copytree(ROOT / "docs" / "pictures", PAGES / "docs" / "pictures", ignore=shutil.ignore_patterns("*.txt"))
    return subprocess.run(
        [sys.executable, "-m", "zensical", "build", "--strict", "--clean"], cwd=ROOT, check=False
    ).returncode


if __name__ == "__main__":
    sys.exit(build())
