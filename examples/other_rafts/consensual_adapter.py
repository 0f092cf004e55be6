"""consensual 0.2.3 behind a `RaftAdapter`: `pip install consensual==0.2.3`. It keeps nothing on disk."""

import asyncio
import logging
from collections import defaultdict, deque
from typing import Any

from consensual.core.raft import node as library
from consensual.core.raft.messages import SyncStatus, VoteStatus
from consensual.raft import MessageKind, ReceiverUnavailable
from yarl import URL

from checker import Node, ObjectSystem, RaftAdapter

# The library applies commands on a thread with a loop of its own. Here the loop of the server does.
library.event_loops, library.to_commands_executor = defaultdict(type(None)), lambda _loop: None


class Server:
    """Carries the library's calls and their results as messages. A call without a result fails after a second."""

    def __init__(self, node: Node, names: tuple[str, ...]) -> None:
        self.node, self.calls, self.results = node, 0, dict[int, Any]()
        urls = {name: URL.build(scheme="raft", host=name) for name in names}
        members = library.DisjointCluster(library.ClusterId("all"), heartbeat=5, nodes_urls=urls, stable=True)
        settings = {"logger": logging.getLogger("consensual"), "loop": asyncio.get_running_loop(), "sender": self}
        history, role = library.RegularHistory([]), library.Follower(term=0)
        self.raft = library.Node(node.name, history, role, members, processors={"put": id}, **settings)
        self.raft._latencies = {name: deque([0], maxlen=1) for name in names}
        self.raft._start_reelection_timer()

    async def send(self, *, kind: Any, message: Any, url: Any) -> Any:
        number = self.calls = self.calls + 1
        self.results[number] = asyncio.get_running_loop().create_future()
        self.node.send(url.host, {"call": number, "kind": kind.name, **message})
        try:
            return await asyncio.wait_for(self.results[number], 1)
        except TimeoutError:
            raise ReceiverUnavailable(url) from None
        finally:
            del self.results[number]

    async def receive(self, sender: str, m: dict[str, Any]) -> None:
        number, kind = m.pop("call"), m.pop("kind")
        if "status" not in m:
            result = await self.raft.receive(kind=MessageKind[kind], message=m)
            self.node.send(sender, {"call": number, "kind": kind, **result})
        elif number in self.results and not self.results[number].done():
            self.results[number].set_result(m)


def server(s: Server) -> dict[str, Any]:
    role, log = s.raft._role, [(record.term, record.command.parameters) for record in s.raft._history.log]
    return {
        "role": role.kind,
        "term": role.term,
        "vote": role.supported_node_id,
        "commit": s.raft._commit_length,
        "log": log,
    }


def message(m: dict[str, Any]) -> dict[str, Any] | None:
    if m["kind"] == "LOG":  # a follower forwards a command
        return None
    if m["kind"] == "VOTE" and "status" in m:
        return {"type": "RequestVoteResponse", "term": m["term"], "grant": m["status"] == VoteStatus.SUPPORTS}
    if m["kind"] == "VOTE":
        return {"type": "RequestVote", "term": m["term"], "index": m["log_length"], "log_term": m["log_term"]}
    if "status" in m:
        fields = {"type": "AppendEntriesResponse", "term": m["term"], "index": m["accepted_length"]}
        return fields | {"grant": m["status"] == SyncStatus.SUCCESS}
    fields = {"type": "AppendEntries", "term": m["term"], "index": m["prefix_length"], "log_term": m["prefix_term"]}
    return fields | {"entries": m["suffix"], "commit": m["commit_length"]}


def cluster(names: tuple[str, ...]) -> ObjectSystem:
    async def make(_name: str, node: Node) -> Server:
        return Server(node, names)

    events = {"command": lambda s, number: s.raft.enqueue("put", number), "expire": lambda s: s.node.sleep(5)}
    return ObjectSystem(names, make, Server.receive, events=events, control=["consensual"])


raft = RaftAdapter(cluster, server=server, message=message, events={"restart": None})
