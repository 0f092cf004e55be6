"""A cluster whose messages never cease fails the recovery check, and does not just use up its moves."""

import pytest

from checker import RaftAdapter
from examples.small_raft import Server, cluster, server
from tests.unit.checker.raft.simulation.recovery_runs import UNTIMED, recover_after_faults


class RetriesAtOnce(Server):
    """s3 rejects all entries, and the leader answers each rejection with the same request."""

    def on_append(self, sender, index, log_term, entries, commit):
        if self.name == "s3" and commit:
            self.role, self.ticks = "follower", 0
            self.tell(sender, "append_reply", index=0, grant=False)
        else:
            super().on_append(sender, index, log_term, entries, commit)

    def on_append_reply(self, sender, index, grant):
        super().on_append_reply(sender, index, grant)
        if not grant:
            self.tell(sender, "append", index=0, log_term=0, entries=self.log, commit=self.commit)


@pytest.mark.parametrize("without", [[], ["strict_recovery"]])
def test_a_livelock_fails_the_recovery_check(without):
    raft = RaftAdapter(lambda names: cluster(names, RetriesAtOnce), server=server, without=without, trial=False)

    stuck, _ = recover_after_faults(raft, UNTIMED)

    assert (stuck.demand, stuck.about["waiting"], stuck.is_excused) == ("logs", "s3", False)
