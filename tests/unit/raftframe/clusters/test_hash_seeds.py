"""The processes of different servers have different hash seeds."""

from __future__ import annotations

import multiprocessing
import os

import pytest

from raftframe.clusters.hash_seeds import start_forked, start_spawned


@pytest.mark.parametrize(("method", "start"), [("forkserver", start_forked), ("spawn", start_spawned)])
def test_servers_hash_a_text_differently_although_the_environment_fixes_a_seed(method, start, monkeypatch) -> None:
    monkeypatch.setenv("PYTHONHASHSEED", "7")
    context, hashes = multiprocessing.get_context(method), set()

    for server in ("s1", "s2"):
        ours, theirs = context.Pipe()
        process = context.Process(target=exec, args=("pipe.send(hash('text'))", {"pipe": theirs}))
        start(server, process.start)
        assert ours.poll(60)
        hashes.add(ours.recv())
        process.join()

    assert len(hashes) == 2
    assert os.environ["PYTHONHASHSEED"] == "7"
