"""The three programs as a plain system, for the scenarios.

The smoke test refuses adapter.py, because a candidate's requests leave only when its senders next poll their queues.
"""

from checker import ObjectSystem

PORTS = {"s1": "6001", "s2": "6002", "s3": "6003"}


def make(name, node):
    peers = [port for other, port in PORTS.items() if other != name]
    return node.run_program(" ".join(["raft.py", PORTS[name], *peers]))


cluster = ObjectSystem(list(PORTS), make, events={"put": lambda s, number: s.node.set("x", number)})
