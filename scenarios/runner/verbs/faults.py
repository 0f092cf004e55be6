"""Faults: crash, restart; partition, cut, isolate, heal, disconnect.

A partition replaces all earlier cuts. Two servers stay connected if they are in the same group; servers that the line
does not name form one more group. A one-way partition, `cut` and `isolate` keep the earlier cuts.
"""

from __future__ import annotations

from collections.abc import Iterable

from scenarios.language import tree
from scenarios.runner.cluster.controlled import Link
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn
from scenarios.runner.run import AnyRun
from scenarios.runner.verbs.acting import acting, expect_fault, not_up


def crash(run: AnyRun, statement: tree.Crash) -> None:
    """Crash servers."""
    for name in acting(run, statement, statement.servers, not_up(run)):
        run.cluster.crash(name, losing_unsynced=statement.losing_unsynced, choice=statement.choice)


def restart(run: AnyRun, statement: tree.Restart) -> None:
    """Start servers that are down."""
    can_restart = run.cluster.can_restart
    for name in acting(
        run, statement, statement.servers, lambda one: None if can_restart(one) else f"{one} is running"
    ):
        run.cluster.start(name, verb="restart", empty=statement.empty, choice=statement.choice)


# --- links -----------------------------------------------------------------------------------------------------------


def partition(run: AnyRun, statement: tree.Partition) -> None:
    """Cut all links between servers of different groups."""
    groups = _groups(run, statement)
    if statement.one_way:
        cut(run, statement)
        return
    named = {name for group in groups for name in group}
    everyone = named.union(run.cluster.names)
    sides: list[Iterable[str]] = [*groups, everyone - named]
    heard = {link for side in sides for link in _between(side, side)}
    run.cluster.change_links(_between(everyone, everyone) - heard, _text(run, statement))


def cut(run: AnyRun, statement: tree.Cut | tree.Partition) -> None:
    """Cut links, and keep the earlier cuts."""
    groups = _groups(run, statement)
    _cut(run, statement, _across(groups, statement.one_way))


def isolate(run: AnyRun, statement: tree.Isolate) -> None:
    """Cut all links of a server."""
    names = run.servers_of(statement)
    others = run.cluster.names
    _cut(run, statement, _between(names, others) | _between(others, names))


def heal(run: AnyRun, statement: tree.Heal) -> None:
    """Heal links."""
    groups = _groups(run, statement)
    mended = _across(groups, statement.one_way) if groups else run.cluster.cut
    if not mended & run.cluster.cut:
        raise NothingToActOn("no link is cut there")
    run.cluster.change_links(run.cluster.cut - mended, _text(run, statement))


def disconnect(run: AnyRun, statement: tree.Disconnect) -> None:
    """Lose a connection."""
    expect_fault(run, "disconnect")
    first, second = map(run.resolver(statement).server, (statement.first, statement.second))
    if first == second:
        raise ActionError(f"{first} has no connection to itself")
    run.cluster.disconnect(first, second)


def _cut(run: AnyRun, statement: tree.Partition | tree.Cut | tree.Heal | tree.Isolate, links: set[Link]) -> None:
    if links <= run.cluster.cut:
        raise NothingToActOn("every link there is cut already")
    run.cluster.change_links(run.cluster.cut | links, _text(run, statement))


def _groups(run: AnyRun, statement: tree.Partition | tree.Cut | tree.Heal) -> list[tuple[str, ...]]:
    resolver = run.resolver(statement)
    return [resolver.servers(group) for group in statement.groups]


def _between(sources: Iterable[str], targets: Iterable[str]) -> set[Link]:
    return {(source, target) for source in sources for target in targets if source != target}


def _across(groups: list[tuple[str, ...]], one_way: bool) -> set[Link]:
    if one_way:
        return _between(groups[0], groups[1])
    return {link for group in groups for other in groups if group is not other for link in _between(group, other)}


def _text(run: AnyRun, statement: tree.Partition | tree.Cut | tree.Heal | tree.Isolate) -> str:
    """Return the line with its selectors resolved, such as `partition s1 s2 | s3`, for pictures."""
    if isinstance(statement, tree.Isolate):
        return f"isolate {' '.join(run.servers_of(statement))}"
    sides = (" -> " if statement.one_way else " | ").join(map(" ".join, _groups(run, statement)))
    return f"{type(statement).__name__.lower()} {sides}".strip()


HANDLERS: Handlers = {
    tree.Crash: crash,
    tree.Restart: restart,
    tree.Disconnect: disconnect,
    tree.Partition: partition,
    tree.Cut: cut,
    tree.Isolate: isolate,
    tree.Heal: heal,
}
