"""The properties of the built-in Raft (Raft figure 3 and figure 2). `RAFT_PROPERTIES` are checked by default.

Three properties need a history. A crashed leader still led its term, a forgotten vote was still given, and a lost entry
was still committed. These properties are monitors, or read the state of one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from attrs import field, frozen

from checker.model.properties import Invariant, Monitor, MonitorMove, Property, Reason, StepRule
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.raft.builtin.system import RaftServer
from checker.raft.properties import (
    Commit,
    Replica,
    describe_entry,
    election_safety,
    entries_of_both,
    equal_up_to,
    leader_append_only,
    led_log,
    log_matching,
    missing_at_leader,
    missing_at_majority,
    remember_vote,
    replicas_agree,
    with_commands,
)
from raftframe import Configuration, Log, Role, ServerState
from raftframe.ids import Index, Term
from raftframe.messages import RequestVote, RequestVoteResponse
from raftframe.quorum import jointly_committed_index
from raftframe.server_state import LeaderData, Progress


def server_of(state: State) -> RaftServer:
    """Return the local state of an actor as a server of Raft."""
    assert isinstance(state, RaftServer), f"Raft's properties check RaftServers, not {state!r}"
    return state


# One vote a term (§5.2)


def _vote_given(actor: ActorId, before: State, event: Event, step: Step) -> tuple[ActorId, Term, str] | None:
    after = server_of(step.state)
    told = _vote_told(step) if after.stores else None
    if told is not None:
        return actor, *told
    if after is before:
        return None
    then, now = server_of(before).promised, after.promised
    if now.voted_for is None or (then.term, then.voted_for) == (now.term, now.voted_for):
        return None
    return actor, now.term, now.voted_for


def _vote_told(step: Step) -> tuple[Term, str] | None:
    """Return the vote that *step* reveals in a message, whether it is stored or not."""
    for send in step.sends:
        match send.message:
            case RequestVoteResponse(target=candidate, term=term, granted=True) | RequestVote(candidate, _, term):
                return term, candidate
    return None


one_vote_per_term = Monitor("one_vote_per_term", (), _vote_given, remember_vote)


# State machine safety (§5.4.3), and what was ever committed


@frozen
class Committed:
    """Everything that was ever committed: the longest committed log, and for each index the term in which it was first
    committed, and the configuration in effect at that moment.
    """

    log: Log = field(factory=Log)  # as far as it was seen before a snapshot covered it
    terms: tuple[Term, ...] = ()
    configurations: tuple[Configuration, ...] = ()

    def __hash__(self) -> int:
        """Hash only the latest commits, since each new history is hashed."""
        return hash((self.log.entries[-8:], self.terms[-8:], self.configurations[-8:]))

    @property
    def configuration(self) -> Configuration:
        """The latest committed configuration, or the one in effect for the last entry."""
        named = [entry.command for entry in self.log.entries if type(entry.command) is Configuration]
        return (named or self.configurations)[-1]

    def behind(self, last: Index) -> Iterator[Commit]:
        """Yield the known commits behind the index *last*."""
        base = self.log.base_index
        for place in range(max(0, last - base), len(self.log)):
            yield base + place + 1, self.log.entries[place], self.terms[place], (self.configurations[place],)


@frozen
class _News:
    """A server's committed log has grown to *log*. *configurations* are those in effect for each new index."""

    actor: ActorId
    term: Term
    log: Log
    configurations: tuple[Configuration, ...]


def _committed_more(actor: ActorId, before: State, event: Event, step: Step) -> _News | None:
    if step.state is before:
        return None
    then, now = server_of(before).state, server_of(step.state).state
    first = then.commit_index if then is not None else 0
    if now is None or now.commit_index == first:
        return None
    indexes = range(first + 1, now.commit_index + 1)
    in_effect = tuple(_in_effect(then, now, event, index) for index in indexes)
    return _News(actor, now.term, now.log.up_to(now.commit_index), in_effect)


def _in_effect(then: ServerState | None, now: ServerState, event: Event, index: Index) -> Configuration:
    """Return the configuration whose majority has committed *index* in this step.

    A message commits entries that were in the log before, and is followed by appends. All other events append first.
    A leader that leaves a joint configuration counts the entries behind it by the new voters alone.
    """
    if then is not None and then.configuration.is_joint and then.configuration_index < index:
        has_left = now.role is Role.LEADER and not now.configuration.is_joint
        if has_left:
            return now.configuration
    if then is not None and isinstance(event, Deliver) and index <= then.log.last_index:
        return then.configuration
    return now.configuration


