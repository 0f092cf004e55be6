"""Draws the pictures of the documents from real runs, in a browser: `make pictures`.

A document may show `pictures/NAME.png` if a command of some document writes the page NAME.html. The picture is this
page in Chromium. NAME.txt beside it has the text of the page, by which a test notices that the picture shows an old
run. The file `looks` has a digest of the pages' scripts and styles, by which a slow test notices that they have
changed. `pictures/explorer.png` is the page of `raftframe explore`, which no command writes to a file.
"""

from __future__ import annotations

import hashlib
import html
import os
import re
import sys
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final
from unittest.mock import patch

from tests.browser.serving import after_a_vote, served

from .documents import Differs, lay_out, run_page
from .repository import ROOT, files, shown

if TYPE_CHECKING:
    from playwright.sync_api import Browser

FOLDER: Final = ROOT / "docs" / "pictures"
LOOKS: Final = FOLDER / "looks"
WIDTH, MOST_HEIGHT, SCALE = 1100, 700, 1.4
EXPLORER: Final = "explorer"
_SHOWN: Final = re.compile(r"!\[[^]]+\]\((?:docs/|\.\./)?pictures/(\w+)\.png\)")
_NO_TEXT: Final = re.compile(r"<(style|script)\b.*?</\1>|<[^>]*>", re.DOTALL)
_END: Final = """Math.max(...[...document.querySelectorAll("[role=option], .cluster tr, .timeline")]
    .map((row) => row.getBoundingClientRect().bottom))"""  # of the steps and the logs beside them, or of clients' calls


def pictures_in(document: Path) -> list[str]:
    """Return the names of the pictures that *document* shows, and whose pages its own commands write."""
    text = document.read_text(encoding="utf-8")
    return [name for name in _SHOWN.findall(text) if name == EXPLORER or f"{name}.html" in text]


def text_of(page: Path) -> str:
    """Return the text of the HTML *page* for a reader without JavaScript."""
    lines = html.unescape(_NO_TEXT.sub("\n", page.read_text(encoding="utf-8"))).splitlines()
    return "".join(f"{line.strip()}\n" for line in lines if line.strip())


def _text(name: str, folder: Path) -> str:
    if name != EXPLORER:
        return text_of(folder / f"{name}.html")
    view = after_a_vote(folder).answer({"ask": "open"})
    choices = (choice for actor in view["actors"] for choice in actor["steps"])
    return "".join(f"{choice['line']}: {choice['effect']}\n" for choice in choices)


@contextmanager
def _page(name: str, folder: Path) -> Iterator[str]:
    """Yield the address of the page that a picture shows."""
    if name == EXPLORER:
        with served(after_a_vote(folder)) as server:
            yield server.address
    else:
        yield (folder / f"{name}.html").as_uri()


def refuse_old_pictures(document: Path, folder: Path) -> None:
    """Raise `Differs` if a picture of *document* shows another run than its commands have written to *folder*."""
    for name in pictures_in(document):
        if _text(name, folder) != (FOLDER / f"{name}.txt").read_text(encoding="utf-8"):
            raise Differs(f"{document.name}: the picture {name}.png is out of date: run `make pictures`")


def digest_of_looks() -> str:
    """Return a digest of everything that decides how a page looks."""
    folders = (ROOT / "checker" / "views" / "page", ROOT / "scenarios" / "explorer" / "page")
    sources = (source for folder in folders for source in sorted(folder.iterdir()))
    return hashlib.sha256(b"".join(source.read_bytes() for source in sources)).hexdigest() + "\n"


def draw(documents: Iterable[Path]) -> None:
    """Run the commands of all *documents* that show pictures, and draw these again."""
    from playwright.sync_api import sync_playwright  # no test of this folder needs a browser

    from tests.browser.chromium import launch

    with sync_playwright() as playwright:
        browser = launch(playwright)
        for document in documents:
            names = pictures_in(document)
            if not names:
                continue
            with tempfile.TemporaryDirectory() as place:
                folder = Path(place)
                lay_out(folder, document)
                os.chdir(folder)
                with patch.object(sys, "path", [place, *sys.path]):
                    run_page(document, folder)
                for name in names:
                    (FOLDER / f"{name}.txt").write_text(_text(name, folder), encoding="utf-8")
                    with _page(name, folder) as address:
                        _photograph(browser, address, FOLDER / f"{name}.png")
                os.chdir(ROOT)
        browser.close()
    LOOKS.write_text(digest_of_looks(), encoding="utf-8")


def _photograph(browser: Browser, address: str, picture: Path) -> None:
    """Draw the page at *address* without the folded parts below the logs. 256 colours keep the file small."""
    from PIL import Image  # only `make pictures` installs it

    context = browser.new_context(viewport={"width": WIDTH, "height": MOST_HEIGHT}, device_scale_factor=SCALE)
    tab = context.new_page()
    tab.goto(address)
    tab.wait_for_selector(".cluster tr, .timeline")
    height = min(MOST_HEIGHT, tab.evaluate(_END) + 12)
    tab.screenshot(path=picture, clip={"x": 0, "y": 0, "width": WIDTH, "height": height})
    context.close()
    Image.open(picture).convert("RGB").quantize(dither=Image.Dither.NONE).save(picture, optimize=True)
    print(f"{shown(picture)}: {picture.stat().st_size / 1000:.0f} kB")


if __name__ == "__main__":
    os.environ["RAFTFRAME_PROGRESS"] = "off"
    draw(path for path in files() if path.suffix == ".md")
