"""A sampled run draws its number of servers and its settings. Each written file repeats the run with them."""

from __future__ import annotations

import json
import runpy
import sys
from pathlib import Path

import pytest

RAFT = """
from checker import RaftAdapter
from examples.small_raft import Server, cluster, server

class Hasty(Server):
    def is_majority(self, count):
        return count >= 2 or not self.peers

class Forgetful(Server):
    def on_request_vote(self, sender, index, log_term):
        self.tell(sender, "vote_reply", grant=True)

sized = RaftAdapter(lambda names: cluster(names, Hasty), server=server)
configured = RaftAdapter(
    lambda names, votes: cluster(names, Server if votes == "once" else Forgetful),
    server=server,
    servers=3,
    settings={"votes": ["once", "for all"]},
)
"""


def found(call, name, file):
    """Return the trace of the counterexample, which is written to *file*."""
    Path("drawn_raft.py").write_text(RAFT, encoding="utf-8")
    flags = "--system", f"drawn_raft.py:{name}", "--workers", "1", "--runs", "200", "--trace", "found.json"
    code, _out, errors = call("check", *flags, "--write", file)
    assert (code, Path(file).exists()) == (1, True), errors
    trace = json.loads(Path("found.json").read_text(encoding="utf-8"))
    assert len(trace["actors"]) > 3 if name == "sized" else trace["about"]["settings"] == "votes=for all"
    return trace


@pytest.mark.parametrize("name", ["configured", "sized"])
def test_the_test_and_the_trace_repeat_the_run(call, monkeypatch, name):
    violated = found(call, name, "test_found.py")["violation"]["property"]

    code, out, _errors = call("replay", "found.json")

    assert (code, f"fail: found.json ({violated}" in out) == (1, True)
    monkeypatch.setattr(sys, "path", [str(Path.cwd()), *sys.path])
    with pytest.raises(AssertionError, match=violated):
        runpy.run_path("test_found.py")[f"test_{violated}"]()


@pytest.mark.parametrize("name", ["sized", "configured"])
def test_the_scenario_repeats_the_run(call, name):
    violated = found(call, name, "found.scenario")["violation"]["property"]

    code, out, _errors = call("run", "found.scenario")

    assert (code, violated in out) == (1, True)


DEPARTING = """
from checker import RaftAdapter
from examples.small_raft import Server, cluster, server

class Agreeable(Server):
    given = ()

    def on_request_vote(self, sender, **fields):
        super().on_request_vote(sender, **fields)
        self.given += ((self.term, self.vote),)

    def receive(self, sender, message):
        if message["type"] == "request_vote" and (message["term"], sender) in self.given and self.vote != sender:
            self.send(sender, {"type": "vote_reply", "term": message["term"], "grant": True})
        super().receive(sender, message)

raft = RaftAdapter(lambda names: cluster(names, Agreeable), server=server, servers=3)
"""


def test_a_broken_rule_fails_and_is_written(call):
    Path("departing_raft.py").write_text(DEPARTING, encoding="utf-8")
    words = "check", "--system", "departing_raft.py:raft", "--workers", "1", "--runs", "70", "--seed", "1"

    code, out, errors = call(*words, "--write", "found.scenario", "--trace", "found.json")

    assert (code, "warning: this run" in out) == (1, False), errors
    assert (call("run", "found.scenario")[0], call("replay", "found.json")[0]) == (1, 1)


@pytest.mark.parametrize(
    ("line", "error"),
    [("vote=once", "did you mean 'votes'"), ("votes=twice", "has no value 'twice'"), ("votes", "a wrong form")],
)
def test_a_wrong_setting_in_a_header_is_an_error(call, line, error):
    Path("drawn_raft.py").write_text(RAFT, encoding="utf-8")
    text = f"scenario: a case\nsystem: drawn_raft.py:configured\nsettings: {line}\n\nelect s1\n"
    Path("case.scenario").write_text(text, encoding="utf-8")

    code, out, errors = call("run", "case.scenario")

    assert (code != 0, error in out + errors) == (True, True)
