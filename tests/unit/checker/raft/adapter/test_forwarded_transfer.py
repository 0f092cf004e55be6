"""A follower may forward a leadership transfer. The recovery check lets it time out like any other."""

from contextlib import closing

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from examples.small_raft import Server, server


class Forwards(Server):
    """A leader refuses commands during a transfer."""

    is_transferring = False

    def transfer(self, _position):
        for peer in self.peers:
            self.tell(peer, "transfer")

    def on_transfer(self, _sender):
        self.is_transferring = self.role == "leader"

    def expire_transfer(self):
        self.is_transferring = False

    def command(self, number):
        if not self.is_transferring:
            self.propose(number)


class NeverGivesUp(Forwards):
    def expire_transfer(self):
        pass


@pytest.mark.parametrize(("program", "demand"), [(Forwards, None), (NeverGivesUp, "command")])
def test_a_forwarded_transfer_blocks_recovery_only_if_it_never_expires(program, demand):
    events = {name: getattr(program, name) for name in ("tick", "command", "transfer", "expire_transfer")}

    def cluster(names):
        return ObjectSystem(names, lambda name, node: program(name, names, node.send), program.receive, events=events)

    # No transfer of these servers ever succeeds, which `strict_recovery` would demand.
    raft = RaftAdapter(cluster, server=server, features=["transfer"], trial=False, without=["strict_recovery"])
    run = Run.of(raft)
    with closing(run.nodes):
        for actor, event in (0, "timeout"), (1, "misdirected transfer to s3"):
            assert run.fire(actor, event)
            while run.sent:
                run.deliver(run.pop_sent())
        stuck = AdapterGuide(raft).recovery_problem(run, FaultEnding(True, None, 0))

    assert (stuck and stuck.demand) == demand
