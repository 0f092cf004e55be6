"""A server may finish an earlier message in the step of a later one. No rule blames the later message for that."""

from checker import RaftAdapter
from checker.model.system import Deliver, Local
from checker.raft.adapter.fault_free import FaultFreeRun
from examples import small_raft


class Defers(small_raft.Server):
    """A message about the first entry waits for the next message."""

    waiting = ()

    def receive(self, sender, message):
        self.waiting += ((sender, message),)
        if not (message.get("entries") or message.get("index")):
            waiting, self.waiting = self.waiting, ()
            for one in waiting:
                super().receive(*one)


def test_a_stale_request_is_not_blamed_for_the_entry_or_the_commit_of_a_deferred_message():
    raft = RaftAdapter(lambda names: small_raft.cluster(names, Defers), server=small_raft.server, trial=False)
    cluster = FaultFreeRun(raft.stepper)
    for name in "s3", "s1":
        cluster.take(name, "timeout")
        cluster.settle()
    stale = next(
        one.event for one in cluster.run.arrived if raft.stepper.reader.message(one.message).type == "AppendEntries"
    )
    command = raft.step("s1", cluster.server("s1"), Local("command"))

    follower = raft.step("s2", cluster.server("s2"), Deliver("s1", command.sends[0].message)).state
    appended = raft.step("s2", follower, stale)
    leader = raft.step("s1", command.state, Deliver("s2", appended.sends[0].message)).state
    committed = raft.step("s1", leader, stale)

    assert (appended.state.view.log.last_index, committed.state.view.commit) == (1, 1)
    assert [raft.departure("s2", follower, stale, appended), raft.departure("s1", leader, stale, committed)] == [
        None
    ] * 2
