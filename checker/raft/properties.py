"""The properties that hold for any Raft (Raft figure 3), and the checks that its other properties share.

Votes, commits and disks are observed in two ways: `builtin/properties.py` reads the state of the built-in Raft, and
`adapter/properties.py` watches what a user's Raft shows.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import combinations
from typing import Any, TypeAlias

from attrs import field, frozen

from checker.model.describing.description import excerpts
from checker.model.describing.pickled import show_decoded
from checker.model.describing.tracebacks import with_details
from checker.model.faults.write_faults import CRASHED_IN_WRITE
from checker.model.properties import Invariant, Monitor, MonitorMove, Reason, StepRule
from checker.model.system import ActorId, Event, Local, State, Step
from checker.raft.view import LEADER, has_majority, view_of
from raftframe import Configuration, Entry, Log
from raftframe.ids import Index, Term
from raftframe.sessions import Sessions
from raftframe.values import key_of, text_of

# One vote a term (§5.2)


def remember_vote(votes: tuple[tuple[ActorId, Term, str], ...], vote: tuple[ActorId, Term, str]) -> MonitorMove:
    """Add *vote* to the latest *votes* of all servers. A second vote in a term is a violation."""
    voter, term, candidate = vote
    for other, earlier_term, earlier in votes:
        if other == voter and earlier_term == term and earlier != candidate:
            return MonitorMove(votes, f"{voter} voted for {earlier} and for {candidate} in term {term}")
    others = tuple(known for known in votes if known[0] != voter)
    return MonitorMove(tuple(sorted((*others, vote))))


# Election safety (§5.2)


def _became_leader(actor: ActorId, before: State, event: Event, step: Step) -> tuple[Term, ActorId] | None:
    if step.state is before:
        return None
    then, now = view_of(before), view_of(step.state)
    return (now.term, actor) if now.role == LEADER and (then.role, then.term) != (LEADER, now.term) else None


def _remember_leader(leaders: tuple[tuple[Term, ActorId], ...], leadership: tuple[Term, ActorId]) -> MonitorMove:
    term, actor = leadership
    for known_term, leader in leaders:
        if known_term == term and leader != actor:
            return MonitorMove(leaders, f"{leader} and {actor} were both leaders of term {term}")
    return MonitorMove(tuple(sorted({*leaders, leadership})))


election_safety = Monitor("election_safety", (), _became_leader, _remember_leader)


# State machine safety (§5.4.3), and what was ever committed


Commit: TypeAlias = tuple[Index, Entry, Term, Iterable[Configuration]]
"""An entry with its index, the term in which it was first committed, and the configurations that may have done so."""


def equal_up_to(one: Log, other: Log) -> Index:
    """Return an index up to which the logs are certainly equal, or 0. Checks begin behind it, so that a step of a long
    run does not take time for every entry.
    """
    base = max(one.base_index, other.base_index)
    if base > min(one.last_index, other.last_index) or one.term_at(base) != other.term_at(base):
        return 0
    return one.common_prefix(other)


def entries_of_both(one: Log, other: Log) -> Iterable[tuple[Index, Entry, Entry]]:
    """Return the indexes that both logs have behind their equal beginning, each with both entries."""
    first = max(one.base_index, other.base_index, equal_up_to(one, other)) + 1
    last = min(one.last_index, other.last_index)
    return ((index, one.at(index), other.at(index)) for index in range(first, last + 1))


def may_hold(log: Log, index: Index, entry: Entry) -> bool:
    """Return whether *log* has *entry* at *index*, as far as it shows. Of a snapshot only the last term is visible."""
    return log.at(index) == entry if index in log else index < log.base_index or log.has(index, entry.term)


# Leader completeness (§5.4)


def led_log(actor: ActorId, state: State) -> tuple[Term, Log] | None:
    """Return the term and the log of a leader, or None for another role."""
    view = view_of(state)
    return (view.term, view.log) if view.role == LEADER else None


def missing_at_leader(actor: ActorId, term: Term, log: Log, commits: Iterable[Commit]) -> Reason:
    """Return which of *commits* the leader of *term* should have in its *log*, and lacks."""
    for index, entry, committed_in, _ in commits:
        if committed_in < term and not may_hold(log, index, entry):
            reason = (
                f"{actor} is leader of term {term} but lacks entry {index} (term {entry.term}), "
                f"committed in term {committed_in}"
            )
            return with_commands(reason, {actor: log.at(index), "committed": entry}) if index in log else reason
    return None


# A committed entry is on the disks of a majority (§5.3): of the voters when it was committed, or of those of now, for
# a server that was removed may have gone with its disk.


def missing_at_majority(logs: Mapping[ActorId, Log], commits: Iterable[Commit], *latest: Configuration) -> Reason:
    """Return which of *commits* is on no majority, neither of its own configurations nor of the *latest* ones."""
    for index, entry, _, configurations in commits:
        holders = [str(actor) for actor, log in logs.items() if may_hold(log, index, entry)]
        if not any(has_majority(holders, configuration) for configuration in (*configurations, *latest)):
            where = f"only on {', '.join(holders)}" if holders else "on no server"
            return f"{describe_entry(entry)} at index {index} is committed, but stored {where}"
    return None


# Log matching (§5.3)


def _log(actor: ActorId, state: State) -> Log:
    return view_of(state).log


def _logs_match(views: Mapping[ActorId, Log], _history: Any) -> Reason:
    for (one, log), (other, their_log) in combinations(views.items(), 2):
        if log is their_log:
            continue
        reason = _first_mismatch(log, their_log)
        if reason is not None:
            index, mine, theirs = reason
            difference = f"{_of_term(mine)} and {_of_term(theirs)} at index {index}"
            if mine == theirs:
                difference = f"different entries of term {mine} at index {index}"
            text = (
                f"{one} and {other} have {difference}, although an entry at or after it has the same term in both logs"
            )
            return with_commands(text, {name: views[name].at(index) for name in (one, other) if index in views[name]})
    return None


def _first_mismatch(log: Log, other: Log) -> tuple[Index, Term, Term] | None:
    """Return the first index at which the logs differ, with both terms there, if they agree at or behind it.

    A snapshot hides its entries, except for the term of the last one.
    """
    base, differing = max(log.base_index, other.base_index), None
    if base <= min(log.last_index, other.last_index) and log.term_at(base) != other.term_at(base):
        differing = (base, log.term_at(base), other.term_at(base))
    for index, mine, theirs in entries_of_both(log, other):
        if mine != theirs and differing is None:
            differing = (index, mine.term, theirs.term)
        if differing is not None and mine.term == theirs.term:
            return differing
    return None


log_matching = Invariant("log_matching", _logs_match, _log)


# Rules about one step


def _appends_only(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    if step.state is before:
        return None
    then, now = view_of(before), view_of(step.state)
    if then.role != LEADER or now.role != LEADER or then.term != now.term:
        return None
    if then.log is now.log or now.log.starts_with(then.log):
        return None
    if (isinstance(event, Local) and event.kind == "restart") or CRASHED_IN_WRITE in step.marks:
        return None  # a leader that continues after a restart has lost what it was still storing
    return f"{actor} is leader of term {now.term} and overwrote its own log, from {then.log.terms} to {now.log.terms}"


# What was applied (§5.4.3, §7)


@frozen
class Replica:
    """The application at one server: its state and the client sessions after the entries 1 to `index`."""

    index: Index
    app_state: object = field(eq=key_of)
    sessions: Sessions


def replicas_agree(views: Mapping[ActorId, Replica | None], _history: Any) -> Reason:
    """Return why two servers differ although they have applied the same entries, or None."""
    known: dict[Index, tuple[ActorId, Replica]] = {}
    for actor, mine in views.items():
        if mine is None:
            continue
        if mine.index == 0:  # seen only of servers with a snapshot, which covers entries
            return f"{actor} has the state of a snapshot, and has applied no entry"
        other, theirs = known.setdefault(mine.index, (actor, mine))
        if mine != theirs:
            what = f"{other} and {actor} have applied the entries 1 to {mine.index}, and have different"
            states = text_of(theirs.app_state), text_of(mine.app_state)
            return f"{what} states: {states[0]} and {states[1]}" if states[0] != states[1] else f"{what} sessions"
    return None


leader_append_only = StepRule("leader_append_only", _appends_only)


def with_commands(reason: str, entries: Mapping[Any, Entry]) -> str:
    """Return *reason* with a line that has the commands of *entries*, if they differ. The keys say where they are."""
    texts = excerpts([show_decoded(entry.command) for entry in entries.values()], longest=40)
    detailed: str = with_details(reason, ["commands: " + ", ".join(map("{} ({})".format, texts, entries))])
    return detailed if len({*texts}) > 1 else reason


def describe_entry(entry: Entry) -> str:
    """Return the words for *entry* in a reason."""
    return _of_term(entry.term)


def _of_term(term: Term) -> str:
    return f"an entry of term {term}"