def _remember_committed(known: Committed, news: _News) -> MonitorMove:
    actor, log = news.actor, news.log
    for index, mine, other in entries_of_both(known.log, log):
        if mine != other:
            what = f"at index {index} {describe_entry(other)}, where {describe_entry(mine)} was committed before"
            return MonitorMove(known, with_commands(f"{actor} committed {what}", {actor: other, "before": mine}))
    base = log.base_index
    if base in known.log and known.log.term_at(base) != log.base_term:
        what = f"at index {base} an entry of term {log.base_term}, where {describe_entry(known.log.at(base))}"
        return MonitorMove(known, f"{actor} has a snapshot that ends {what} was committed before")
    if log.last_index <= known.log.last_index:
        return MonitorMove(known)
    return MonitorMove(_grown(known, news))


def _grown(known: Committed, news: _News) -> Committed:
    """Add *news* to *known*. Entries that no observed step has committed count as committed by this one."""
    more = news.log.last_index - known.log.last_index
    unseen = (news.configurations[0],) * (more - len(news.configurations))
    configurations = known.configurations + unseen + news.configurations[-more:]
    terms = known.terms + (news.term,) * more
    if news.log.base_index == known.log.base_index:
        return Committed(news.log, terms, configurations)
    first = known.log.last_index + 1
    if news.log.base_index < first:
        log = known.log.followed_by(news.log.between(first, news.log.last_index))
        return Committed(log, terms, configurations)
    unknown = len(terms) - len(news.log)  # a snapshot alone has them, of a history that was not watched
    return Committed(news.log, terms[unknown:], configurations[unknown:])


state_machine_safety = Monitor("state_machine_safety", Committed(), _committed_more, _remember_committed)


# Leader completeness (§5.4)


def _leaders_are_complete(views: Mapping[ActorId, tuple[Term, Log] | None], committed: Committed) -> Reason:
    for actor, led in views.items():
        reason = led and missing_at_leader(actor, *led, committed.behind(equal_up_to(led[1], committed.log)))
        if reason:
            return reason
    return None


leader_completeness = Invariant("leader_completeness", _leaders_are_complete, led_log, monitor=state_machine_safety)


# A committed entry is on the disks of a majority (§5.3): of the voters when it was committed, or of those of now, for
# a server that was removed may have gone with its disk.


def _stored_log(actor: ActorId, state: State) -> Log:
    return server_of(state).disk.synced.log


def _committed_is_on_majority(views: Mapping[ActorId, Log], committed: Committed) -> Reason:
    if not committed.configurations:
        return None
    latest = committed.configuration
    equal = {str(actor): equal_up_to(log, committed.log) for actor, log in views.items()}
    return missing_at_majority(views, committed.behind(jointly_committed_index(equal, latest.electorates)), latest)


commit_on_majority = Invariant(
    "commit_on_majority", _committed_is_on_majority, _stored_log, monitor=state_machine_safety
)


# What a leader believes of its followers


@frozen
class _Believed:
    """A server's log, and the match index that it assumes for each other server."""

    term: Term
    log: Log
    matches: tuple[tuple[str, Index], ...]


def _believed(actor: ActorId, state: State) -> _Believed:
    server, durable = server_of(state).state, server_of(state).durable
    data = server.data if server is not None else None
    progress = data.progress if isinstance(data, LeaderData) else ()
    return _Believed(durable.term, durable.log, tuple((p.server, p.match_index) for p in progress if p.match_index))


def _beliefs_are_true(views: Mapping[ActorId, _Believed], _history: Any) -> Reason:
    for leader, mine in views.items():
        for follower, match in mine.matches:
            theirs = views[follower]
            if theirs.term <= mine.term and not _agree(mine.log, theirs.log, match):
                return f"{leader} is leader of term {mine.term} and wrongly has matchIndex[{follower}] = {match}"
    return None


def _agree(log: Log, other: Log, index: Index) -> bool:
    """Check whether both logs are equal up to *index*, as far as they show. A snapshot shows only its last term."""
    if log.base_index == other.base_index == 0:
        return log.up_to(index) == other.up_to(index)
    covered, last = max(log.base_index, other.base_index), min(log.last_index, other.last_index)
    if not covered <= index <= last:
        return index <= last
    if log.term_at(covered) != other.term_at(covered):
        return False
    return log.up_to(index).common_prefix(other.up_to(index)) == index


match_index_is_true = Invariant("match_index_is_true", _beliefs_are_true, _believed)
"""Not among the defaults: it reads so much that it runs for nearly every state. It finds early what
`commit_on_majority` finds late.
"""


# What a server believes of its own disk (option `async_storage`)


