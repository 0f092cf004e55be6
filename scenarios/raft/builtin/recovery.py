"""Searches for `eventually` and `whenever` while timers fire again and again: does the cluster recover?

Without a limit, timers raise terms for ever. So this search is that of `checker/raft/builtin/recovery.py`: each
message arrives before the next timer fires, and terms are lowered with their order kept. It begins with the state of
the scenario.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from attrs import evolve

from checker.engine.watchdog import Limits
from checker.model.properties import Predicate
from checker.model.state_space import Channel, GlobalState
from checker.model.temporal import Eventually, EventuallyAlways, LeadsTo
from checker.raft.builtin.calm import TIMERS, CalmRaft
from checker.raft.builtin.recovery import check_recovery, cluster_condition
from checker.raft.builtin.synchronous import SynchronousCluster
from checker.raft.builtin.system import RaftServer, RaftSystem
from checker.search.facts import GapKind
from checker.search.report import Report
from scenarios.language import terms
from scenarios.raft.words import BUDGETS
from scenarios.runner.errors import ActionError, as_action_error

ScenarioProperty = Eventually | EventuallyAlways | LeadsTo

MOST_ENTRIES: Final = 3  # that are appended, unless `limit log` says otherwise
_TERM_FIELDS: Final = frozenset({"term", "last_term", "log"})


def has_free_timers(kinds: Collection[str], limits: Mapping[str, int]) -> bool:
    """Check whether timers are among the events, and have no limit. Raise ActionError if only some have one."""
    timers = [kind for kind in TIMERS if kind in kinds]
    free = [kind for kind in timers if BUDGETS[kind] not in limits]
    if free and len(free) < len(timers):
        raise ActionError(f"`vary {free[0]}` has no limit, and other timers have one: limit {BUDGETS[free[0]]}, too")
    return bool(free)


def expect_only_timers(kinds: Collection[str], limits: Mapping[str, int]) -> None:
    """Raise ActionError for events and limits that do not go together with free timers."""
    way_out = "give timers a limit, as in `limit timeouts 2`"
    if "deliver" not in kinds:
        raise ActionError("without `vary deliver`, no message would ever arrive")
    if others := sorted({*kinds} - {"deliver", *TIMERS}):
        raise ActionError(f"`vary {others[0]}` does not go together with timers that fire repeatedly: {way_out}")
    if others := sorted(limits.keys() - {"states", "time", "log"}):
        raise ActionError(f"`limit {others[0]}` does not go together with timers that fire repeatedly: {way_out}")


def expect_relative_terms(conditions: Iterable[terms.Condition]) -> None:
    """Raise ActionError for a condition that compares a term with a number, since the search lowers terms."""
    for part in (node for condition in conditions for node in terms.walk(condition)):
        if isinstance(part, terms.Compare | terms.Contains | terms.Starts) and part.left.name in _TERM_FIELDS:
            other = part.right if isinstance(part, terms.Compare) else part.value
            if not isinstance(other, terms.FieldRef):
                raise ActionError(
                    f"timers that fire repeatedly raise terms forever: compare `{part.left.name}` with that of "
                    "another server, or give timers a limit, as in `limit timeouts 2`"
                )


def search_recovery(
    system: RaftSystem,
    state: GlobalState,
    properties: Iterable[ScenarioProperty],
    *,
    cut: Iterable[Channel],
    servers: Collection[str],
    log: int | None,
    limits: Limits,
    stop: Callable[[], bool],
) -> Report:
    """Return the report of the search from *state*. Only *servers* take part, and the links *cut* do not work.

    Logs have at most *log* entries. If it is None, runs beyond a few more entries than now make the verdict unknown.
    """
    if state.channels:
        raise ActionError("messages are in flight, and timers wait for them: write `settle` or `drop any` before")
    longest = max(server.durable.log.last_index for server in state.states if isinstance(server, RaftServer))
    links = frozenset((str(source), str(target)) for source, target in cut)
    with as_action_error():
        most = longest + MOST_ENTRIES if log is None else log
        space = CalmRaft(system, start=state, cut=links, servers=servers, log=most)
    checked = tuple(_of_clusters(one, space.names) for one in properties)
    report = check_recovery(space, checked, limits=limits, stop_at_first=False, stop=stop)
    if log is None and report.verdict == "pass" and report.not_covered:
        gaps = tuple(gap for gap in report.gaps if gap.kind is not GapKind.LONGER_LOGS)
        return evolve(report, verdict="unknown", complete=False, limits_hit=(f"a log of {most} entries",), gaps=gaps)
    return report


def _of_clusters(given: ScenarioProperty, names: tuple[str, ...]) -> ScenarioProperty:
    """Return *given*, whose conditions read single servers, as a property of whole clusters."""

    def whole(condition: Predicate) -> Predicate:
        def holds(cluster: SynchronousCluster) -> bool:
            servers = zip(names, cluster.servers, strict=True)
            return condition.holds({name: condition.view(name, server) for name, server in servers}, None)

        return cluster_condition(condition.name, holds)

    if isinstance(given, LeadsTo):
        return evolve(given, cause=whole(given.cause), effect=whole(given.effect))
    return evolve(given, condition=whole(given.condition))
