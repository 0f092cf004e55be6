"""Fixtures of the tests of commands."""

from pathlib import Path

import pytest

from .losing_rafts import UP_TO_DATE


@pytest.fixture
def source(call):
    """The lines of a Raft that votes for every log."""
    call("init", "--for", "raft")
    text = Path("my_raft.py").read_text()
    assert UP_TO_DATE in text
    Path("my_raft.py").write_text(text.replace(UP_TO_DATE, "return True"))
    return Path("my_raft.py").read_text().splitlines()
