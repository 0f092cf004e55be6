"""Raft's safety properties (figure 3 of the paper), linearizability and the promises of servers, for an adapter.

The checks are those of `checker/raft/properties.py`. An adapter shows no disk and no entries of configurations, so this
module observes votes in messages, and the voters of each commit in the views.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from itertools import chain, pairwise
from typing import Any, Final, NamedTuple, cast

from attrs import evolve, frozen

from checker.model.caveats import Caveat, CaveatKind
from checker.model.faults.write_faults import CRASHED_IN_WRITE, FAIL_WRITE, FAULT_MARKS, WRITE_FAILED
from checker.model.preemption import holds_thread
from checker.model.properties import Invariant, Monitor, MonitorMove, Property, Reason, StepRule
from checker.model.support.advice import IN_MESSAGE, IN_SERVER
from checker.model.system import EVENT_IGNORED, ActorId, Deliver, Event, Local, State, Step
from checker.raft import properties as shared
from checker.raft.adapter.commands import NumberPattern, numbers_in
from checker.raft.adapter.faults import FIRST_MISDIRECTED, MISDIRECTED_COMMAND
from checker.raft.adapter.reading.reader import Reader
from checker.raft.adapter.views import NO_OPS, AdaptedServer, Confirmation
from checker.raft.features import PARTIAL_COMMAND
from checker.raft.properties import Commit, missing_at_leader, missing_at_majority
from checker.raft.view import (
    APPEND,
    APPENDED,
    CANDIDATE,
    FOLLOWER,
    LEADER,
    REQUEST_VOTE,
    SNAPSHOT,
    VOTE,
    MessageView,
    ServerView,
    configuration_with,
)
from raftframe import Configuration, Entry, Log


def server_of(state: State) -> AdaptedServer:
    """Return the local state of an actor as a server of an adapter."""
    assert isinstance(state, AdaptedServer), f"a RaftAdapter has AdaptedServers, not {state!r}"
    return state


def is_crash(event: Event, step: Step) -> bool:
    """Check whether the server loses its memory in *step*, its reaction to *event*."""
    return (isinstance(event, Local) and event.kind in ("crash", "restart")) or CRASHED_IN_WRITE in step.marks


# Votes (§5.2)

_FOLLOWS: Final = " follows"
_FAILED: Final = " failed"


def last_kept_candidacy(reader: Reader, before: AdaptedServer, after: AdaptedServer) -> int:
    """Return the last term in which the requests for votes of a server still bind it after a crash.

    A candidate may ask for votes while it stores its term and its own vote. It has not counted that vote yet. Without
    background work, its step has stored all that it ever will, so a restart must lose the term with the vote.
    """
    is_storing = reader.has_background and before.role == CANDIDATE and after.view.role == FOLLOWER
    return min(after.view.term, before.view.term - is_storing)


def votes_for_itself(name: ActorId, before: ServerView, view: ServerView) -> bool:
    """Check whether asking for votes implies the server's own.

    One that is no voter may ask (dissertation §4.2.2). So may a late thread of a follower, which counts no votes.
    A candidate that calls itself like any other voter may have granted the vote of a rival first.
    """
    if (before.role, before.term) == (CANDIDATE, view.term) and before.vote != name and view.vote not in (None, name):
        return False
    is_voter = not view.members or name in (*view.members, *view.outgoing)
    return view.vote == name or (is_voter and view.role != FOLLOWER)


def follows_winner(reader: Reader, before: ServerView, event: Event, after: ServerView) -> bool:
    """Check whether a server replaces its vote by the leader that it hears. A grant to that one elects nobody."""
    if before.vote in (None, after.vote) or before.term != after.term or not isinstance(event, Deliver):
        return False
    message = reader.live_message(event.message)
    return after.vote == event.source and message.type in (APPEND, SNAPSHOT) and message.term in (None, after.term)


def fails_own_vote(before: AdaptedServer, event: Event, step: Step) -> bool:
    """Check whether a failed write leaves a candidate without its own vote."""
    if WRITE_FAILED not in step.marks and not (isinstance(event, Local) and event.kind == FAIL_WRITE):
        return False
    view = server_of(step.state).view
    return CANDIDATE in (before.role, view.role) and view.vote is None


def _vote_told(reader: Reader, actor: ActorId, before: State, event: Event, step: Step) -> tuple[Any, ...] | None:
    """Return the votes that *step* reveals in messages, or after a crash `last_kept_candidacy` with no candidate.

    A vote that nobody has heard of may be forgotten. If the server `follows_winner`, its name gets `_FOLLOWS`.
    It gets `_FAILED` if it `fails_own_vote`: requests for votes then imply no vote of its own in that term.
    """
    then, now = server_of(before), server_of(step.state)
    term = now.view.term
    if follows_winner(reader, then.view, event, now.view):
        return f"{actor}{_FOLLOWS}", term, now.view.vote
    if is_crash(event, step) and (kept := last_kept_candidacy(reader, then, now)) < then.view.term:
        return actor, kept, None
    if fails_own_vote(then, event, step):
        return f"{actor}{_FAILED}", term, actor
    votes: list[tuple[int, ActorId]] = []
    for send in step.sends:
        message = reader.message(send.message)
        if message.type == REQUEST_VOTE and CRASHED_IN_WRITE in step.marks:
            continue  # a candidate may ask while it stores its own vote
        is_own = message.type == REQUEST_VOTE and votes_for_itself(actor, then.view, now.view)
        # Several tasks can send in one step. Their terms may differ, so only the first vote may lack its own.
        if (is_own or (message.type == VOTE and message.grant)) and not (votes and message.term is None):
            votes.append((term if message.term is None else message.term, actor if is_own else send.target))
    return (actor, *chain.from_iterable(dict.fromkeys(votes))) if votes else None


def _remember_vote(votes: tuple[tuple[Any, ...], ...], told: tuple[Any, ...]) -> MonitorMove:
    voter, term, candidate, *further = told
    if further:
        move = _remember_vote(votes, (voter, term, candidate))
        return move if move.broken else _remember_vote(cast(Any, move.state), (voter, *further))
    if candidate is None:
        return MonitorMove(tuple(vote for vote in votes if not (vote[0] == vote[2] == voter and vote[1] > term)))
    if voter == f"{candidate}{_FAILED}":
        votes = tuple(vote for vote in votes if vote != (candidate, term, candidate))
    if any((f"{voter}{excuse}", term, candidate) in votes for excuse in (_FOLLOWS, _FAILED)):
        return MonitorMove(votes)
    return shared.remember_vote(votes, told)


# What was ever committed (§5.4)


@frozen
class _Commit:
    """An entry, and the term in which it was first committed.

    The voters before or after that step have committed it. *electorates* has them, () meaning all, unless they are
    *joint* configurations.
    """

    index: int
    entry: Entry
    term: int
    electorates: tuple[tuple[str, ...], ...]
    joint: tuple[Configuration, ...] = ()

    def configurations(self, names: Iterable[ActorId]) -> Iterator[Configuration]:
        """Yield the configurations that may have committed the entry, in a cluster of *names*."""
        yield from (configuration_with(voters or tuple(map(str, names))) for voters in self.electorates)
        yield from self.joint


def may_have_voted_alone(name: str, then: ServerView, now: ServerView) -> bool:
    """Check whether the leader *name* may have been the only voter between the views of one step.

    With queued membership changes, it can remove the other voter, commit that alone, and add a voter again. If the
    old configuration commits that too, as in hashicorp/raft, it can append a second addition, but not commit it.
    """
    last = then.log.last_index
    if now.commit <= last or now.log.last_index < last + 2:
        return False
    most = 3 if last + 2 <= now.commit < now.log.last_index else 2
    return all(
        view.role == LEADER and 2 <= len(voters := view.members or ()) <= size and name in voters
        for view, size in ((then, 2), (now, most))
    )


def _committed_more(actor: ActorId, before: State, event: Event, step: Step) -> tuple[Any, ...] | None:
    then, now = server_of(before).view, server_of(step.state).view
    first = 0 if is_crash(event, step) else then.commit
    if now.commit <= first and now.log.base_index == then.log.base_index and _keeps(then.log, now.log, now.commit):
        return None
    is_compacted = now.log.base_index > then.log.base_index and then.log.has(now.log.base_index, now.log.base_term)
    compacted = _entries(then.log, now.log.base_index) if is_compacted else ()
    electorates = tuple(dict.fromkeys(view.members or () for view in (then, now) if not view.outgoing))
    electorates += ((str(actor),),) * may_have_voted_alone(str(actor), then, now)
    joint = tuple(
        dict.fromkeys(configuration_with(one.members or (), one.outgoing) for one in (then, now) if one.outgoing)
    )
    entries = (*compacted, *_entries(now.log, now.commit))
    commits = tuple(_Commit(index, entry, now.term, electorates, joint) for index, entry in entries)
    return actor, commits, (now.log.base_index, now.log.base_term)


def _keeps(then: Log, now: Log, index: int) -> bool:
    return then is now or then.common_prefix(now) >= min(index, now.last_index)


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
            reason = f"{actor} committed {what}, where {other} was committed before"
            return MonitorMove(known, shared.with_commands(reason, {actor: commit.entry, "before": first}))
    if base_index in by_index and by_index[base_index].entry.term != base_term:
        what = f"at index {base_index} in term {base_term}, where an entry of term {by_index[base_index].entry.term}"
        return MonitorMove(known, f"{actor} has a snapshot that ends {what} was committed before")
    return MonitorMove(tuple(by_index[index] for index in sorted(by_index)))


state_machine_safety = Monitor("state_machine_safety", (), _committed_more, _remember_commits)


def _each(commits: tuple[_Commit, ...], names: Iterable[ActorId]) -> Iterator[Commit]:
    return ((one.index, one.entry, one.term, one.configurations(names)) for one in commits)


def _leaders_are_complete(views: Mapping[ActorId, tuple[int, Log] | None], commits: tuple[_Commit, ...]) -> Reason:
    reasons = (missing_at_leader(actor, *led, _each(commits, views)) for actor, led in views.items() if led)
    return next(filter(None, reasons), None)


def _commits_are_on_majority(logs: Mapping[ActorId, Log], commits: tuple[_Commit, ...]) -> Reason:
    return missing_at_majority(logs, _each(commits, logs), *commits[-1].configurations(logs)) if commits else None


@frozen
class _Replica:
    """Unlike in the built-in Raft, the order of a dict does not count: it may be that of a map in another language."""

    index: int
    app_state: object


def _replica(_actor: ActorId, state: State) -> _Replica | None:
    view = server_of(state).view
    return _Replica(view.applied, view.data) if view.applied and view.data is not None else None


def _term_never_falls(actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    then, now = server_of(before).view.term, server_of(step.state).view.term
    return f"{actor} decreased its term from {then} to {now}" if now < then and not is_crash(event, step) else None


# Linearizability (dissertation §6.3, §6.4). The log is the order in which commands take effect, so no other order has
# to be tried: a command must be committed when it is answered, and a read must return a committed command that is no
# older than anything that a client had seen when the read began.


_UNKNOWN_TERM: Final = -1
"""The term of a command whose write met a fault, or that the leader did not append. Its index is a lower bound."""
_QUEUED: Final = -2
"""The same for a command that was left in a queue. Nobody knows yet which entry it gets. That holds for all later
commands too, because the entry that follows one may be the queued command's."""
_OPAQUE_GAP: Final = Caveat(
    "linearizable could not judge the answer to a command that was queued, refused or hit by a fault, because the "
    "commands in the log do not show their numbers: put the number into each command as decimal digits, or decode the "
    f"commands for `log` {IN_SERVER}",
    CaveatKind.INCONCLUSIVE,
)


