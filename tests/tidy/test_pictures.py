"""Pictures load fast, and stand in a document. That they show today's runs, `test_documents.py` tests."""

from __future__ import annotations

from pathlib import Path

import pytest

from .documents import Differs
from .pictures import FOLDER, LOOKS, digest_of_looks, pictures_in, refuse_old_pictures
from .repository import files

LARGEST_BYTES = 150_000


def test_pictures_are_small_and_used() -> None:
    """Each picture has the text of its page beside it."""
    used = {name for path in files() if path.suffix == ".md" for name in pictures_in(path)}
    pictures = {path.stem: path.stat().st_size for path in FOLDER.glob("*.png")}

    assert {path.stem for path in FOLDER.glob("*.txt")} == pictures.keys() == used
    assert {name: size for name, size in pictures.items() if size > LARGEST_BYTES} == {}


def test_a_picture_of_another_run_is_old(tmp_path: Path) -> None:
    """The text beside the picture differs from that of the page."""
    document = tmp_path / "page.md"
    document.write_text("oversold.html: ![A run](pictures/oversold.png)\n", encoding="utf-8")
    text = (FOLDER / "oversold.txt").read_text(encoding="utf-8")
    page = tmp_path / "oversold.html"

    page.write_text(f"<style>b {{}}</style><pre>{text}</pre>", encoding="utf-8")
    refuse_old_pictures(document, tmp_path)
    page.write_text(f"<pre>{text}one more step</pre>", encoding="utf-8")
    with pytest.raises(Differs, match="make pictures"):
        refuse_old_pictures(document, tmp_path)


def test_pictures_look_like_the_pages_of_today() -> None:
    """Run `make pictures` if they do not."""
    assert LOOKS.read_text(encoding="utf-8") == digest_of_looks()
