"""The page of each language shows what happens."""

import shutil
from pathlib import Path

import pytest

from tests.tidy.documents import TOOLCHAIN_PAGES, lay_out, run_page

PAGES = {page.stem: page for page in TOOLCHAIN_PAGES}


@pytest.mark.parametrize("name", PAGES)
def test_the_page_shows_the_real_output(name, tmp_path, monkeypatch):
    lay_out(tmp_path, PAGES[name])
    if name == "go":  # the page begins in the reader's module
        shutil.copytree(Path(__file__).with_name("gomodule"), tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)

    assert run_page(PAGES[name], tmp_path) > 0
