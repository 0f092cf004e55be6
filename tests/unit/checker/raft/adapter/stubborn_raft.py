"""A faulty variant of the small Raft."""

from __future__ import annotations

from examples import small_raft


class Stubborn(small_raft.Server):
    """A candidate that asks again in the same term."""

    def tick(self):
        if self.role == "candidate":
            for peer in self.peers:
                self.send(peer, {"type": "RequestVote", "term": self.term, "index": 0, "log_term": 0})
        else:
            super().tick()
