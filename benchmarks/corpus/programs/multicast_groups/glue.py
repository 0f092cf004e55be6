from multicast import Host, Router

from checker import ObjectSystem
from checker.workloads import Service

ROUTERS, HOSTS = ["r1", "r2"], ["h1", "h2"]


def make(name, node):
    if name in HOSTS:
        return Host(ROUTERS, node.send)
    return Router(name, [other for other in ROUTERS + HOSTS if other != name], node.send)


def recovered(nodes):
    return nodes["r2"].standby > 0 and all(sorted(nodes[router].members) == HOSTS for router in ROUTERS)


system = ObjectSystem(
    ROUTERS + HOSTS, make, lambda n, sender, message: n.receive(sender, message), events={"tick": lambda n: n.tick()}
)
service = Service(system, recovered=recovered)
