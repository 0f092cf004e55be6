"""`raftframe explore`. What its page does is tested in `tests/unit/scenarios/explorer` and `tests/browser`."""

from __future__ import annotations

import signal
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from .calling import Call


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--at", "3"], "--at needs a FILE"),
        (["a.scenario", "--servers", "5"], "--servers is for new servers"),
        (["--network", "fifo"], "--network needs --system"),
        (["--system", "lock.py:lock", "--seed", "1"], "--seed needs Raft: leave out --system"),
        (["--invariant", "lock.py:one"], "--invariant needs --system"),
        (["--mutant", "nobody"], "there is no mutant 'nobody'"),
        (["a.scenario"], "there is no file or folder a.scenario"),
    ],
)
def test_wrong_options_are_refused(call: Call, words: list[str], message: str) -> None:
    code, _, errors = call("explore", "--no-browser", *words)

    assert code == 2
    assert message in errors


def test_it_serves_until_ctrl_c(tmp_path: Path) -> None:
    (tmp_path / "vote.scenario").write_text("scenario: a vote\nservers: 3\n\ntimeout s1\n")
    program = "import raftframe_entry; raftframe_entry.main()"
    words = [sys.executable, "-c", program, "explore", "vote.scenario", "--no-browser"]

    with subprocess.Popen(words, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        address = process.stdout.readline().strip()
        with urllib.request.urlopen(address, timeout=10) as page:
            title = page.read().decode()
        process.send_signal(signal.SIGINT)
        code = process.wait(timeout=20)

    assert "<title>raftframe explore</title>" in title
    assert code == 0
