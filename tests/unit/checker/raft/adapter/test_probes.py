"""Probes measure the Raft as it is now, and agree with their slow twins."""

import runpy
from pathlib import Path

import pytest

from checker.raft.adapter import ordinary
from checker.raft.adapter.inference.drafter import Drafter
from checker.raft.adapter.steps import Stepper
from tests.unit.checker.raft.drafting.raft_program import GREETING_NODE, NODE

FORM = """\
from checker import RaftAdapter


def raft():
    return RaftAdapter(
        "python node.py 800{number} {all:800{number} }",
        command=lambda s, n: s.server.propose(n),
        server=lambda s: dict(role=s.server.role, term=s.server.term, log=s.server.log, commit=s.server.commit),
        servers=3,
    )
"""


@pytest.fixture(autouse=True)
def program(call):
    Path("node.py").write_text(NODE)
    Path("form.py").write_text(FORM)


@pytest.mark.parametrize(("setting", "is_shared"), [("on", True), ("off", False)])
def test_the_scenarios_of_a_command_share_the_inference_of_a_factory(setting, is_shared, call, monkeypatch):
    monkeypatch.setenv("RAFTFRAME_PROBE_CACHE", setting)
    watch, watched = Drafter.watch, []
    monkeypatch.setattr(Drafter, "watch", lambda *given: watched.append(None) or watch(*given))
    Path("own.scenario").write_text("scenario: own\nformat: 3\n\nelect s1\nexpect s1.role == leader\n")

    code, *_ = call(
        "run", "portable/elections/first_election", "own.scenario", "--system", "form.py:raft", "--workers=1"
    )

    assert (code, len(watched) == 1) == (0, is_shared)


def test_live_servers_find_the_same_greetings_as_saved_states(monkeypatch):
    Path("node.py").write_text(GREETING_NODE)
    make, sequences, systems = runpy.run_path("form.py")["raft"], ordinary.sequences, set()
    monkeypatch.setattr(ordinary, "sequences", lambda *given: systems.add(given[0]) or sequences(*given))
    live = make().stepper
    monkeypatch.setattr(Stepper, "counts_timers_live", False)

    saved = make().stepper

    assert [stepper.system in systems for stepper in (live, saved)] == [False, True]
    assert live.system.opening == saved.system.opening != {}