class _Sought(NamedTuple):
    """A command whose entry was not known at its call, and the committed `indexes` up to `end` that show its number."""

    number: int
    end: int
    indexes: tuple[int, ...] = ()


@frozen
class _Seen:
    """The commands with their index and term, the last index that a client has seen, and that index for open reads.

    committed: the commands that some server has committed. A follower may pass on the answer of its leader.
    queueing: the servers that have not appended a command. They may have refused it, or still have it in a queue.
    doubtful: each later command of such a server, that server, and the highest `_late_index` so far. The entry that
        has followed the command may be that of the queued one.
    sought: the commands without a certain entry, as long as each entry that was committed after their call is readable.
    """

    commands: tuple[tuple[int, int, int], ...] = ()
    newest: int = 0
    reads: tuple[tuple[int, int], ...] = ()
    committed: frozenset[int] = frozenset()
    queueing: frozenset[ActorId] = frozenset()
    doubtful: tuple[tuple[int, ActorId, int], ...] = ()
    sought: tuple[_Sought, ...] = ()


type _FindPattern = Callable[[], NumberPattern | None]
_CALLS: Final = ("command", "read", PARTIAL_COMMAND, MISDIRECTED_COMMAND)


def _client_news(
    has_reads: bool, has_replies: bool, actor: ActorId, before: State, event: Event, step: Step
) -> tuple[Any, ...] | None:
    call = event if isinstance(event, Local) and event.kind in _CALLS else None
    answers = tuple(output for output in step.outputs if isinstance(output, Confirmation))
    then, view = server_of(before).view, server_of(step.state).view
    has_led = LEADER in (view.role, then.role)
    commits = view.commit > then.commit and ((has_reads and view.role == LEADER) or (has_replies and has_led))
    hides_commits = has_replies and has_led and CRASHED_IN_WRITE in step.marks
    if not (call or answers or commits or hides_commits):
        return None
    place = view.log_end if FAULT_MARKS.isdisjoint(step.marks) else (0, _UNKNOWN_TERM)
    if EVENT_IGNORED in step.marks or (holds_thread(step.choice) and view.log == then.log):
        place = view.commit + 1, _UNKNOWN_TERM
    if call is not None and call.kind == PARTIAL_COMMAND and view.log == then.log:
        place = view.commit + 1, _QUEUED
    news = actor, call, answers, view.log, view.commit, has_reads, place, has_led  # checkpoints store this tuple
    return (*news, then.commit, hides_commits) if has_replies else news


