"""Turns the `client` lines of a saved counterexample into events of a search."""

from __future__ import annotations

from collections.abc import Iterable

from scenarios.language import tree
from scenarios.raft.tree import Client, VaryRequest
from scenarios.runner.exploration import Plan


def requests_by_line(plan: Plan, statements: Iterable[tree.Statement]) -> dict[tuple[str, ...], tuple[str, str]]:
    """Allow the new requests among *statements* in *plan*. Return the kind and the server of each, by its line."""
    events: dict[tuple[str, ...], tuple[str, str]] = {}
    for line in statements:
        if isinstance(line, Client) and not line.repeats and line.target is not None and line.target.kind == "server":
            (kind,) = plan.kinds_of(VaryRequest("client", client=line.client, words=line.words))
            events[plan.run.text_of(line),] = kind, line.target.name
    return events
