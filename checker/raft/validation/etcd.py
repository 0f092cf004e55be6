"""Repeats the trace events of etcd's raft with the protocol.

Events are finer than in raftframe: a server writes one line when it receives a message, one for each change that
follows, and one for each message that it sends. So a line shows the state before the received message, after it, or
partly both. The next line that begins something new shows the whole state after it.

These rules of etcd's raft differ from the protocol:

* A candidate's own vote, and a leader's own entries, count when they are stored.
* A heartbeat has no previous entry. Its commit index is at most the last entry that the follower is known to have.
* A follower ignores entries that begin before its commit index, and answers with the commit index. It may ignore a
  snapshot, and a vote request.
* Configurations take effect when applied. The entry that leaves a joint configuration is not traced.
* A server can begin with a snapshot, or in term 1 with committed entries for its members.
* Pre-votes are not traced, and a pre-candidate counts as a follower. Leaders and candidates can step down at any time.
* A server restarts with its state at the last line `Ready`. It may restart with the one before, unless another server
  has received a message that depends on the last one.

Where a vote or an entry counts only when it is stored, the server gets a message from itself.

A server stores its state after the line Ready. Of the lines of a restart, only the last one, BecomeFollower, has the
stored state. A snapshot brings the sender's log up to its index.

A trace can lack what a verdict needs: the lines of a sender, or the terms of the entries that a server began with. That
is a LogFormatError, and never a deviation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from itertools import chain
from typing import Final

from attrs import define, evolve, field

from checker.raft.validation.etcd_lines import MOST_ENTRIES, EtcdLine, EtcdMessage, StartingLogs, in_causal_order
from checker.raft.validation.replay import AnyApp, problem_with_restart
from checker.raft.validation.results import (
    Deviation,
    LogFormatError,
    Validation,
    ValidationInterrupt,
    describe_difference,
)
from raftframe import protocol
from raftframe.configuration import Configuration
from raftframe.effects import SendMessage
from raftframe.entries import NOOP, Entry
from raftframe.events import ElectionTimeout, MessageReceived
from raftframe.log import Log
from raftframe.messages import (
    AppendEntries,
    AppendEntriesResponse,
    InstallSnapshot,
    Message,
    RequestVote,
    RequestVoteResponse,
    Response,
)
from raftframe.options import Options
from raftframe.server_state import CandidateData, DurableState, FollowerData, LeaderData, Progress, Role, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import match_indexes
from raftframe.states.state_map import StandardStateMap

_LOADS: Final = frozenset({"InitState", "ApplyConfChange", "BecomeFollower"})  # the lines of a start
_START: Final = _LOADS | {"Ready"}
_BEGINS: Final = frozenset({"Ready", "Replicate", "ChangeConf", "ApplyConfChange"})  # and each received message
_NAMES: Final = _BEGINS | {"BecomeFollower", "BecomeCandidate", "BecomeLeader", "Commit"}


class _EtcdRules:
    """The rules that differ. They replace those of every role."""

    states: _EtcdStates

    def first_votes(self, state: ServerState) -> tuple[str, ...]:
        return ()

    def own_acknowledged_index(self, state: ServerState) -> int:
        return self.states.stored_index

    def is_stranger(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, Response) and message.source not in state.configuration

    def part_for(self, state: ServerState, progress: Progress, read_round: int) -> InstallSnapshot:
        """Return an empty snapshot. The trace says what a leader sends, so nobody reads this one."""
        log = state.log
        ends = state.identity, progress.server
        return InstallSnapshot(*ends, state.term, log.base_index, log.base_term, state.configuration, 0, 0, None, True)


class _EtcdStates(StandardStateMap):
    """The rules of one server. *stored_index* is the last of its own entries that it knows to be stored."""

    def __init__(self) -> None:
        super().__init__(AnyApp(), Options(noop=False), mixin=_EtcdRules)
        self.stored_index = 0


@define
class _EtcdServer:
    """A server that is repeated. *before* and *now* are visible parts of its state: before and after the latest event.
    *answers* are the messages that the protocol sent in it. *ignoring* is the state if it ignores a request for its
    vote.

    *stored* has the states at the last two lines Ready, the latest first, and *sent* the messages after each of them.
    If the server is killed before it has stored the latest one, it restarts with the other one.

    Messages up to *first_term* may have been sent before the trace began.
    """

    name: str
    state: ServerState
    states: _EtcdStates
    before: Mapping[str, object]
    now: Mapping[str, object]
    first_term: int = 0
    acknowledged: dict[tuple[int, str], int] = field(factory=dict)  # the last index, by term and follower
    term_of_promotion: int = -1  # the last one in which a follower has become a voter
    has_started: bool = False
    is_restarting: bool = False
    stored: Sequence[DurableState] = ()
    sent: Sequence[list[EtcdMessage]] = field(factory=lambda: ([], []))
    answers: list[Message] = field(factory=list)
    ignoring: ServerState | None = None
    offered: tuple[EtcdMessage, Log] | None = None  # a snapshot; a server ignores one that does not list it as a member

    def change(self, state: ServerState) -> None:
        """Continue with *state*."""
        self.state, self.now = state, _visible(state)

    def step(self, event: ElectionTimeout | MessageReceived) -> None:
        """Let the protocol handle *event*."""
        step = protocol.step(self.state, event, self.states)
        self.answers = [effect.message for effect in step.effects if isinstance(effect, SendMessage)]
        self.change(step.state)

    def campaign(self) -> None:
        """Begin an election."""
        self.step(ElectionTimeout())
        self.before = self.now

    def append(self, count: int) -> None:
        """Append so many entries of the present term."""
        if count > MOST_ENTRIES:
            raise ValueError(f"the log grows by {count:,} entries at once; the limit is {MOST_ENTRIES:,}")
        log = self.state.log.followed_by([Entry(self.state.term, NOOP)] * count)
        self.change(evolve(self.state, durable=evolve(self.state.durable, log=log)))

    def resume(self, stored: DurableState, line: EtcdLine) -> None:
        """Continue after a start that has found *stored*, and has ended with *line*."""
        self.change(_recovered(self.name, _configuration(self.name, *line.members), stored, line.commit, self.states))
        self.before, self.ignoring, self.offered, self.answers = self.now, None, None, []
        self.stored, self.sent = (stored,), ([], [])

    def commit_at_most(self, index: int) -> None:
        """Let a leader commit what it can, but not beyond *index*.

        A trace does not name learners. So the leader may or may not remember what a new voter has acknowledged earlier.
        """
        self.advance_commit()
        committed = self.before["commit_index"]
        if isinstance(committed, int) and committed <= index < self.state.commit_index:
            self.change(evolve(self.state, commit_index=index, applied_index=index))

    def advance_commit(self) -> None:
        """Let a leader commit what it can."""
        if self.state.role is Role.LEADER:
            self.change(self.states.leader.advance_commit(PendingStep(self.state)).state)


def validate(lines: Iterable[EtcdLine]) -> Validation:
    """Check that *lines* are a behaviour of the protocol. Raise LogFormatError if they cannot be judged."""
    trace = _Trace(list(lines))
    names = tuple(sorted(trace.last_lines))
    for checked, (line, following) in enumerate(zip(trace.lines, trace.following, strict=True)):
        try:
            text = trace.repeat(line, following)
        except KeyboardInterrupt:
            raise ValidationInterrupt(checked, names) from None
        except (ValueError, IndexError) as error:
            raise LogFormatError(f"{line.place}: {error}") from error
        if text is not None and trace.doubt is not None:
            raise LogFormatError(f"{line.place} cannot be judged, because {trace.doubt}; server {line.server} {text}")
        if text is not None:
            found = Deviation(line.place, line.server, f"server {line.server} {text}", *trace.difference)
            return Validation(len(trace.lines), names, found)
    return Validation(len(trace.lines), names)


class _Trace:
    """The servers of a trace. *doubt* says why a difference from the protocol may be the fault of a guess."""

    def __init__(self, lines: list[EtcdLine]) -> None:
        self.has_one_order = len({line.place.file for line in lines}) == 1
        self.lines = lines if self.has_one_order else in_causal_order(lines)
        self.servers: dict[str, _EtcdServer] = {}
        self.sent: dict[EtcdMessage, tuple[Entry, ...] | Log] = {}  # with the entries, which the trace does not have
        self.received = set[EtcdMessage]()
        self.difference: tuple[Mapping[str, object], Mapping[str, object]] = ({}, {})
        self.doubt: str | None = None
        self.starting_logs = StartingLogs(lines)
        self.last_lines = {line.server: line for line in self.lines}
        self.times_sent = Counter(line.message for line in lines if line.name.startswith("Send"))
        self.following: list[EtcdLine] = []  # the next line of the same server
        latest: dict[str, EtcdLine] = {}
        for line in reversed(self.lines):
            self.following.append(latest.get(line.server, line))
            latest[line.server] = line
        self.following.reverse()

    def repeat(self, line: EtcdLine, following: EtcdLine) -> str | None:
        """Repeat *line*. Return what its server did that the protocol does not do, or None."""
        name, server = line.name, self.servers.get(line.server)
        if server is None and name != "InitState" and (name not in _START or line.term > 1):
            raise ValueError(f"the first event of server {line.server} must be InitState, not {name!r:.40}")
        if server is not None and server.is_restarting and name not in _LOADS:
            if server.stored:
                raise ValueError(f"the restart of server {line.server} lacks its line BecomeFollower")
            server.is_restarting = False
        if server is not None and (server.is_restarting or (server.stored and name == "InitState")):
            server.is_restarting = name != "BecomeFollower"
            return None if server.is_restarting else self._restart(server, line)
        if server is None or not server.has_started or name == "InitState":  # it had stored nothing
            if name in _START:
                return self._start(line)
            assert server is not None, "its first event has started it"
            server.has_started = True
        return self._continue(server, line, following)

    def _continue(self, server: _EtcdServer, line: EtcdLine, following: EtcdLine) -> str | None:
        """Repeat a line of a server that runs."""
        name = line.name
        if name not in _NAMES and line.message is None:
            raise ValueError(f"the event {name} is not supported here")
        answer = following if name == "BecomeFollower" else line
        is_cut = name == "BecomeFollower" and following is line  # the trace ends before the answer
        if server.ignoring is not None and answer.name != "SendRequestVoteResponse" and not is_cut:
            server.change(server.ignoring)
            server.before = server.now
        server.ignoring = None
        self._catch_up(server, line)
        problem = self._compare(server, line)
        return problem if problem is not None else self._handle(server, line, following)

    def _catch_up(self, server: _EtcdServer, line: EtcdLine) -> None:
        """Let *server* do what comes before *line* and has no line of its own."""
        name, term = line.name, line.term
        if server.offered is not None and name != "BecomeFollower":
            if line.commit >= server.offered[0].entries:
                _install_snapshot(server, *server.offered)
            server.offered = None
        if name.startswith("Receive") or name in _BEGINS:
            server.before = server.now
        if name == "BecomeCandidate":
            server.campaign()
        if _steps_down(server, line):
            server.change(evolve(server.state, data=FollowerData()))
            server.before = server.now
        if server.term_of_promotion == term and server.state.role is Role.LEADER:
            server.commit_at_most(line.commit)
        if _appends_silently(server, line):
            server.append(line.last_index - server.state.log.last_index)
        is_later = name == "BecomeFollower" and term > server.state.term
        if is_later and self._has_reached(term, server):  # the message, such as a refused pre-vote, has no line
            server.before = server.now
            stored = evolve(server.state.durable, term=term, voted_for=None)
            server.change(evolve(server.state, durable=stored, data=FollowerData()))

    def _has_reached(self, term: int, server: _EtcdServer) -> bool:
        """Check whether another server than *server* may be in *term* or a later one."""
        if self.has_one_order and all(name in self.last_lines for name in chain(*self.last_lines[server.name].members)):
            return any(other.state.term >= term for other in self.servers.values())
        return True

    def _compare(self, server: _EtcdServer, line: EtcdLine) -> str | None:
        """Compare the state in *line* with the one before and the one after what the server is doing."""
        logged = _logged(line)
        wrong = [name for name, value in logged.items() if value not in (server.before[name], server.now[name])]
        if wrong == ["voted_for"] and logged["voted_for"] is None and server.before["term"] != server.now["term"]:
            return None  # it is in the new term, and has not voted yet
        if not wrong:
            return None
        self.difference = {name: logged[name] for name in wrong}, {name: server.now[name] for name in wrong}
        return describe_difference(server.before, logged, {**logged, **self.difference[1]})

    def _handle(self, server: _EtcdServer, line: EtcdLine, following: EtcdLine) -> str | None:
        name = line.name
        if line.message is not None:
            return (self._send if name.startswith("Send") else self._receive)(server, line.message)
        if name == "Ready":
            server.stored, server.sent = (server.state.durable, *server.stored[:1]), ([], server.sent[0])
        if following.name == "InitState":
            return None  # the server is killed now, and has not stored this change
        if name in ("Replicate", "ChangeConf"):
            count = following.last_index - line.last_index
            if count and server.state.role is not Role.LEADER:
                return f"appended entries to its log as a {server.state.role}; only a leader does"
            server.append(count)
        if name == "ApplyConfChange":
            server.change(_with_members(server, *following.members))
            server.advance_commit()
        return None

    def _start(self, line: EtcdLine) -> str | None:
        """Begin a server with what is in its storage, or with the entries of its members, committed in term 1."""
        name, length, is_stored = line.server, line.last_index, line.name == "InitState"
        log = self.starting_logs.log(line.commit if is_stored else 0, length)
        if not is_stored:
            log = Log((Entry(1, NOOP),) * length)
        stored = DurableState(0 if is_stored else 1 if length else min(line.term, 1), None, log)
        states = _EtcdStates()
        state = _recovered(
            name, Configuration({name, *line.members[0]}), stored, line.commit if is_stored else length, states
        )
        visible = _visible(state)
        server = self.servers[name] = _EtcdServer(name, state, states, visible, visible, has_started=length > 0)
        server.stored = (stored,) if line.name == "Ready" else ()
        server.is_restarting = is_stored
        return self._compare(server, line)

    def _load(self, server: _EtcdServer, line: EtcdLine) -> None:
        """End the first start of *server*. Its first line BecomeFollower has the term and the vote in its storage."""
        log = server.state.log
        if line.last_index != log.last_index or line.commit > log.last_index:
            raise ValueError(f"server {server.name} began with a log that ends at {log.last_index}")
        if line.commit < log.last_index:
            self.doubt = f"the trace lacks the terms of the uncommitted entries that server {server.name} began with"
        server.first_term, server.has_started = line.term, bool(line.term or log.last_index)
        if server.has_started:
            server.resume(DurableState(line.term, line.vote, log), line)

    def _restart(self, server: _EtcdServer, line: EtcdLine) -> str | None:
        """Continue with what *server* had stored. Return what it has lost, or None."""
        if not server.stored:
            self._load(server, line)
            return None
        latest = server.stored[0]
        for stored in server.stored:
            if (stored.term, stored.voted_for, stored.log.last_index) == (line.term, line.vote, line.last_index):
                break
        else:
            log = latest.log.up_to(line.last_index) if line.last_index >= latest.log.base_index else Log()
            stored = DurableState(line.term, line.vote, log)
            return problem_with_restart(latest, stored, server.state) or "restarted in a state that it had not stored"
        if any(_needs_more(message, stored) and self._has_arrived(message) for message in chain(*server.sent)):
            return problem_with_restart(latest, stored, server.state)
        if line.commit > server.state.commit_index:
            return f"restarted with commit index {line.commit}; it had committed up to {server.state.commit_index}"
        server.resume(stored, line)
        return None

    def _has_arrived(self, message: EtcdMessage) -> bool:
        """Check whether *message* was received. Without an order of all lines, it may have been a later, equal one."""
        if self.has_one_order:
            return message in self.received
        return self.times_sent[message] == 1 and message in self._ever_received

    @cached_property
    def _ever_received(self) -> set[EtcdMessage | None]:
        return {line.message for line in self.lines if line.name.startswith("Receive")}

    def _send(self, server: _EtcdServer, message: EtcdMessage) -> str | None:
        """Check a message against the state of its sender, and remember it."""
        if problem := _problem_with_request(server.state, message):
            return f"sent {message.type} to {message.target} {problem}"
        log, first = server.state.log, message.log_index + 1
        if message.type == "MsgSnap":
            self.sent[message] = log
        else:
            self.sent[message] = log.between(first, first + message.entries - 1) if message.type == "MsgApp" else ()
        server.sent[0].append(message)
        return _problem_with_answer(server, message) if message.target != server.name else None

    def _receive(self, server: _EtcdServer, message: EtcdMessage) -> str | None:
        """Let the protocol handle a message that was sent before."""
        contents = self.sent.get(message)
        self.received.add(message)
        if contents is None:
            if self._has_all_lines(message):
                return f"received {message.type} of term {message.term}, which server {message.source} had not sent"
            contents = _unseen_entries(server.state, message)
        if message.source == server.name:
            _count_own(server, message)
            return None
        if message.type == "MsgAppResp" and not message.reject:
            key = message.term, message.source
            server.acknowledged[key] = max(server.acknowledged.get(key, 0), message.log_index)
        server.ignoring = server.state if message.type == "MsgVote" else None
        server.step(MessageReceived(_translate(server.state, message, () if isinstance(contents, Log) else contents)))
        if isinstance(contents, Log) and message.term == server.state.term:
            server.offered = message, contents
        return None

    def _has_all_lines(self, message: EtcdMessage) -> bool:
        """Check whether the trace would have the line that sends *message*. A sender's own file may end earlier."""
        sender, last = self.servers.get(message.source), self.last_lines.get(message.source)
        if sender is None or last is None or message.term <= sender.first_term:
            return False
        if not self.has_one_order and last.term <= message.term and message not in self.times_sent:
            raise ValueError(
                f"server {message.source} has not sent this {message.type} up to {last.place}, where its lines end: "
                "copy the files of all servers after the cluster has stopped"
            )
        return True


