"""The fast twin of the safety properties of an adapted Raft. It looks only at what a step has changed.

It only suspects: the properties themselves then judge the same run. So it may object too often, but never too seldom.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from checker.model.faults.write_faults import CRASHED_IN_WRITE
from checker.model.properties import Monitor
from checker.model.system import Event, Local, Step
from checker.raft.adapter.properties import (
    fails_own_vote,
    follows_winner,
    is_crash,
    last_kept_candidacy,
    votes_for_itself,
)
from checker.raft.adapter.reading.reader import Reader
from checker.raft.adapter.views import AdaptedServer
from checker.raft.properties import may_hold
from checker.raft.view import LEADER, REQUEST_VOTE, VOTE, ServerView, configuration_of, has_majority
from raftframe import Configuration, Entry, Log

TWINS: Final = frozenset(
    {
        "election_safety",
        "one_vote_per_term",
        "leader_append_only",
        "log_matching",
        "leader_completeness",
        "state_machine_safety",
        "commit_on_majority",
        "monotonic_term",
        "applied_states_match",
        "linearizable",
        "applied_once",
    }
)


class RaftWatch:
    """Watches one run of *servers* for the properties *names*. *clients* is the monitor `linearizable`."""

    def __init__(self, reader: Reader, names: Collection[str], clients: Monitor | None, servers: Sequence[Any]) -> None:
        self._reader, self._checked, self._clients = reader, names, clients
        self._history = None if clients is None else clients.initial
        self._names = tuple(reader.names.values())
        self._servers: list[AdaptedServer] = list(servers)
        self._leaders: dict[int, int] = {}  # by term
        self._votes: dict[tuple[int, int], object] = {}  # by voter and term
        self._withdrawn: set[tuple[int, int]] = set()  # candidates whose own vote has failed, with their terms
        self._winners: dict[int, tuple[int, object]] = {}  # the last that each server follows, behind its term
        self._entries: dict[tuple[int, int], tuple[Entry, int]] = {}  # by index and term, with the term before
        self._commits: dict[int, tuple[Entry, int, tuple[Configuration, ...]]] = {}  # by index, with term and voters
        self._compared = [0] * len(servers)  # the index up to which each log is known to equal the commits
        for server in servers:
            self._matches(server.view.log, server.view.log.base_index)

    def see(self, actor: int, before: AdaptedServer, event: Event, step: Step) -> str | None:
        """Return the name of a property that the step may violate, or None."""
        after: Any = step.state
        self._servers[actor], found = after, None
        if after.view is not before.view or after.is_up is not before.is_up:
            for name in self._on_change(actor, before, event, step):
                found = found or (name if name in self._checked else None)
            executed = after.view.executed
            if executed is not before.view.executed and executed and len({*executed}) < len(executed):
                found = found or ("applied_once" if "applied_once" in self._checked else None)
        if type(event) is Local and fails_own_vote(before, event, step):
            self._withdrawn.add(candidacy := (actor, after.view.term))
            if self._votes.get(candidacy) == self._names[actor]:
                del self._votes[candidacy]
        votes_twice = step.sends and self._votes_twice(actor, before.view, after.view, step)
        if votes_twice and "one_vote_per_term" in self._checked:
            found = found or "one_vote_per_term"
        has_committed = after.view.commit != before.view.commit or after.view.executed is not before.view.executed
        if self._clients is not None and (step.outputs or type(event) is Local or has_committed):
            seen = self._clients.observe(self._names[actor], before, event, step)
            if seen is not None:
                move = self._clients.advance(self._history, seen)
                self._history, found = move.state, found or (move.broken and self._clients.name)
        return found

    def _votes_twice(self, actor: int, before: ServerView, view: ServerView, step: Step) -> bool:
        for send in step.sends:
            message = self._reader.live_message(send.message)
            if message.type in (REQUEST_VOTE, VOTE):
                own = (
                    CRASHED_IN_WRITE not in step.marks
                    and votes_for_itself(self._names[actor], before, view)
                    and self._names[actor]
                )
                chosen = own if message.type == REQUEST_VOTE else message.grant and send.target
                term = view.term if message.term is None else message.term
                if message.type == REQUEST_VOTE and (actor, term) in self._withdrawn:
                    continue
                is_vote = chosen and self._winners.get(actor) != (term, chosen)
                if is_vote and self._votes.setdefault((actor, term), chosen) != chosen:
                    return True
        return False

    def _on_change(self, actor: int, before: AdaptedServer, event: Event, step: Step) -> Iterator[str]:
        after: Any = step.state
        then, now = before.view, after.view
        leads = now.role == LEADER and after.is_up
        has_led = leads and then.role == LEADER and before.is_up and then.term == now.term
        if now.term < then.term and not is_crash(event, step):
            yield "monotonic_term"
        elif is_crash(event, step):
            kept_term = last_kept_candidacy(self._reader, before, after)
            own = {(actor, term) for term in range(kept_term + 1, then.term + 1)}
            self._votes = {key: one for key, one in self._votes.items() if key not in own or one != self._names[actor]}
        if now.vote != then.vote and follows_winner(self._reader, then, event, now):
            self._winners[actor] = now.term, now.vote
        if leads and not has_led and self._leaders.setdefault(now.term, actor) != actor:
            yield "election_safety"
        kept = now.log.last_index if now.log is then.log else then.log.common_prefix(now.log)
        is_cut = now.log is not then.log and (kept < then.log.last_index or now.log.base_index < then.log.base_index)
        if now.log is not then.log and not self._matches(now.log, kept if not is_cut else now.log.base_index):
            yield "log_matching"
        if has_led and is_cut and not is_crash(event, step):
            yield "leader_append_only"
        if is_cut:
            self._compared[actor] = 0
        if is_cut or now.commit > self._compared[actor] or now.log.base_index != then.log.base_index:
            yield from self._on_commit(actor, then, now)
        if is_cut and not all(self._is_on_majority(index) for index in self._commits if index > kept or kept == 0):
            yield "commit_on_majority"
        if leads and (is_cut or not has_led) and not self._is_complete(now, self._commits):
            yield "leader_completeness"
        if now.data is not None and (now.applied != then.applied or now.data is not then.data) and self._differs(now):
            yield "applied_states_match"

    def _matches(self, log: Log, known: int) -> bool:
        """Check whether each entry of *log* behind the index *known* equals all others of its index and term."""
        index = max(known, log.base_index)
        if index >= log.last_index:
            return True
        previous, is_matching = log.term_at(index), True
        for entry in log.between(index + 1, log.last_index):
            index += 1
            is_matching &= self._entries.setdefault((index, entry.term), (entry, previous)) == (entry, previous)
            previous = entry.term
        return is_matching

    def _on_commit(self, actor: int, then: ServerView, now: ServerView) -> Iterator[str]:
        log, commits, new = now.log, self._commits, []
        is_compacted = log.base_index > then.log.base_index and then.log.has(log.base_index, log.base_term)
        last = min(now.commit, log.last_index)
        for index in range(self._compared[actor] + 1, max(last, log.base_index) + 1):
            source = log if index > log.base_index else then.log if is_compacted and index in then.log else None
            if source is not None and index not in commits:
                voters = configuration_of(then, self._names), configuration_of(now, self._names)
                commits[index] = source.at(index), now.term, voters
                new.append(index)
            elif source is not None and commits[index][0] != source.at(index):
                yield "state_machine_safety"
        self._compared[actor] = last
        if log.base_index in commits and commits[log.base_index][0].term != log.base_term:
            yield "state_machine_safety"
        if not all(map(self._is_on_majority, new)):
            yield "commit_on_majority"
        leaders = (one.view for one in self._servers if one.view.role == LEADER and one.is_up) if new else ()
        if not all(self._is_complete(view, new) for view in leaders):
            yield "leader_completeness"

    def _is_on_majority(self, index: int) -> bool:
        entry, _, voters = self._commits[index]
        pairs = zip(self._names, self._servers, strict=True)
        holders = [name for name, server in pairs if may_hold(server.view.log, index, entry)]
        newest = () if len(holders) == len(self._names) else self._commits[max(self._commits)][2]
        return not newest or any(has_majority(holders, one) for one in (*voters, *newest))

    def _is_complete(self, leader: ServerView, indexes: Collection[int]) -> bool:
        commits = self._commits
        return all(commits[at][1] >= leader.term or may_hold(leader.log, at, commits[at][0]) for at in indexes)

    def _differs(self, now: ServerView) -> bool:
        others = (server.view for server in self._servers)
        return any(one.applied == now.applied and one.data is not None and one.data != now.data for one in others)
