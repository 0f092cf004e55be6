"""Documents and examples use only public names, and the reference has them all."""

import importlib
import re

from . import reference
from .repository import PACKAGES, ROOT, shown, text_files

IMPORT = re.compile(rf"\bfrom ((?:{'|'.join(PACKAGES)})[\w.]*) import (\([^)]*\)|[\w, ]+)")


def test_documents_and_examples_import_only_public_names():
    private = [
        f"{shown(path)}: from {module} import {name}"
        for path, text in text_files()
        if path.suffix == ".md" or path.is_relative_to(ROOT / "examples")
        for module, names in IMPORT.findall(text)
        for name in re.findall(r"(\w+)(?: as \w+)?", names)
        if module not in reference.PUBLIC or name not in importlib.import_module(module).__all__
    ]

    assert not private, "\n".join(private)


def test_every_public_name_has_a_docstring():
    silent = [name for package in reference.PUBLIC for name, _, _, text in reference.entries(package) if not text]

    assert silent == []


def test_the_reference_is_up_to_date():
    """Write it again with `python -m tests.tidy.reference`."""
    assert reference.PAGE.read_text(encoding="utf-8") == reference.page()