def _recovered(
    name: str, members: Configuration, stored: DurableState, commit: int, states: _EtcdStates
) -> ServerState:
    """Return a follower that has started. It need not be one of the *members*."""
    states.stored_index = stored.log.last_index
    state = protocol.recover(name, Configuration((name,)), DurableState(), states)
    return evolve(
        state, configuration=members, bootstrap=members, durable=stored, commit_index=commit, applied_index=commit
    )


def _unseen_entries(state: ServerState, message: EtcdMessage) -> tuple[Entry, ...]:
    """Return the entries of a message whose sending is not in the trace. Raise ValueError if they are not known."""
    is_ignored = message.term < state.term or message.type not in ("MsgApp", "MsgSnap")
    if is_ignored or not message.entries:
        return ()
    if message.type == "MsgApp" and message.log_term == message.term and message.entries <= MOST_ENTRIES:
        return (Entry(message.term, NOOP),) * message.entries  # terms never fall within a log
    raise ValueError(
        f"the terms of these entries are unknown, because the line in which server {message.source} sent them is "
        "missing: name the traces of all servers, from their first start on"
    )


def _install_snapshot(server: _EtcdServer, message: EtcdMessage, log: Log) -> None:
    """Let a follower commit a snapshot, which is of *log*. It keeps its own log if that has the last entry."""
    state, index = server.state, message.entries
    if index > state.commit_index:
        kept = state.log if state.log.has(index, log.term_at(index)) else log.up_to(index)
        server.change(evolve(state, durable=evolve(state.durable, log=kept), commit_index=index, applied_index=index))
        server.answers = [AppendEntriesResponse(server.name, message.source, state.term, True, index)]


