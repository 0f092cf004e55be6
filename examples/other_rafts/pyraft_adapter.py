"""pyraft 1.0.0 on its own threads and sockets: `pip install pyraft==1.0.0`.

The library departs far from the paper. A winner adds 10 to its term, so terms are shown without that. A voter never
takes over the candidate's term, so requests for votes are shown without one. For the same reason,
it fails the trial. A candidate that follows the winner of an earlier election keeps its shown term, because its real
term has not fallen.
"""

import socket
import time
from types import SimpleNamespace
from typing import Any

from pyraft import raft as library
from pyraft.protocol import resp

from checker import ObjectSystem, RaftAdapter

BONUS = 10
library.random = SimpleNamespace(randint=max)  # the time for which a new candidate listens before it asks
library.CONF_PING_TIMEOUT = 1  # seconds; each is a timer


class Stream(resp.resp_io):
    """An answer to a candidate gets the term of its request. Only the adapter reads that word."""

    def read_all(self, *given: Any) -> Any:
        messages = super().read_all(*given)
        self.terms = [one.split()[1] for one in messages or () if str(one).startswith("vote")]
        return messages

    def write(self, message: Any) -> Any:
        return super().write(f"{message} {self.terms.pop(0)}" if message in ("yes", "no") else message)


library.resp = SimpleNamespace(resp_io=Stream, resp_decoding=resp.resp_decoding)


class Server(library.RaftNode):
    """The library keeps no list of its entries, and a leader none of the entry that it is sending. This class does."""

    def __init__(self, name: str, names: tuple[str, ...]) -> None:
        super().__init__(name, f"{name}:5010", {one: f"{one}:5010" for one in names})
        self.entries: list[tuple[int, str]] = []
        self.lost_term = 0  # of the last campaign that a leader has ended
        self.base, self.state, self.last_append_entry_ts = (0, 0), "f", int(time.time())
        socket.setdefaulttimeout(1)  # or a connect to a machine that is down never returns
        self.worker.start = id  # no port for clients
        self.log.pop = lambda _timeout: self.log.q.get()  # fewer idle timers
        self.start()

    def process_raft_accept(self, sock: socket.socket) -> None:
        self.raft_listen_sock.settimeout(None)
        super().process_raft_accept(sock)

    def append_entry(self, future: Any) -> None:
        self.entries += [(self.term - BONUS, future.cmd[-1])] if future else []
        super().append_entry(future)
        del self.entries[self.log.index - self.base[0] :]

    def handle_ack(self, p: Any, expect: int = 0, timeout: float = 0.0) -> None:
        super().handle_ack(p, expect, timeout / 100)  # it polls all the time

    def handle_request(self, p: Any, toks: list[Any]) -> bool:
        campaign = self.term if self.state == "c" else self.lost_term
        is_taken: bool = super().handle_request(p, toks)
        self.lost_term = campaign if is_taken else self.lost_term
        if is_taken and toks[0] == "snapshot":
            self.base, self.entries = (self.log.index, toks[2] - BONUS), []
        elif is_taken and len(toks) > 6:
            self.entries[max(0, toks[3] - self.base[0]) :] = [(toks[1] - BONUS, toks[-1])]
        return is_taken


def server(s: Server) -> dict[str, Any]:
    role = {"f": "follower", "c": "candidate", "l": "leader"}[s.state]
    term = s.term if s.state == "c" else max(s.lost_term, s.term - BONUS)
    commit = min(s.commit_index, s.base[0] + len(s.entries))
    return {"role": role, "term": term, "commit": max(commit, s.base[0]), "log": s.entries, "snapshot": s.base}


def message(data: bytes) -> dict[str, Any] | None:
    first = resp.resp_decoding(data[max(0, data.rfind(b"+yes")) :])[0]  # one step may answer several requests
    match first.split() if isinstance(first, str) else first:
        case ["vote", _]:
            return {"type": "RequestVote"}
        case ["yes" | "no" as answer, term]:
            return {"type": "RequestVoteResponse", "term": int(term), "grant": answer == "yes"}
        case ["append_entry" | "snapshot" as kind, term, *_]:
            return {"type": "InstallSnapshot" if kind == "snapshot" else "AppendEntries", "term": term - BONUS}
        case ["ack", _]:
            return {"type": "AppendEntriesResponse", "grant": True}
    return None


def cluster(names: tuple[str, ...]) -> ObjectSystem:
    events: dict[str, Any] = {"command": lambda s, number: s.request_async("set", "x", str(number))}
    events["expire"] = lambda _: False  # a follower never sticks to its leader
    return ObjectSystem(names, lambda name, _: Server(name, names), events=events)


raft = RaftAdapter(
    cluster,
    server=server,
    message=message,
    network="tcp",
    events={"restart": None},
    without=["any_role"],  # `propose` refuses a command by raising an exception
    habits=["no_single_server"],
    trial=False,
)