def _after_call(seen: _Seen, actor: ActorId, call: Local, place: tuple[int, int]) -> _Seen:
    if call.kind == "read":
        return evolve(seen, reads=(*seen.reads, (call.number, seen.newest)))
    if call.kind == MISDIRECTED_COMMAND:
        return evolve(seen, queueing=seen.queueing | {actor})
    place = next((one[1:] for one in seen.commands if one[2] == _QUEUED and place[1] >= 0), place)
    if place[0] and place[1] == _UNKNOWN_TERM:
        seen = evolve(seen, queueing=seen.queueing | {actor})
    elif actor in seen.queueing and place[1] >= 0:
        seen = evolve(seen, doubtful=(*seen.doubtful, (call.number, actor, 0)))
    return evolve(seen, commands=(*seen.commands, (call.number, *place)))


def _late_index(seen: _Seen, server: ActorId, term: int, log: Log, commit: int) -> int:
    """Return the last committed index that a command can have if *server* has kept it queued beyond *term*, or 0.

    Its entry is no no-op, and belongs to no command of another server.
    """
    own = {number for number, holder, _ in seen.doubtful if holder == server}
    taken = {one[1:] for one in seen.commands if one[0] not in own}
    for index in range(min(commit, log.last_index), log.base_index, -1):
        if (entry := log.at(index)).term > term and entry.command not in NO_OPS and (index, entry.term) not in taken:
            return index
    return log.base_index if log.base_term > term else 0