def _problem_with_request(state: ServerState, message: EtcdMessage) -> str | None:
    """Return why a server in *state* cannot send *message*, or None."""
    kind, index = message.type, message.log_index
    if message.term != state.term:
        return f"of term {message.term}; it is in term {state.term}"
    if kind in ("MsgApp", "MsgHeartbeat", "MsgSnap") and state.role is not Role.LEADER:
        return f"as a {state.role}; only a leader does"
    if kind in ("MsgApp", "MsgHeartbeat") and message.commit > state.commit_index:
        return f"with commit index {message.commit}; it has committed up to {state.commit_index}"
    if kind == "MsgHeartbeat" and message.commit > (known := _match_index(state, message.target)):
        return f"with commit index {message.commit}; the follower is known to have {known}"
    if kind in ("MsgApp", "MsgVote") and not state.log.has(index, message.log_term):
        return f"after entry {index} of term {message.log_term}, which its log does not have"
    if kind == "MsgApp" and index + message.entries > state.log.last_index:
        return f"with entries up to {index + message.entries}; its log ends at {state.log.last_index}"
    if kind == "MsgSnap" and message.entries > state.commit_index:
        return f"with entries up to {message.entries}; it has committed up to {state.commit_index}"
    return None


def _appends_silently(server: _EtcdServer, line: EtcdLine) -> bool:
    """Check whether *line* shows a leader that stores an entry without a line of its own.

    Such an entry leaves a joint configuration, or updates a member.
    """
    is_to_itself = line.name == "SendAppendEntriesResponse" and line.message and line.message.target == server.name
    return bool(is_to_itself) and server.state.role is Role.LEADER and line.last_index > server.state.log.last_index


