"""The conformance suite blames none of the correct Rafts of `benchmarks/corpus`."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from benchmarks.corpus.catalog import NAMES, PROGRAMS, CorpusProgram
from scenarios.raft.adapter.portable import short_name

RAFTFRAME = Path(sys.executable).with_name("raftframe")
RAFTS = {name: program for name in NAMES if "raft" in (program := CorpusProgram.read(PROGRAMS / name)).tags}
LEAST_PASSED = 120  # a Raft on TCP without any feature passes 125 to 140 files
MOST_NOT_EXERCISED = 12


@pytest.mark.parametrize("name", RAFTS)
def test_the_suite_passes_on_a_correct_raft(name, tmp_path):
    folder = RAFTS[name].copy_to(tmp_path / name, None)
    command = [RAFTFRAME, "run", "portable", *RAFTS[name].check]

    done = subprocess.run([*command, "--workers=1", "--json"], cwd=folder, capture_output=True, text=True)

    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    results = {short_name(one["id"]): one for file in report["results"] for one in file["instances"]}
    failed = {
        file: [failure["signature"] for failure in one["failures"]]
        for file, one in results.items()
        if one["verdict"] not in ("pass", "skip")
    }
    not_exercised = [file for file, one in results.items() if one["not_exercised"]]
    print(f"{name}: {report['passed']} passed, {len(failed)} failed, not exercised: {not_exercised}")
    assert failed == {}
    assert report["passed"] >= LEAST_PASSED
    assert len(not_exercised) <= MOST_NOT_EXERCISED


def test_the_notice_of_a_lost_connection_does_not_hide_a_long_pause(tmp_path):
    folder = RAFTS["raft_reconnect_pause"].copy_to(tmp_path / "raft", "pause_outlasts_election_timeout")
    command = [RAFTFRAME, "run", "portable/timing/follower_returns_after_a_long_absence", "--deadline=contact=1"]

    done = subprocess.run([*command, "--system=adapter.py:raft"], cwd=folder, capture_output=True, text=True)

    assert (done.returncode, "FAILED measure contact" in done.stdout) == (1, True), done.stdout
