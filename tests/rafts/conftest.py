"""Selects the tests that RAFTS names. A test is named by its file, `test_NAME.py`, and by its parameter `name`."""

import os

import pytest


def _names(item):
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return {item.path.stem.removeprefix("test_"), *str(parameters.get("name", "")).split("/")} - {""}


def pytest_collection_modifyitems(items):
    wanted = {*os.environ.get("RAFTS", "").replace(",", " ").split()}
    known = {name for item in items for name in _names(item)}
    if wanted - known:
        raise pytest.UsageError(
            f"RAFTS has {', '.join(sorted(wanted - known))}; choose from {', '.join(sorted(known))}"
        )
    items[:] = [item for item in items if not wanted or wanted & _names(item)]


collect_ignore = ["gotest"]  # `go test` runs its scenarios, on a system of its own