def _problem_with_answer(server: _EtcdServer, message: EtcdMessage) -> str | None:
    """Return how a response differs from the protocol's, or None."""
    kind, granted = message.type, not message.reject
    for answer in server.answers:
        if answer.target != message.target:
            continue
        if kind == "MsgVoteResp" and isinstance(answer, RequestVoteResponse) and answer.granted != granted:
            if not granted:
                return f"refused its vote to {answer.target} in term {answer.term}; the protocol grants it"
            vote = server.state.voted_for
            why = "its own log is newer" if vote in (None, answer.target) else f"it had voted for {vote}"
            return f"granted its vote to {answer.target} in term {answer.term}; {why}"
        if kind == "MsgAppResp" and isinstance(answer, AppendEntriesResponse):
            said, right = (granted, message.log_index), (answer.success, answer.index)
            if said != right and any((message.log_index, answer.index)):  # 0 and 0: the request was of an earlier term
                return f"answered {_acknowledgement(*said)}; the protocol answers {_acknowledgement(*right)}"
    return None


def _needs_more(message: EtcdMessage, stored: DurableState) -> bool:
    """Return whether *message* may be sent only if more than *stored* is on disk."""
    is_vote = message.type == "MsgVoteResp" and not message.reject and stored.voted_for is None
    is_newer = message.type == "MsgAppResp" and not message.reject and message.log_index > stored.log.last_index
    return message.term > stored.term or is_vote or is_newer


