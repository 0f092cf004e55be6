"""The one module that the pages take from others is the published one."""

from __future__ import annotations

import hashlib
from importlib.resources import files

PUBLISHED = "72284e8e9079c87817145df1110f74e8a2aa040b2fc384922e18dfcb46fc1fd7"  # of the file in htm 3.1.1


def test_the_vendored_module_is_unchanged_and_has_its_licences() -> None:
    page = files("checker.views") / "page"

    assert hashlib.sha256((page / "preact.js").read_bytes()).hexdigest() == PUBLISHED
    licences = (page / "preact.LICENSE.txt").read_text(encoding="utf-8")
    assert "The MIT License" in licences and "Apache License" in licences
