"""The random simulation of an adapter blames a server only for its own faults."""

import json
import os
from functools import partial
from pathlib import Path

from checker import RaftAdapter, Unbounded, check
from checker.model.faults.write_faults import NOT_ON_EXT4
from checker.model.system import Local, as_steps
from examples import small_raft


class SendsNegativeIndex(small_raft.Server):
    def tell(self, peer, kind, **fields):
        super().tell(peer, kind, **fields | ({"index": -7} if self.term > 3 and kind == "append" else {}))


def test_an_impossible_value_is_not_reported_as_an_exception_of_the_server():
    raft = RaftAdapter(partial(small_raft.cluster, program=SendsNegativeIndex), server=small_raft.server, servers=3)

    (violation,) = check(raft, strategy=Unbounded(runs=50, workers=1)).violations

    assert "shows an impossible value" in violation.reason
    assert "raised" not in str(violation)


def test_the_rules_of_figure_2_can_be_the_properties_of_a_random_simulation():
    raft = RaftAdapter(small_raft.cluster, server=small_raft.server, servers=3)

    report = check(raft, properties=raft.rules, strategy=Unbounded(runs=5, workers=1))

    assert (report.violations, report.sampling.runs) == ((), 5)


class SyncsOnlyTheFile(small_raft.Server):
    def save(self):
        Path("new").write_text(json.dumps([self.term, self.vote, self.log]))
        with Path("new").replace(self.file).open() as file:
            os.fsync(file)


def test_a_crash_of_an_adapted_server_keeps_the_note_about_ext4():
    cluster = partial(small_raft.cluster, program=SyncsOnlyTheFile)
    raft = RaftAdapter(cluster, server=small_raft.server)
    candidate = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    crashes = as_steps(raft.step("s1", candidate, Local("crash")))

    assert {crash.state.term for crash in crashes if NOT_ON_EXT4 in crash.marks} == {0}