def _acknowledgement(success: bool, index: int) -> str:
    return f"that it has the entries up to {index}" if success else f"that it lacks entry {index}"


def _count_own(server: _EtcdServer, message: EtcdMessage) -> None:
    """Count the vote or the entries that the server has stored itself."""
    state = server.state
    if message.term != state.term:
        return
    if message.type == "MsgVoteResp" and isinstance(state.data, CandidateData):
        votes = server.states.candidate.votes_with(state.data.votes, server.name)
        step = PendingStep(evolve(state, data=CandidateData(votes)))
        server.change(server.states.candidate.count_votes(step).state)
    if message.type == "MsgAppResp":
        server.states.stored_index = max(server.states.stored_index, message.log_index)
        server.advance_commit()


def _translate(state: ServerState, message: EtcdMessage, entries: tuple[Entry, ...]) -> Message:
    """Return the protocol's message for one of etcd."""
    source, target, term = message.source, message.target, message.term
    index, log_term, commit = message.log_index, message.log_term, message.commit
    match message.type:
        case "MsgVote":
            return RequestVote(source, target, term, index, log_term)
        case "MsgVoteResp":
            return RequestVoteResponse(source, target, term, not message.reject)
        case "MsgApp" if index >= state.commit_index:
            return AppendEntries(source, target, term, index, log_term, entries, commit)
        case "MsgApp" | "MsgSnap":  # the follower only says what it has committed
            known = state.commit_index
            return AppendEntries(source, target, term, known, state.log.term_at(known), (), known)
        case "MsgHeartbeat":
            known = max(state.commit_index, min(commit, state.log.last_index))
            return AppendEntries(source, target, term, known, state.log.term_at(known), (), commit)
        case "MsgAppResp":
            return AppendEntriesResponse(source, target, term, not message.reject, index)
        case "MsgHeartbeatResp":
            return AppendEntriesResponse(source, target, term, True, 0)
    raise ValueError(f"messages of the type {message.type} are not supported")


