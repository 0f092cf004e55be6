"""Fixtures that run files of the portable suite on an adapter."""

import sys

import pytest

from scenarios.raft.adapter.portable import FOLDER, TOPICS
from scenarios.runner import run_file

FILES = [path for topic in TOPICS for path in sorted((FOLDER / topic).glob("*.scenario"))]
under_test = None


@pytest.fixture
def run(monkeypatch):
    """Return a function that runs files on an adapter, and returns the result of each by its name."""

    def results(adapter, files=FILES):
        monkeypatch.setattr(sys.modules[__name__], "under_test", adapter)
        ran = {f"{path.parent.name}/{path.stem}": run_file(path, system=f"{__name__}:under_test") for path in files}
        assert not [error for result in ran.values() for error in result.errors]
        return {name: result.instances[0] for name, result in ran.items()}

    return results


@pytest.fixture
def result_of(run):
    return lambda adapter, name, folder=FOLDER: run(adapter, [folder / f"{name}.scenario"])[name]