def _lacks_entry(seen: _Seen, number: int) -> bool:
    """Check whether the entry of the command *number* was uncertain at its call."""
    has_no_place = number >= FIRST_MISDIRECTED or any(one[0] == number and one[2] < 0 for one in seen.commands)
    return has_no_place or any(one[0] == number for one in seen.doubtful)


def _seek_entries(seen: _Seen, pattern: NumberPattern, log: Log, commit: int) -> Iterator[_Sought]:
    """Yield the sought commands after *log* is read up to *commit*. An unreadable entry may be that of any of them."""
    given = {one[0] for one in (*seen.commands, *seen.sought)}
    start = min(one.end for one in seen.sought)
    shown = {at: numbers_in(log.at(at).command, pattern) if at in log else None for at in range(start + 1, commit + 1)}
    unreadable = max((at for at, numbers in shown.items() if numbers is None or not given >= {*numbers}), default=0)
    for number, end, indexes in seen.sought:
        if unreadable <= end:
            new = (at for at, numbers in shown.items() if at > end and numbers == (number,))
            yield _Sought(number, max(end, commit), (*indexes, *new))


def _follow_clients(
    find_pattern: _FindPattern | None, doubt: Callable[[Caveat], object], seen: _Seen, news: tuple[Any, ...]
) -> MonitorMove:
    actor, call, answers, log, commit, has_reads, place, has_led, *for_replies = news
    seen = seen if call is None else _after_call(seen, actor, call, place)
    if find_pattern is not None:
        earlier_commit, hides_commits = for_replies
        if call is not None and call.kind != "read":
            number = call.number + FIRST_MISDIRECTED * (call.kind == MISDIRECTED_COMMAND)
            if _lacks_entry(seen, number) and find_pattern():
                seen = evolve(seen, sought=(*seen.sought, _Sought(number, earlier_commit)))
        named = (answer.value if answer.kind == "read" else answer.number for answer in answers)
        if any(one is not None and _lacks_entry(seen, one) for one in named) and not find_pattern():
            doubt(_OPAQUE_GAP)
        if seen.sought and (pattern := find_pattern()):
            seen = evolve(seen, sought=() if hides_commits else (*_seek_entries(seen, pattern, log, commit),))
    return _judge_answers(seen, actor, answers, log, commit, has_reads=has_reads, has_led=has_led)