def _steps_down(server: _EtcdServer, line: EtcdLine) -> bool:
    """Return whether *line* shows a new follower without a message that made it one."""
    if line.is_pre_candidate:
        return server.state.role is Role.CANDIDATE
    return line.name == "BecomeFollower" and server.state.role is not Role.FOLLOWER


def _match_index(state: ServerState, follower: str) -> int:
    """Return the last entry that the leader knows *follower* to have. A learner may have any."""
    return match_indexes(state).get(follower, state.commit_index)


def _with_members(server: _EtcdServer, voters: Iterable[str], outgoing: Iterable[str]) -> ServerState:
    """Return the state of *server* with other voters. A leader keeps its knowledge of those that stay."""
    state = evolve(server.state, configuration=_configuration(server.name, voters, outgoing))
    if not isinstance(state.data, LeaderData):
        return state
    known = {progress.server: progress for progress in state.data.progress}
    for peer in state.peers:
        if peer not in known:
            known[peer] = server.states.leader.initial_progress(state, peer)
            if index := server.acknowledged.get((state.term, peer)):
                known[peer] = evolve(known[peer], match_index=index, next_index=index + 1)
                server.term_of_promotion = state.term
    return evolve(state, data=evolve(state.data, progress=tuple(known[peer] for peer in state.peers)))


def _configuration(name: str, voters: Iterable[str], outgoing: Iterable[str]) -> Configuration:
    """Return the members. A server that waits to be added knows none, and is alone here."""
    return Configuration(tuple(voters) or (name,), tuple(outgoing))


def _visible(state: ServerState) -> Mapping[str, object]:
    return {
        "term": state.term,
        "voted_for": state.voted_for,
        "role": state.role.value,
        "commit_index": state.commit_index,
        "last_index": state.log.last_index,
    }


def _logged(line: EtcdLine) -> Mapping[str, object]:
    return {
        "term": line.term,
        "voted_for": line.vote,
        "role": line.role.value,
        "commit_index": line.commit,
        "last_index": line.last_index,
    }
