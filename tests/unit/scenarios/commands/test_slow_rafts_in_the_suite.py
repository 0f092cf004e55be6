"""The suite gives up on a Raft on threads after a violation, unless a baseline may accept that violation."""

import json
import time
from functools import partial
from pathlib import Path

from checker import RaftAdapter
from checker.objects.ground.clock import START
from examples import threaded_raft
from scenarios.raft.adapter import cluster


class Forgetful(threaded_raft.Server):
    def on_request_vote(self, sender, index, log_term):
        self.vote = None
        super().on_request_vote(sender, index, log_term)


class ReadsTheClock(threaded_raft.Server):
    def handle(self, sender, message):
        self.is_late = time.time() > START + 1
        super().handle(sender, message)


forgetful, reads_the_clock = (
    RaftAdapter(partial(threaded_raft.cluster, program=program), server=threaded_raft.server, trial=False)
    for program in (Forgetful, ReadsTheClock)
)


def test_only_a_baseline_of_an_earlier_release_accepts_an_early_end(call, monkeypatch):
    def is_cut_short(*flags):
        _, output, _ = call(
            "run", "portable/elections/everybody_stands", f"--system={__name__}:forgetful", "--json", *flags
        )
        assert json.loads(output)["results"][0]["instances"][0]["failures"]
        return "the rest of the run is left out" in output

    monkeypatch.setattr(cluster, "STEPS_AFTER_VIOLATION", 0)

    assert is_cut_short()
    assert not is_cut_short("--record-failures=known.json")
    assert not is_cut_short("--known-failures=known.json")
    baseline = json.loads(Path("known.json").read_text())
    for entry in baseline["failures"].values():
        del entry["system"]
    Path("known.json").write_text(json.dumps(baseline))
    assert is_cut_short("--known-failures=known.json")


def test_the_clock_of_an_idle_leader_keeps_running_in_a_scenario(call):
    lines = "elect s1\nrepeat 25\n  heartbeat s1\n  settle\nexpect s1.is_late == true\n"
    Path("own.scenario").write_text(f"scenario: own\nsystem: {__name__}:reads_the_clock\n{lines}")

    code, output, errors = call("run", "own.scenario")

    assert code == 0, output + errors