def _judge_answers(
    seen: _Seen,
    actor: ActorId,
    answers: tuple[Confirmation, ...],
    log: Log,
    commit: int,
    *,
    has_reads: bool,
    has_led: bool,
) -> MonitorMove:
    places = {number: (index, term) for number, index, term in seen.commands}
    origins = {(server, places[one][1]) for one, server, _ in seen.doubtful}
    late = {origin: _late_index(seen, *origin, log, commit) for origin in origins}
    if has_reads and late:
        doubtful = ((one, server, max(at, late[server, places[one][1]])) for one, server, at in seen.doubtful)
        seen = evolve(seen, doubtful=tuple(doubtful))
    if has_reads:
        new = [
            one
            for one, (at, term) in places.items()
            if one not in seen.committed and at <= commit and log.has(at, term)
        ]
        seen = evolve(seen, committed=seen.committed.union(new)) if new else seen
    for answer in answers:
        is_read, reads = answer.kind == "read", dict(seen.reads)
        number = answer.value if is_read else answer.number
        index, term = (0, 0) if number is None else places.get(number, (0, 0))
        is_forwarded = isinstance(number, int) and number >= FIRST_MISDIRECTED
        is_forwarded |= term == _QUEUED and not has_led  # a deposed leader may hand its queue to its successor
        is_passed_on = is_read and not has_led
        lates = (at if is_passed_on else late[server, term] for one, server, at in seen.doubtful if one == number)
        late_index = next(lates, 0)
        if (indexes := next((one.indexes for one in seen.sought if one.number == number), None)) is not None:
            is_committed = bool(indexes)
            recent = (at for at in indexes if not is_read or at >= reads.get(answer.number, 0))
            index = next(recent, max(indexes, default=0))  # a command that was sent twice can have two entries
        elif late_index and (not is_read or late_index >= reads.get(answer.number, 0)):
            seen = evolve(seen, newest=max(seen.newest, index)) if log.has(index, term) else seen
            continue
        elif is_forwarded or (term < 0 and (is_read or index <= commit)):
            continue
        else:
            is_committed = 0 < index <= commit and (index < log.base_index or log.has(index, term))
            is_committed |= is_read and number in seen.committed
        told = f"{actor} answered read {answer.number} with" if is_read else f"{actor} confirmed"
        if number is not None and not is_committed:
            return MonitorMove(seen, f"{told} command {number}, which it has not committed")
        if is_read and index < reads.get(answer.number, 0):
            value = "nothing" if number is None else f"command {number} at index {index}"
            newer = f"a client had seen the command at index {reads[answer.number]} before the read began"
            return MonitorMove(seen, f"{told} {value}, but {newer}")
        still_open = tuple(read for read in seen.reads if not is_read or read[0] != answer.number)
        seen = evolve(seen, newest=max(seen.newest, index), reads=still_open)
    return MonitorMove(seen)


