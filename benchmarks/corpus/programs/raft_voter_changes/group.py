"""Raft whose voters change one at a time. A configuration counts from the moment that it is in the log."""

import os
import pickle
import random
from typing import NamedTuple

TIMEOUT_TICKS = (5, 10)


class Entry(NamedTuple):
    term: int
    command: object = None
    voters: tuple | None = None


class RequestVote(NamedTuple):
    term: int
    last_log_index: int
    last_log_term: int


class RequestVoteResponse(NamedTuple):
    term: int
    vote_granted: bool


class AppendEntries(NamedTuple):
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: tuple
    leader_commit: int


class AppendEntriesResponse(NamedTuple):
    term: int
    success: bool
    match_index: int


class Refused(Exception):
    pass


class Participant:
    def __init__(self, me, founders, transmit, path="participant.pickle"):
        self.me, self.founders, self.transmit, self.path = me, tuple(founders), transmit, path
        try:
            with open(path, "rb") as source:
                self.term, self.voted_for, rows = pickle.load(source)
        except FileNotFoundError:
            self.term, self.voted_for, rows = 0, None, []
        self.log = [Entry(*row) for row in rows]
        self.role, self.commit_index, self.results = "follower", 0, []
        self.granted, self.next_index, self.match_index = set(), {}, {}
        self.leader_fresh_for = 0
        self._find_configuration()
        self._rewind_timer()
        self._store()

    def _store(self):
        with open(f"{self.path}~", "wb") as target:
            target.write(pickle.dumps((self.term, self.voted_for, [tuple(entry) for entry in self.log])))
            target.flush()
            os.fsync(target.fileno())
        os.replace(f"{self.path}~", self.path)
        parent = os.open(os.path.dirname(self.path) or ".", os.O_RDONLY)
        os.fsync(parent)
        os.close(parent)

    def _find_configuration(self):
        self.voters, self.configured_at = self.founders, 0
        for index, entry in enumerate(self.log, 1):
            if entry.voters is not None:
                self.voters, self.configured_at = entry.voters, index

    def _push(self, entry):
        self.log.append(entry)
        if entry.voters is not None:
            self.voters, self.configured_at = entry.voters, len(self.log)

    def _rewind_timer(self):
        self.countdown = random.randint(*TIMEOUT_TICKS)

    def _term_at(self, index):
        return self.log[index - 1].term if index else 0

    def _others(self):
        return [voter for voter in self.voters if voter != self.me]

    def _is_quorum(self, servers):
        return 2 * len(set(servers) & set(self.voters)) > len(self.voters)

    def tick(self):
        if self.role == "leader":
            self._replicate_all()
            return
        self.countdown -= 1
        self.leader_fresh_for = max(0, self.leader_fresh_for - 1)
        if self.countdown > 0:
            return
        self._rewind_timer()
        # Until its removal is committed, a server may be the only one that can win.
        if self.me in self.voters or self.configured_at > self.commit_index:
            self.role, self.term, self.voted_for = "candidate", self.term + 1, self.me
            self._store()
            self.granted = {self.me}
            for voter in self._others():
                self.transmit(voter, RequestVote(self.term, len(self.log), self._term_at(len(self.log))))
            self._lead_if_elected()

    def propose(self, command):
        self._require_leadership()
        self._originate(Entry(self.term, command))

    def add_voter(self, server):
        self._reconfigure({*self.voters, server})

    def remove_voter(self, server):
        self._reconfigure(set(self.voters) - {server})

    def _require_leadership(self):
        if self.role != "leader":
            raise Refused("not leader")

    def _reconfigure(self, voters):
        self._require_leadership()
        if self.configured_at > self.commit_index:
            raise Refused("another change is in progress")
        if self._term_at(self.commit_index) != self.term:
            raise Refused("nothing is committed in this term yet")
        if not voters or voters == set(self.voters):
            raise Refused("no valid change")
        for newcomer in voters - set(self.voters):
            self.next_index[newcomer], self.match_index[newcomer] = len(self.log) + 1, 0
        self._originate(Entry(self.term, voters=tuple(sorted(voters))))

    def _originate(self, entry):
        self._push(entry)
        self._store()
        self._replicate_all()
        self._advance_commit()

    def _lead_if_elected(self):
        if self._is_quorum(self.granted):
            self.role = "leader"
            self.next_index = dict.fromkeys(self._others(), len(self.log) + 1)
            self.match_index = dict.fromkeys(self._others(), 0)
            self._originate(Entry(self.term))

    def _replicate_all(self):
        for voter in self._others():
            self._replicate(voter)

    def _replicate(self, voter):
        prev = self.next_index[voter] - 1
        entries = tuple(self.log[prev:])
        self.transmit(voter, AppendEntries(self.term, prev, self._term_at(prev), entries, self.commit_index))

    def receive(self, sender, message):
        has_leader = self.role == "leader" or self.leader_fresh_for > 0
        if isinstance(message, RequestVote) and has_leader and sender not in self.voters:
            return  # A removed server must not disturb a working group.
        if message.term > self.term:
            self.role, self.term, self.voted_for = "follower", message.term, None
            self._store()
        if isinstance(message, RequestVote):
            self.transmit(sender, RequestVoteResponse(self.term, self._vote(sender, message)))
        elif isinstance(message, AppendEntries):
            self.transmit(sender, AppendEntriesResponse(self.term, *self._follow(message)))
        elif message.term < self.term:
            return
        elif isinstance(message, RequestVoteResponse):
            if self.role == "candidate" and message.vote_granted:
                self.granted.add(sender)
                self._lead_if_elected()
        elif self.role == "leader" and sender in self._others():
            self._track(sender, message)

    def _vote(self, candidate, request):
        if request.term < self.term or self.voted_for not in (None, candidate):
            return False
        if (request.last_log_term, request.last_log_index) < (self._term_at(len(self.log)), len(self.log)):
            return False
        self.voted_for = candidate
        self._store()
        self._rewind_timer()
        return True

    def _follow(self, request):
        index = request.prev_log_index
        if request.term < self.term:
            return False, index
        self.role, self.leader_fresh_for = "follower", TIMEOUT_TICKS[0] - 1
        self._rewind_timer()
        if index > len(self.log) or self._term_at(index) != request.prev_log_term:
            return False, min(index - 1, len(self.log))
        for entry in request.entries:
            index += 1
            if index <= len(self.log) and self._term_at(index) != entry.term:
                del self.log[index - 1 :]
                self._find_configuration()
            if index > len(self.log):
                self._push(entry)
        if request.entries:
            self._store()
        self._commit(min(request.leader_commit, index))
        return True, index

    def _track(self, voter, response):
        if response.success:
            self.match_index[voter] = max(self.match_index[voter], response.match_index)
            self.next_index[voter] = self.match_index[voter] + 1
            self._advance_commit()
        elif self.match_index[voter] <= response.match_index < self.next_index[voter] - 1:
            self.next_index[voter] = response.match_index + 1
            self._replicate(voter)

    def _advance_commit(self):
        for index in range(len(self.log), self.commit_index, -1):
            holders = [voter for voter in self._others() if self.match_index[voter] >= index]
            if self._term_at(index) == self.term and self._is_quorum([self.me, *holders]):
                self._commit(index)
                break
        if self.me not in self.voters and self.configured_at <= self.commit_index:
            self._replicate_all()
            self.role = "follower"

    def _commit(self, index):
        for entry in self.log[self.commit_index : index]:
            self.commit_index += 1
            if entry.command is not None:
                self.results.append(entry.command)
