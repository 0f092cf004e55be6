"""Documents and examples use only public names, and the reference has them all."""

import importlib
import re
from collections import defaultdict

from . import reference_api as reference
from .repository import PACKAGES, ROOT, modules, shown, text_files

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


def test_a_class_that_a_page_names_is_exported_or_has_its_module_there():
    public = {name for package in reference.PUBLIC for name in importlib.import_module(package).__all__}
    texts = dict(text_files())
    homes = defaultdict(list)
    for module, path in modules().items():
        for name in re.findall(r"(?m)^class (\w+)", texts.get(path, "")):
            homes[name].append(module)
    words_of_scenarios = {"Heartbeat"}

    unknown = [
        f"{shown(path)}: {name}"
        for path, text in texts.items()
        if path.suffix == ".md" and ROOT / "docs" in path.parents and path != reference.PAGE
        for name in sorted({*re.findall(r"`([A-Z][a-z]\w*)[`(.]", text)} & homes.keys() - public - words_of_scenarios)
        if f".{name}" not in text
        and f"class {name}" not in text
        and not any(f"`{module}`" in text for module in homes[name])
    ]

    assert unknown == []


def test_every_public_name_has_a_docstring():
    silent = [name for package in reference.PUBLIC for name, _, _, text in reference.entries(package) if not text]

    assert silent == []
