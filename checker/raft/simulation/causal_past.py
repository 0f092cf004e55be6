"""The causal past of a step: the steps that its server can have heard of, directly or through other servers.

That past is a run of its own, in which the server acts in the same way. So a decision that is unsafe in its causal past
is unsafe, even if other servers happen to make up for it here. The rules below need only role, term, log and commit
index. They are no verdicts, because a Raft may have other quorums: `witnesses.py` lets a safety property decide.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from checker.model.system import Event, State, Step
from checker.raft.properties import may_hold
from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.leader_terms import freshness
from checker.raft.view import LEADER, ServerView, has_majority
from checker.runs.moves import DISCONNECT, ENVIRONMENT, Move
from checker.runs.run import Run
from checker.simulation.guide import HistoryRule
from raftframe import Entry

INFORMED_ELECTION: Final = "informed_election"
"""The winner of an election has heard of a majority that has reached its term."""
INFORMED_COMMIT: Final = "informed_commit"
"""A server that commits an entry first has heard of a majority that stores it."""
FINAL_COMMIT: Final = "final_commit"
"""No server that lacks a committed entry has a log with which it can win an election (§5.4.2)."""


def causal_rules(guide: RaftHints) -> list[HistoryRule]:
    """Return the three rules, which share one `CausalWatch` in each run."""
    watch = partial(CausalWatch, guide)
    return [HistoryRule(name, watch) for name in (INFORMED_ELECTION, INFORMED_COMMIT, FINAL_COMMIT)]


def causal_past(moves: Sequence[Move]) -> list[Move]:
    """Return the moves on which the last of *moves* depends. They cut no link, and hold nothing back."""
    actors, causes, past = {moves[-1].actor}, set[int](), []
    for move in reversed(moves):
        if move.is_step and (move.actor in actors or move.number in causes):
            actors.add(move.actor)
            causes.update([move.cause] * move.has_message)
            past.append(move)
        elif move.verb == ENVIRONMENT or (move.verb == DISCONNECT and not actors.isdisjoint((move.actor, move.peer))):
            past.append(move)
    return past[::-1]


def electable(guide: RaftHints, views: Sequence[ServerView]) -> Iterator[tuple[int, list[int]]]:
    """Yield each server whose log lets it win an election, with its voters."""
    for server, own in enumerate(views):
        voters = [one for one, view in enumerate(views) if freshness(view) <= freshness(own)]
        if guide.is_voter(server, own) and _is_majority(guide, voters, own):
            yield server, voters


def _is_majority(guide: RaftHints, servers: Iterable[int], *views: ServerView) -> bool:
    """Check whether *servers* are a majority of the members in one of *views*."""
    names = [guide.reader.names[server] for server in servers]
    return any(has_majority(names, guide.reader.voters(view)) for view in views)


class _Heard(NamedTuple):
    """The view of a server after so many `steps` of the run, and the highest commit index that it has had."""

    steps: int
    view: ServerView
    commit: int


class CausalWatch:
    """Keeps a vector clock for each server of *run*, with a view in each entry. It is the fast twin of `causal_past`.

    *on_broken* gets each rule once, with a reason, directly after the step that breaks it.
    """

    def __init__(self, guide: RaftHints, run: Run, on_broken: Callable[[str, str], None]) -> None:
        self._guide, self._run, self._on_broken = guide, run, on_broken
        first = tuple(_Heard(0, view, view.commit) for view in map(guide.view, run.states))
        self.clocks = [first] * len(first)
        self._sent: dict[int, tuple[_Heard, ...]] = {}  # the clock of each move that may have sent a message
        self._committed: tuple[int, Entry] | None = None  # the last entry, with its index
        self._broken: set[str] = set()
        self._on_step, run.on_step = run.on_step, self._see

    def _see(self, server: int, before: State, event: Event, step: Step) -> None:
        move, clock = self._run.moves[-1], self.clocks[server]
        own, view = clock[server], self._guide.view(step.state)
        if move.has_message and move.cause in self._sent:
            clock = tuple(
                [new if new[0] > old[0] else old for old, new in zip(clock, self._sent[move.cause], strict=True)]
            )
        now = _Heard(self._run.step_count, view, max(own.commit, view.commit))
        self.clocks[server] = self._sent[move.number] = (*clock[:server], now, *clock[server + 1 :])
        if view is not own.view:
            for rule, reason in self._broken_rules(server, own.view, max(heard.commit for heard in clock)):
                if rule not in self._broken:
                    self._broken.add(rule)
                    self._on_broken(rule, reason)
        if self._on_step is not None:
            self._on_step(server, before, event, step)

    def _broken_rules(self, server: int, then: ServerView, known_commit: int) -> Iterator[tuple[str, str]]:
        guide, past = self._guide, [heard.view for heard in self.clocks[server]]
        now, name = past[server], guide.reader.names[server]
        if now.role == LEADER and (then.role, then.term) != (LEADER, now.term):
            reached = (one for one, view in enumerate(past) if view.term >= now.term)
            if not _is_majority(guide, reached, then, now):
                yield INFORMED_ELECTION, f"{name} wins term {now.term} before it has heard of a majority in that term"
        if is_first := known_commit < now.commit and now.commit in now.log:
            self._committed = committed = now.commit, now.log.at(now.commit)
            holders = (one for one, view in enumerate(past) if may_hold(view.log, *committed))
            # A step that appends several changes may commit by members that neither of its views shows.
            has_hidden_members = now.members is not None and now.commit > then.log.last_index + 1
            if not (has_hidden_members or _is_majority(guide, holders, then, now)):
                yield (
                    INFORMED_COMMIT,
                    f"{name} commits entry {now.commit} before it knows that a majority stores it",
                )
            else:
                yield from self._losses(past)
        if is_first or now.log is not then.log:
            yield from self._losses([*map(guide.view, self._run.states)])

    def _losses(self, views: Sequence[ServerView]) -> Iterator[tuple[str, str]]:
        """Break FINAL_COMMIT if a server without the last committed entry can win. That needs equal members."""
        if (committed := self._committed) is None or any(view.members != views[0].members for view in views):
            return
        lacking = {one for one, view in enumerate(views) if not may_hold(view.log, *committed)}
        for server, _ in electable(self._guide, views) if lacking else ():
            if server in lacking:
                name = self._guide.reader.names[server]
                yield FINAL_COMMIT, f"entry {committed[0]} is committed while {name} could win an election without it"
