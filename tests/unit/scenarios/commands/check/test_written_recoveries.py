"""A cluster that does not recover is written as a scenario, which fails for each demand and passes on mended rules."""

from __future__ import annotations

import json
import runpy
from pathlib import Path

import pytest

RULES = """
from raftframe import Command, StandardStateMap

class NeverCommitsTheNoOp:
    def may_commit(self, state, index):
        return isinstance(state.log.at(index).command, Command) and super().may_commit(state, index)

class StaysJoint:
    def leaves_joint_automatically(self, state):
        return False

class AnswersNoRead:
    def may_answer(self, state, read):
        return False

class RefusesChanges:
    def last_change_is_committed(self, state):
        return False

class Rules(StandardStateMap):
    def __init__(self, app, options=None):
        super().__init__(app, options, mixin=MIXIN)
"""


@pytest.mark.parametrize(
    ("mixin", "options", "demand"),
    [
        ("NeverCommitsTheNoOp", [], "commit"),
        ("StaysJoint", ["--option", "membership=on"], "joint"),
        ("AnswersNoRead", ["--option", "linearizable_reads=on"], "read"),
        ("RefusesChanges", ["--option", "membership=on"], "change"),
    ],
)
def test_the_scenario_fails_until_the_rules_are_mended(call, mixin, options, demand):
    Path(f"stuck_{demand}.py").write_text(RULES.replace("MIXIN", mixin), encoding="utf-8")
    files = "--write", "stuck.scenario", "--trace", "stuck.json"

    _code, _out, errors = call("check", "--state-map", f"stuck_{demand}.py:Rules", "--workers", "1", *options, *files)

    assert json.loads(Path("stuck.json").read_text(encoding="utf-8"))["about"]["demand"] == demand
    assert Path("stuck.scenario").exists(), errors
    assert call("run", "stuck.scenario")[0] == call("replay", "stuck.json")[0] == 1
    assert call("replay", "stuck.json", "--mutant", "none")[0] == 0
    code, out, _errors = call("run", "stuck.scenario", "--mutant", "none")
    assert code == 0, out


@pytest.mark.parametrize(("flags", "fails"), [((), True), (("--without=changes",), False)])
def test_another_demand_fails_only_if_the_search_has_made_it(call, flags, fails):
    for name in ("NeverCommitsTheNoOp", "RefusesChanges"):
        Path(f"{name}.py").write_text(RULES.replace("MIXIN", name), encoding="utf-8")
    search = "--state-map=NeverCommitsTheNoOp.py:Rules", "--option=membership=on", "--workers=1"
    call("check", *search, *flags, "--write=stuck.scenario")

    code, out, _errors = call("run", "stuck.scenario", "--state-map=RefusesChanges.py:Rules")

    assert (code, "is not committed yet" in " ".join(out.split())) == (int(fails), fails), out


ADAPTER = """
from checker import RaftAdapter
from examples.small_raft import Server, cluster, server

class CommitsInPairs(Server):
    is_mended = False

    def advance_commit(self):
        if self.is_mended or len(self.log) > 1:
            super().advance_commit()

raft = RaftAdapter(lambda names: cluster(names, CommitsInPairs), server=server, servers=3, trial=False)
"""


def test_a_test_and_a_trace_fail_until_the_raft_is_mended(call):
    Path("pairs.py").write_text(ADAPTER, encoding="utf-8")
    Path("mended_pairs.py").write_text(ADAPTER.replace("is_mended = False", "is_mended = True"), encoding="utf-8")
    files = "--write", "test_stuck.py", "--trace", "stuck.json"

    assert call("check", "--system", "pairs.py:raft", "--workers", "1", "--runs", "30", *files)[0] == 1

    code, out, _errors = call("replay", "stuck.json")
    assert (code, "fail: stuck.json (recovers: " in out) == (1, True), out
    assert call("replay", "stuck.json", "--system", "mended_pairs.py:raft")[0] == 0
    test = Path("test_stuck.py")
    with pytest.raises(AssertionError, match="FAILED recovers"):
        runpy.run_path(str(test))["test_recovers"]()
    test.write_text(test.read_text(encoding="utf-8").replace("pairs.py", "mended_pairs.py"), encoding="utf-8")
    runpy.run_path(str(test))["test_recovers"]()


@pytest.mark.parametrize(
    ("program", "flags"),
    [
        ("AwaitsAnEntryAfterARestart", ()),
        ("LosesItsTimerInARestart", ()),
        ("IgnoresTransfersAfterARestart", ()),
        ("KeepsClientsWaiting", ()),
        ("SendsRareHeartbeats", ()),
        ("CampaignsLateAfterACommit", ("--deadline", "election=3")),
    ],
)
def test_a_demand_is_written_as_a_scenario_that_fails_until_the_fix(call, program, flags):
    adapters = f"raft, fixed = adapt({program}, servers=3), adapt(Server, servers=3)"
    Path(f"{program}.py").write_text(
        f"from tests.unit.checker.raft.adapter.slow_rafts import *\n{adapters}\n", encoding="utf-8"
    )

    _code, out, errors = call("check", "--system", f"{program}.py:raft", "--runs=150", "--write=stuck.scenario", *flags)

    assert Path("stuck.scenario").exists(), errors + out
    assert "FAILED recovers" in call("run", "stuck.scenario")[1]
    code, out, _errors = call("run", "stuck.scenario", "--system", f"{program}.py:fixed")
    assert code == 0, out