# Sessions (dissertation §6.3). A command can be in the log several times, so `executed` has the order of effects.


def _applied_once(actor: ActorId, before: State, _event: Event, step: Step) -> Reason:
    executed = server_of(step.state).view.executed or ()
    if executed is server_of(before).view.executed or len({*executed}) == len(executed):
        return None
    number = next(one for place, one in enumerate(executed) if one in executed[:place])
    return f"{actor} executed command {number} twice"


@frozen
class _SeenCommands:
    """The commands that a client has seen, and for each open read those that one had seen when it began.

    order: the longest `executed` of any server. A follower may pass on the answer of its leader.
    """

    seen: frozenset[int] = frozenset()
    reads: tuple[tuple[int, frozenset[int]], ...] = ()
    order: tuple[int, ...] = ()


def _session_news(actor: ActorId, before: State, event: Event, step: Step) -> tuple[Any, ...] | None:
    answers = tuple(output for output in step.outputs if isinstance(output, Confirmation))
    read = event.number if isinstance(event, Local) and event.kind == "read" else None
    view = server_of(step.state).view
    is_news = answers or read is not None or view.executed != server_of(before).view.executed
    return (actor, read, answers, view.executed or (), view.has_unapplied) if is_news else None


def _follow_sessions(known: _SeenCommands, news: tuple[Any, ...]) -> MonitorMove:
    """A leader that lags with applying may confirm a command that it has only committed."""
    actor, read, answers, own, lags = news
    executed = max(own, known.order, key=len)
    seen, reads = known.seen, dict(known.reads) | ({} if read is None else {read: known.seen})
    for answer in answers:
        number = answer.value if answer.kind == "read" else answer.number
        told = f"{actor} answered read {answer.number} with" if answer.kind == "read" else f"{actor} confirmed"
        if number is not None and number not in executed and (answer.kind == "read" or not lags):
            return MonitorMove(known, f"{told} command {number}, which no server has executed")
        if answer.kind == "read":
            last = 0 if number is None else len(executed) - executed[::-1].index(number)
            for missed in sorted(reads.pop(answer.number, frozenset()).difference(executed[:last])):
                value = "nothing" if number is None else f"command {number}"
                return MonitorMove(known, f"{told} {value}, but a client had seen the later command {missed} before")
        seen |= set() if number is None else {number}
    return MonitorMove(_SeenCommands(seen, tuple(reads.items()), executed))


# Promises. These properties convict a server before another one has relied on it. A granted vote promises its term, and
# an acknowledgement promises an entry. The leader may count that response at any later time, so neither a restart nor a
# later request may take it back. Only a leader of a later term can release a server from an entry. That leader may win
# and fail unseen, so entries are released as soon as any server has a later term. The vote itself is no promise: a
# server may forget it, if it refuses all candidates of that term.


class _Acknowledgement(NamedTuple):
    """A server has said yes to the entry of `term` at `position`. If it `is_bare`, the response has named no index."""

    term: int = 0
    position: int = 0
    is_bare: bool = False


class _PromiseNews(NamedTuple):
    """A step after which `server` has `term`. It has the `log` only if it may have lost entries.

    acknowledged: None without a yes to AppendEntries, and empty if the yes promises nothing.
    committed: a leader has committed this index on a message from that server.
    """

    server: ActorId
    term: int
    log: Log | None
    has_restarted: bool = False
    has_voted: bool = False
    acknowledged: _Acknowledgement | None = None
    committed: tuple[ActorId, int] | None = None


