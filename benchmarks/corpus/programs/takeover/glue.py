from takeover import NAMES, Operator, Server

from checker import ObjectSystem
from checker.workloads import GrowingSet, Service


def make(name, node):
    return Operator(node) if name == "operator" else Server(name, node)


system = ObjectSystem(
    [*NAMES, "operator"], make, Server.receive, events={"tick": Server.tick, "failover": Operator.failover}
)
service = Service(system, GrowingSet(), start=Server.start, nodes=NAMES, timers=["tick"], faults_at=[])