def _known_stored(actor: ActorId, state: State) -> Reason:
    """Return why *actor* is wrong about what its disk has stored, or None."""
    server, disk = server_of(state).state, server_of(state).disk.synced
    if server is None or server.stable is None:
        return None
    index = max(server.stable.index, server.log.base_index)
    if index > server.stable.index or server.log.up_to(index).common_prefix(disk.log) >= index:
        return None
    return f"{actor} treats its log as durable up to index {index}, but its disk has the terms {disk.log.terms}"


def _stored_as_believed(views: Mapping[ActorId, Reason], _history: Any) -> Reason:
    return next((reason for reason in views.values() if reason is not None), None)


stable_is_true = Invariant("stable_is_true", _stored_as_believed, _known_stored)
"""Not among the defaults: only with `async_storage` does a server believe anything of its disk."""


def _applied_too_early(actor: ActorId, state: State) -> Reason:
    """Return why *actor* has applied entries that it has not stored, or None. An installed snapshot brings its applied
    state along.
    """
    server, stored = server_of(state).state, server_of(state).disk.synced.log.last_index
    if server is None or server.applied_index <= max(
        stored, 0 if server.snapshot is None else server.snapshot.last_index
    ):
        return None
    return f"{actor} has applied the entries up to {server.applied_index}, but persisted only those up to {stored}"


applied_is_stored = Invariant("applied_is_stored", _stored_as_believed, _applied_too_early)
"""Not among the defaults: only with `async_storage` can it be otherwise."""


# Rules about one step


def _term_never_falls(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    if step.state is before:
        return None
    then, now = server_of(before).promised.term, server_of(step.state).promised.term
    return f"{actor} decreased its term from {then} to {now}" if now < then else None


def _commit_never_falls(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    if step.state is before:
        return None
    then, now = server_of(before).state, server_of(step.state).state
    if then is None or now is None or now.commit_index >= then.commit_index:
        return None
    return f"{actor} decreased its commit index from {then.commit_index} to {now.commit_index}"


def _match_never_falls(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    if step.state is before:
        return None
    for then, now in _progress_in_one_term(before, step.state):
        if now.match_index < then.match_index:
            return f"{actor} decreased matchIndex[{now.server}] from {then.match_index} to {now.match_index}"
    return None


def _progress_is_in_order(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    for _, now in _progress_in_one_term(before, step.state):
        if not 0 <= now.match_index < now.next_index:
            return (
                f"{actor} has nextIndex[{now.server}] = {now.next_index}, which is not above matchIndex "
                f"{now.match_index}"
            )
    return None


def _progress_in_one_term(before: State, after: State) -> Iterable[tuple[Progress, Progress]]:
    now = server_of(after).state
    if now is None or not isinstance(now.data, LeaderData):
        return ()
    then = server_of(before).state
    if then is None or not isinstance(then.data, LeaderData) or then.term != now.term:
        return ()
    known = {progress.server: progress for progress in then.data.progress}
    return [(known[progress.server], progress) for progress in now.data.progress if progress.server in known]


# What was applied (§5.4.3, §7)


def replica(actor: ActorId, state: State) -> Replica | None:
    """Return the application at *actor*, or None if the server is down. Properties of the application use this view."""
    server = server_of(state).state
    return None if server is None else Replica(server.applied_index, server.app_state, server.sessions)


def _applied_replica(actor: ActorId, state: State) -> Replica | None:
    """Return the replica at *actor*, or None if it has applied no entry and has no snapshot.

    A server that was restarted without a snapshot then looks like one that is down, so restarts can be fused
    (docs/internals/proofs.md).
    """
    mine, server = replica(actor, state), server_of(state).state
    return None if server is None or (server.applied_index == 0 and server.snapshot is None) else mine


applied_states_match = Invariant("applied_states_match", replicas_agree, _applied_replica)
monotonic_term = StepRule("monotonic_term", _term_never_falls)
monotonic_commit = StepRule("monotonic_commit", _commit_never_falls)
monotonic_match = StepRule("monotonic_match", _match_never_falls)
progress_in_order = StepRule("progress_in_order", _progress_is_in_order)


RAFT_PROPERTIES: tuple[Property, ...] = (
    election_safety,
    one_vote_per_term,
    leader_append_only,
    log_matching,
    leader_completeness,
    state_machine_safety,
    commit_on_majority,
    monotonic_term,
    monotonic_commit,
    monotonic_match,
    progress_in_order,
    applied_states_match,
)
"""The default invariants. `no_handler_error` is the checker's own: an exception is a violation in every
system.
"""