class _Promises(NamedTuple):
    """The last term in which each server has voted, and the last entry that it has acknowledged in `newest_term`.

    A bare yes may mean only that the entry has arrived, while an unread field says what is stored. So it binds only
    once this Raft `relies_on_bare` ones: a leader has committed an entry on the first yes to it, which is `unrepeated`.
    """

    newest_term: int = 0
    votes: frozenset[tuple[ActorId, int]] = frozenset()
    entries: frozenset[tuple[ActorId, _Acknowledgement]] = frozenset()
    unrepeated: frozenset[tuple[ActorId, int]] = frozenset()
    relies_on_bare: bool = False


def _is_half_done(step: Step) -> bool:
    """Check whether *step* may have stopped between removing entries and appending them again."""
    return holds_thread(step.choice) or not FAULT_MARKS.isdisjoint(step.marks)


def _answered_type(reader: Reader, event: Event, step: Step, target: ActorId) -> str | None:
    """Return the type of the request that *step* answers to *target*, if that is certain.

    With background writes or a held thread, a response may belong to an earlier request.
    """
    if type(event) is Deliver and event.source == target and not (reader.has_background or step.choice):
        return reader.message(event.message).type
    return None


def _acknowledgement(response: MessageView, now: ServerView, *, has_stored: bool) -> _Acknowledgement:
    """Return what *response* promises. Only an entry of the current term counts, since the leader surely has it."""
    index = now.log.last_index if response.index is None and has_stored else response.index
    if index and response.term in (None, now.term) and index in now.log and now.log.has(index, now.term):
        return _Acknowledgement(now.term, index, is_bare=response.index is None)
    return _Acknowledgement()


def _promise_news(reader: Reader, actor: ActorId, before: State, event: Event, step: Step) -> _PromiseNews | None:
    then, now = server_of(before).view, server_of(step.state).view
    if is_crash(event, step):
        return _PromiseNews(actor, now.term, now.log, has_restarted=True)
    has_voted, acknowledged, committed = False, None, None
    for send in step.sends:
        if (response := reader.message(send.message)).grant:
            answered = _answered_type(reader, event, step, send.target)
            if response.type == VOTE:
                has_voted |= response.term == now.term or (response.term is None and answered == REQUEST_VOTE)
            elif response.type == APPENDED:
                acknowledged = _acknowledgement(response, now, has_stored=answered == APPEND and now.log != then.log)
    if now.commit > then.commit and now.role == LEADER and type(event) is Deliver:
        committed = event.source, now.commit
    has_removed = now.log is not then.log and not now.log.starts_with(then.log) and not _is_half_done(step)
    if has_voted or acknowledged or committed or has_removed or now.term != then.term:
        return _PromiseNews(
            actor, now.term, now.log if has_removed else None, False, has_voted, acknowledged, committed
        )
    return None


def _broken_promise(known: _Promises, news: _PromiseNews) -> Reason:
    if news.has_restarted and news.term < (term := dict(known.votes).get(news.server, 0)):
        return f"restarted in term {news.term}, although it had granted a vote in term {term}"
    if (log := news.log) is None:
        return None
    term, index, is_bare = dict(known.entries).get(news.server, _Acknowledgement())
    if index > log.base_index and not log.has(index, term) and (known.relies_on_bare or not is_bare):
        loss = "restarted without" if news.has_restarted else "removed"
        return f"{loss} the entry at index {index}, which it had acknowledged"
    return None


def _check_promises(known: _Promises, news: _PromiseNews) -> MonitorMove:
    server = news.server
    if news.term > known.newest_term:
        known = known._replace(newest_term=news.term, entries=frozenset(), unrepeated=frozenset())
    if reason := _broken_promise(known, news):
        return MonitorMove(known, f"{server} {reason}")
    if news.has_voted:
        known = known._replace(votes=frozenset({**dict(known.votes), server: news.term}.items()))
    if news.term < known.newest_term:
        return MonitorMove(known)
    if news.committed in known.unrepeated:
        known = known._replace(unrepeated=frozenset(), relies_on_bare=True)
    if (new := news.acknowledged) is not None:
        entries, unrepeated = dict(known.entries), {one for one in known.unrepeated if one[0] != server}
        if new > entries.get(server, _Acknowledgement()):
            entries[server] = new
            unrepeated.update([(server, new.position)] * (new.is_bare and not known.relies_on_bare))
        known = known._replace(entries=frozenset(entries.items()), unrepeated=frozenset(unrepeated))
    return MonitorMove(known)


