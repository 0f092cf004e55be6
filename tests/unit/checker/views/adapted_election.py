"""An election of an adapted Raft whose servers have fields of their own."""

from checker import Bounds, RaftAdapter, check
from examples.small_raft import Server, cluster, server


class Marked(Server):
    note = "none"

    def tell(self, peer, kind, **fields):
        super().tell(peer, kind, stamp="<i>stamp</i>", **fields)

    def receive(self, sender, message):
        self.note = message.pop("stamp")
        super().receive(sender, message)


def nobody_leads(servers):
    return all(one.role != "leader" for one in servers.values())


def election():
    raft = RaftAdapter(lambda names: cluster(names, Marked), server=server)
    return check(raft, properties=[nobody_leads], bounds=Bounds({"timeouts": 1})).violations[0].trace
