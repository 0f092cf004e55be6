"""`explore` and `reach` on an adapted Raft."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, cast

from attrs import define, field

from checker.raft.adapter import RaftAdapter
from checker.raft.features import PASS_TIME, TICKS
from scenarios.language import terms, tree
from scenarios.raft.adapter.control import READ
from scenarios.raft.adapter.replacements import VARIED_REPETITION
from scenarios.raft.adapter.replay import AdaptedReplayer
from scenarios.raft.plan import RaftPlan
from scenarios.raft.saved_requests import requests_by_line
from scenarios.raft.store import KeyValueStore
from scenarios.raft.tree import VaryRequest
from scenarios.raft.verbs import RaftRun, parse
from scenarios.runner.errors import ActionError


@define
class AdaptedPlan(RaftPlan):
    """A search that knows `vary client write` and `vary client read`."""

    requests: dict[tuple[str, str], tuple[str, str]] = field(factory=dict)  # as in `AdaptedReplayer`
    write_count: int = 0

    def kinds_of(self, item: tree.VaryItem) -> list[str]:
        if not isinstance(item, VaryRequest):
            return super().kinds_of(item)
        kind, run = "command", cast(RaftRun, self.run)
        if not item.repeats:
            text, servers = self.command_of(item), self.servers_of(item)
            kind = READ if run.cluster.is_read(parse(run, text)) else "command"
            self.write_count += kind != READ
            for name in self.run.servers_or_all(servers):
                _, first = self.requests.setdefault((kind, name), (item.client, text))
                if first != text:
                    why = "a search cannot tell them apart on an adapted Raft; give each its own server or search"
                    run.note_untested(f"`{first}` is sent in place of `{text}`, because {why}", item)
        self.kinds.add(kind)
        return super().kinds_of(tree.VaryItem(kind, span=item.span))

    def finds_commands(self, part: terms.Node) -> bool:
        return super().finds_commands(part) or self._reads_application(part)

    def _reads_application(self, part: terms.Node) -> bool:
        return cast(RaftRun, self.run).cluster.setup.reads_application(part)

    def _refuse_application_state(self) -> None:
        """Raise ActionError if a condition reads values, which the search's own writes would not change."""
        if any(self._reads_application(part) for condition in self.conditions for part in terms.walk(condition)):
            raise ActionError(
                "a search sends only numbers to an adapted Raft, so it cannot compute `state`; send the commands "
                "before a search that varies other events, or write `s1 has applied x`"
            )

    def with_every_event(self, _arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return no other arguments: an adapter has all its events already."""
        self._refuse_application_state()
        return {}

    def default_budget(self, kind: str, budget: str) -> int:
        return max(self.write_count, 1) if budget == "commands" else super().default_budget(kind, budget)

    def replayer(self) -> AdaptedReplayer:
        return AdaptedReplayer(self.run.cluster, self.requests)

    def send_only(self, commands: Sequence[str]) -> None:
        """Keys and values never reach an adapted Raft, so its usual writes and reads stand for *commands*."""
        super().send_only(commands)
        if self.has_store and READ not in self.run.setup.kinds and any(map(KeyValueStore().only_reads, commands)):
            raise ActionError("this Raft has no reads; write `requires: reads`")

    def events_by_lines(self, statements: Sequence[tree.Statement]) -> dict[tuple[str, ...], tuple[str, str]]:
        setup = self.run.setup
        waits: dict[tuple[str, ...], tuple[str, str]] = {
            (setup.event_line(kind, name),): (kind, name) for kind in (PASS_TIME, *TICKS) for name in setup.actors
        }
        return super().events_by_lines(statements) | requests_by_line(self, statements) | waits

    def complete(self, options: Sequence[tree.SearchOption]) -> None:
        """Let the servers do their own work."""
        for option in options:
            items = option.items if isinstance(option, tree.Vary) else ()
            if any(isinstance(item, VaryRequest) and item.repeats for item in items):
                self.run.note_untested(VARIED_REPETITION, option)
        if self.write_count:
            self._refuse_application_state()
        free = cast(RaftAdapter, self.run.setup.system).probes.background_kinds
        self.local |= {
            (kind, name) for kind in free for name in self.run.cluster.names if self.run.cluster.is_running(name)
        }
