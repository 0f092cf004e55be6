"""raftos 0.2.6 behind a `RaftAdapter`: `pip install --no-deps raftos==0.2.6 msgpack`.

Its class `Node` does not run on Python 3.10 or later, so `Server` takes its place. The protocol, the timers and the
files are the library's.
"""

import asyncio
from typing import Any

import raftos
from raftos.serializers import JSONSerializer
from raftos.state import State

from checker import Node, ObjectSystem, RaftAdapter

asyncio.futures.InvalidStateError = asyncio.InvalidStateError  # where it was until Python 3.7
raftos.configure({"log_path": "raftos", "serializer": JSONSerializer})


class Server:
    def __init__(self, node: Node, names: tuple[str, ...]) -> None:
        self.node, self.host, self.port, self.loop = node, node.name, 0, asyncio.get_running_loop()
        self.cluster = [(name, 0) for name in names if name != node.name]
        self.cluster_count = len(self.cluster)
        self.raft = State(self)
        self.raft.loop = self.loop  # the library keeps it on the class, for one server in a process
        self.raft.start()

    async def send(self, data: Any, destination: Any) -> None:
        self.node.send(destination.partition(":")[0] if isinstance(destination, str) else destination[0], data)

    def broadcast(self, data: Any) -> None:
        for name, _ in self.cluster:
            self.node.send(name, data)


def server(s: Server) -> dict[str, Any]:
    log, stored = s.raft.log, s.raft.storage.cache
    fields = {"role": type(s.raft.state), "term": stored["term"], "vote": (stored["voted_for"] or "").partition(":")[0]}
    return fields | {"commit": log.commit_index, "applied": log.last_applied, "log": log.cache}


def message(m: dict[str, Any]) -> dict[str, Any]:
    index, term = (m.get(f"prev_log_{name}", m.get(f"last_log_{name}")) for name in ("index", "term"))
    fields = {"type": m["type"], "term": m["term"], "index": index, "log_term": term, "entries": m.get("entries")}
    return fields | {"commit": m.get("commit_index"), "grant": m.get("vote_granted", m.get("success"))}


def cluster(names: tuple[str, ...]) -> ObjectSystem:
    async def make(_name: str, node: Node) -> Server:
        return Server(node, names)

    return ObjectSystem(
        names,
        make,
        on_message=lambda s, sender, m: s.raft.request_handler({**m, "sender": (sender, 0)}),
        events={"command": lambda s, number: s.raft.state.execute_command({"x": number})},
        control=["raftos"],
    )


raft = RaftAdapter(
    cluster,
    server=server,
    message=message,
    without=[
        "any_role",  # only a leader has `execute_command`, and the library raises NotALeaderException for the others
        "power_failures",  # it syncs no file
        "crash_points",  # it truncates the file with its term and vote, and then writes it again
        "disk_faults",  # a failed write leaves that file empty too
    ],
)
