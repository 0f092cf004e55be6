"""Raft's safety properties (figure 3 of the paper) and linearizability, over the views of an adapter.

They have the names of their twins in `checker/raft/properties.py`, and share with them what needs no disk.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from attrs import evolve, frozen

from checker.model.properties import Invariant, Monitor, MonitorMove, Property, Reason, StepRule
from checker.model.system import ActorId, Event, Local, State, Step
from checker.raft import properties as builtin
from checker.raft.adapter.views import AdaptedServer, Confirmation, Reader
from checker.raft.view import LEADER, REQUEST_VOTE, VOTE
from raftframe import Entry, Log


def server_of(state: State) -> AdaptedServer:
    """Return the local state of an actor as a server of an adapter."""
    assert isinstance(state, AdaptedServer), f"a RaftAdapter has AdaptedServers, not {state!r}"
    return state


def is_crash(event: Event) -> bool:
    """Check whether the server loses its memory in *event*."""
    return isinstance(event, Local) and event.kind in ("crash", "restart")


def may_hold(log: Log, index: int, entry: Entry) -> bool:
    """Check whether *log* has *entry* at *index*, as far as it shows. Of a snapshot only the last term is visible."""
    return log.at(index) == entry if index in log else index < log.base_index or log.has(index, entry.term)


# Elections (§5.2)


def _became_leader(actor: ActorId, before: State, _event: Event, step: Step) -> tuple[int, ActorId] | None:
    then, now = server_of(before), server_of(step.state)
    is_new = now.role == LEADER and (then.role, then.view.term) != (LEADER, now.view.term)
    return (now.view.term, actor) if is_new else None


def _vote_told(reader: Reader, actor: ActorId, _before: State, _event: Event, step: Step) -> tuple[Any, ...] | None:
    """Return the vote that *step* reveals in a message. A vote that nobody has heard of may be forgotten."""
    for send in step.sends:
        message = reader.message(send.message)
        if message.type == REQUEST_VOTE or (message.type == VOTE and message.grant):
            term = server_of(step.state).view.term if message.term is None else message.term
            return actor, term, send.target if message.type == VOTE else actor
    return None


# What was ever committed (§5.4)


@frozen
class _Commit:
    """An entry, and the term in which it was first committed. One of *electorates* has committed it; () means all."""

    index: int
    entry: Entry
    term: int
    electorates: tuple[tuple[str, ...], ...]


def _committed_more(actor: ActorId, before: State, event: Event, step: Step) -> tuple[Any, ...] | None:
    then, now = server_of(before).view, server_of(step.state).view
    first = 0 if is_crash(event) else then.commit
    if now.commit <= first and now.log.base_index == then.log.base_index and _keeps(then.log, now.log, now.commit):
        return None
    log = then.log if now.log.base_index > then.log.base_index and _continues(then.log, now.log) else None
    compacted = () if log is None else _entries(log, now.log.base_index)
    electorates = tuple(dict.fromkeys((then.members or (), now.members or ())))
    entries = (*compacted, *_entries(now.log, now.commit))
    commits = tuple(_Commit(index, entry, now.term, electorates) for index, entry in entries)
    return actor, commits, (now.log.base_index, now.log.base_term)


def _keeps(then: Log, now: Log, index: int) -> bool:
    return then is now or then.common_prefix(now) >= min(index, now.last_index)


def _continues(then: Log, now: Log) -> bool:
    return then.has(now.base_index, now.base_term)


def _entries(log: Log, last: int) -> Iterator[tuple[int, Entry]]:
    return ((index, entry) for index, entry in enumerate(log, log.base_index + 1) if index <= last)


def _remember_commits(known: tuple[_Commit, ...], news: tuple[Any, ...]) -> MonitorMove:
    actor, commits, (base_index, base_term) = news
    by_index = {commit.index: commit for commit in known}
    for commit in commits:
        first = by_index.setdefault(commit.index, commit).entry
        if first != commit.entry:
            other = "another one" if first.term == commit.entry.term else f"one of term {first.term}"
            what = f"at index {commit.index} an entry of term {commit.entry.term}"
            return MonitorMove(known, f"{actor} committed {what}, where {other} was committed before")
    if base_index in by_index and by_index[base_index].entry.term != base_term:
        what = f"at index {base_index} in term {base_term}, where an entry of term {by_index[base_index].entry.term}"
        return MonitorMove(known, f"{actor} has a snapshot that ends {what} was committed before")
    return MonitorMove(tuple(by_index[index] for index in sorted(by_index)))


state_machine_safety = Monitor("state_machine_safety", (), _committed_more, _remember_commits)


def _led_log(_actor: ActorId, state: State) -> tuple[int, Log] | None:
    server = server_of(state)
    return (server.view.term, server.view.log) if server.role == LEADER else None


def _leaders_are_complete(views: Mapping[ActorId, tuple[int, Log] | None], commits: tuple[_Commit, ...]) -> Reason:
    for actor, led in views.items():
        for commit in commits:
            if led is not None and commit.term < led[0] and not may_hold(led[1], commit.index, commit.entry):
                missing = f"an entry of term {commit.entry.term} at index {commit.index}"
                return f"{actor} leads term {led[0]} without {missing}, committed in term {commit.term}"
    return None


def _log(_actor: ActorId, state: State) -> Log:
    return server_of(state).view.log


def _commits_are_on_majority(views: Mapping[ActorId, Log], commits: tuple[_Commit, ...]) -> Reason:
    for commit in commits:
        holders = {str(actor) for actor, log in views.items() if may_hold(log, commit.index, commit.entry)}
        electorates = (voters or tuple(map(str, views)) for voters in (*commit.electorates, *commits[-1].electorates))
        if not any(2 * len(holders.intersection(voters)) > len(voters) for voters in electorates):
            where = f"only on {', '.join(sorted(holders))}" if holders else "on no server"
            return f"an entry of term {commit.entry.term} at index {commit.index} is committed, but stored {where}"
    return None


def _replica(_actor: ActorId, state: State) -> tuple[int, object] | None:
    view = server_of(state).view
    return None if view.applied is None or view.data is None else (view.applied, view.data)


def _replicas_agree(views: Mapping[ActorId, tuple[int, object] | None], _history: Any) -> Reason:
    known: dict[int, tuple[ActorId, object]] = {}
    for actor, replica in views.items():
        if replica is not None:
            other, theirs = known.setdefault(replica[0], (actor, replica[1]))
            if theirs != replica[1]:
                what = f"{other} and {actor} have applied the entries up to {replica[0]}"
                return f"{what}, and have different states: {theirs!r} and {replica[1]!r}"
    return None


def _appends_only(actor: ActorId, before: State, _event: Event, step: Step) -> Reason:
    then, now = _led_log(actor, before), _led_log(actor, step.state)
    if then is None or now is None or then[0] != now[0] or now[1].starts_with(then[1]):
        return None
    return f"{actor} leads term {now[0]} and changed its own log from {then[1].terms} to {now[1].terms}"


def _term_never_falls(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    then, now = server_of(before).view.term, server_of(step.state).view.term
    return f"{actor} went back from term {then} to term {now}" if now < then and not is_crash(event) else None


# Linearizability (dissertation §6.3, §6.4). The log is the order in which commands take effect, so no other order has
# to be tried: a command must be committed when it is answered, and a read must return a committed command that is no
# older than anything that a client had seen when the read began.


@frozen
class _Seen:
    """The commands with their index and term, the last index that a client has seen, and that index for open reads."""

    commands: tuple[tuple[int, int, int], ...] = ()
    newest: int = 0
    reads: tuple[tuple[int, int], ...] = ()


def _client_news(actor: ActorId, _before: State, event: Event, step: Step) -> tuple[Any, ...] | None:
    call = event if isinstance(event, Local) and event.kind in ("command", "read") else None
    answers = tuple(output for output in step.outputs if isinstance(output, Confirmation))
    view = server_of(step.state).view
    return (actor, call, answers, view.log, view.commit) if call or answers else None


def _follow_clients(seen: _Seen, news: tuple[Any, ...]) -> MonitorMove:
    actor, call, answers, log, commit = news
    if call is not None and call.kind == "command":
        seen = evolve(seen, commands=(*seen.commands, (call.number, log.last_index, log.last_term)))
    elif call is not None:
        seen = evolve(seen, reads=(*seen.reads, (call.number, seen.newest)))
    places = {number: (index, term) for number, index, term in seen.commands}
    for answer in answers:
        is_read, reads = answer.kind == "read", dict(seen.reads)
        number = answer.value if is_read else answer.number
        index, term = places.get(number, (0, 0))
        told = f"{actor} answered read {answer.number} with" if is_read else f"{actor} confirmed"
        if number is not None and not (0 < index <= commit and (index < log.base_index or log.has(index, term))):
            return MonitorMove(seen, f"{told} command {number}, which it has not committed")
        if is_read and index < reads.get(answer.number, 0):
            value = "nothing" if number is None else f"command {number} at index {index}"
            newer = f"a client had seen the command at index {reads[answer.number]} before the read began"
            return MonitorMove(seen, f"{told} {value}, but {newer}")
        still_open = tuple(read for read in seen.reads if not is_read or read[0] != answer.number)
        seen = evolve(seen, newest=max(seen.newest, index), reads=still_open)
    return MonitorMove(seen)


def safety_properties(reader: Reader) -> tuple[Property, ...]:
    """Return the properties that every Raft must have. *reader* reads its messages."""
    return (
        evolve(builtin.election_safety, observe=_became_leader),
        evolve(builtin.one_vote_per_term, observe=partial(_vote_told, reader)),
        StepRule("leader_append_only", _appends_only),
        evolve(builtin.log_matching, view=_log),
        Invariant("leader_completeness", _leaders_are_complete, _led_log, state_machine_safety),
        state_machine_safety,
        Invariant("commit_on_majority", _commits_are_on_majority, _log, state_machine_safety),
        StepRule("monotonic_term", _term_never_falls),
        Invariant("applied_states_match", _replicas_agree, _replica),
        Monitor("linearizable", _Seen(), _client_news, _follow_clients),
    )
