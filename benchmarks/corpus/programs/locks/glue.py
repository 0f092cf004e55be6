from locks import Server, Worker

from checker import ObjectSystem
from checker.workloads import Service

WORKERS = ["u", "v", "w"]


async def make(name, node):
    return Server(node) if name == "server" else Worker(node)


def one_holder(nodes):
    """A holder can always lose its lease later. But the server must never have two at once."""
    assert len(nodes["server"].holders) <= 1, "the server has granted the lock twice"


def idle(nodes):
    return not nodes["server"].queue and all(nodes[name].lease is None for name in WORKERS)


system = ObjectSystem(["server", *WORKERS], make, Worker.receive, events={"job": Worker.job})
service = Service(system, recovered=idle, timers=["timer"], faults_at=WORKERS)
