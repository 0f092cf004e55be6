"""Invokes `raftframe` in an empty folder."""

import pytest
from click.testing import CliRunner

from scenarios.cli import raftframe


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)


def invoke(*words):
    result = CliRunner().invoke(raftframe, [*map(str, words)], catch_exceptions=False)
    return result.exit_code, " ".join(result.output.split())