def _changed_log(actor: ActorId, before: State, event: Event, step: Step) -> tuple[ActorId, Log] | None:
    then, now = server_of(before).view.log, server_of(step.state).view.log
    return None if now is then or now == then or (_is_half_done(step) and not is_crash(event, step)) else (actor, now)


def _check_log_terms(_state: object, news: tuple[ActorId, Log]) -> MonitorMove:
    actor, log = news
    terms = log.base_term, *(entry.term for entry in log)
    for index, (earlier, later) in enumerate(pairwise(terms), log.base_index + 1):
        if later < earlier:
            previous = "its snapshot" if index == log.base_index + 1 else "one"
            entry = f"an entry of term {later} at index {index}"
            return MonitorMove((), f"{actor} has {entry}, after {previous} of term {earlier}")
    return MonitorMove(())


def promise_properties(reader: Reader) -> tuple[Monitor, ...]:
    """Return the properties of the demand `promises`."""
    return (
        Monitor("promises_kept", _Promises(), partial(_promise_news, reader), _check_promises),
        Monitor("monotonic_log_terms", (), _changed_log, _check_log_terms),
    )


_SERVERS: Final = {"servers": "two servers or more"}
_APPLIED: Final = {"applied": f"`applied` {IN_SERVER}"}
NEEDS: Final[Mapping[str, Mapping[str, str]]] = {
    **dict.fromkeys(("election_safety", "one_vote_per_term", "log_matching"), _SERVERS),
    "applied_states_match": {**_SERVERS, **_APPLIED, "data": f"`data` {IN_SERVER}"},
    "linearizable": {"reply applied sessions": f"reply=, or `applied` {IN_SERVER}"},
    "current_term": {"message.term": f"`term` {IN_MESSAGE}"},
    "one_vote": {"vote": f"`vote` {IN_SERVER}"},
    "election_restriction": {"message.log_term message.index": f"`log_term` {IN_MESSAGE}"},
    "consistency_check": {"message.index": f"`index` {IN_MESSAGE}"},
    "follower_commit": {"message.commit": f"`commit` {IN_MESSAGE}"},
    "applying": _APPLIED,
    "persistence": {"persistence": "an event `restart`"},
}
"""A property or rule cannot fail unless the Raft has, of each key, one of the words. The values say so to users."""


def safety_properties(
    reader: Reader, features: Collection[str], find_pattern: _FindPattern | None, doubt: Callable[[Caveat], object]
) -> tuple[Property, ...]:
    """Return the properties that every Raft must have, and those of its *features*. *reader* reads its messages.

    *find_pattern* returns the `number_pattern` of its commands. It is None if the adapter confirms commands by itself.
    *doubt* gets a warning if an answer cannot be judged.
    """
    observe = partial(_client_news, "reads" in features, find_pattern is not None)
    follow = partial(_follow_clients, find_pattern, doubt)
    clients: tuple[Property, ...] = (Monitor("linearizable", _Seen(), observe, follow),)
    if "sessions" in features:
        linearizable = Monitor("linearizable", _SeenCommands(), _session_news, _follow_sessions)
        clients = StepRule("applied_once", _applied_once), linearizable
    return (
        shared.election_safety,
        Monitor("one_vote_per_term", (), partial(_vote_told, reader), _remember_vote),
        shared.leader_append_only,
        shared.log_matching,
        Invariant("leader_completeness", _leaders_are_complete, shared.led_log, state_machine_safety),
        state_machine_safety,
        Invariant("commit_on_majority", _commits_are_on_majority, shared.log_matching.view, state_machine_safety),
        StepRule("monotonic_term", _term_never_falls),
        Invariant("applied_states_match", shared.replicas_agree, _replica),
        *clients,
    )
