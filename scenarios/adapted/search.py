"""`explore` and `reach` on an adapted Raft."""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from checker.raft.adapter import RaftAdapter
from scenarios.adapted.cluster import READ
from scenarios.language import tree
from scenarios.raft.checks import first_word
from scenarios.raft.tree import VaryRequest
from scenarios.runner.exploration import Plan


class AdaptedPlan(Plan):
    """A search that knows `vary client write` and `vary client read`."""

    def kinds_of(self, item: tree.VaryItem) -> list[str]:
        if not isinstance(item, VaryRequest):
            return super().kinds_of(item)
        kind = READ if first_word(item.words) == READ else "command"
        self.kinds.add(kind)
        return super().kinds_of(tree.VaryItem(kind, span=item.span))

    def complete(self, options: Sequence[tree.SearchOption]) -> None:
        """Let the servers do their own work."""
        free = cast(RaftAdapter, self.run.setup.system).background_kinds
        self.local |= {
            (kind, name) for kind in free for name in self.run.cluster.names if self.run.cluster.is_running(name)
        }
