"""A Raft on timers, with snapshots, learners, and changes of one member at a time."""

import random

from store import Entry, Store

HEARTBEAT_S = 0.2
LEASE_S = 1.0
ELECTION_S = (1.2, 2.4)


class NotLeaderError(Exception):
    pass


class Member:
    def __init__(self, name, founders, send, call_later, acknowledge):
        self.name, self.send, self.call_later, self.acknowledge = name, send, call_later, acknowledge
        self.store = Store({"since": 0, "voters": list(founders), "learners": []})
        self.commit, self.values = self.store.base, list(self.store.snapshot["values"])
        self.timers = {}
        self.load_config()
        self.step_down()

    def start_timer(self, name, delay_s, action):
        self.stop_timer(name)
        self.timers[name] = self.call_later(delay_s, action)

    def stop_timer(self, name):
        if timer := self.timers.pop(name, None):
            timer.cancel()

    def restart_election_timer(self):
        self.start_timer("election", random.uniform(*ELECTION_S), self.campaign)

    def post(self, peer, kind, **fields):
        self.send(peer, {"type": kind, "term": self.store.term, **fields})

    def load_config(self):
        self.config = self.store.config_at(self.store.last)

    def is_majority(self, names):
        voters = self.config["voters"]
        return 2 * sum(voter in names for voter in voters) > len(voters)

    def step_down(self):
        self.role, self.leader = "follower", None
        self.votes, self.heard, self.waiting, self.next, self.match = set(), set(), set(), {}, {}
        self.stop_timer("heartbeat")
        self.stop_timer("lease")
        if "election" not in self.timers:
            self.restart_election_timer()

    def receive(self, sender, message):
        kind = message["type"]
        if kind == "RequestVote" and self.leader is not None:
            return
        if message["term"] > self.store.term:
            self.store.set_ballot(message["term"], None)
            self.step_down()
        if message["term"] < self.store.term:
            if kind in ("AppendEntries", "InstallSnapshot"):
                self.post(sender, "AppendEntriesResponse", grant=False, index=self.store.last)
        elif kind == "RequestVote":
            self.consider(sender, message)
        elif kind == "RequestVoteResponse":
            self.count_vote(sender, message["grant"])
        elif kind == "AppendEntries":
            self.take_entries(sender, message)
        elif kind == "InstallSnapshot":
            self.take_snapshot(sender, message["snapshot"])
        elif sender in self.next:
            self.note_progress(sender, message)

    # Elections

    def may_campaign(self):
        """A voter may still be needed until its removal is committed."""
        since = self.config["since"]
        if self.name in self.config["voters"]:
            return True
        return since > self.commit and self.name in self.store.config_at(since - 1)["voters"]

    def campaign(self):
        self.restart_election_timer()
        if not self.may_campaign():
            return
        store = self.store
        store.set_ballot(store.term + 1, self.name)
        self.role, self.leader, self.votes = "candidate", None, set()
        for voter in self.config["voters"]:
            if voter != self.name:
                self.post(voter, "RequestVote", index=store.last, log_term=store.term_at(store.last))
        self.count_vote(self.name, True)

    def consider(self, candidate, message):
        store = self.store
        up_to_date = (message["log_term"], message["index"]) >= (store.term_at(store.last), store.last)
        grant = up_to_date and store.vote in (None, candidate)
        if grant:
            store.set_ballot(store.term, candidate)
            self.restart_election_timer()
        self.post(candidate, "RequestVoteResponse", grant=grant)

    def count_vote(self, voter, grant):
        if self.role != "candidate" or not grant:
            return
        self.votes.add(voter)
        if self.is_majority(self.votes):
            self.role, self.leader = "leader", self.name
            self.stop_timer("election")
            self.start_timer("heartbeat", HEARTBEAT_S, self.heartbeat)
            self.start_timer("lease", ELECTION_S[1], self.check_quorum)
            self.append(Entry(self.store.term))

    def check_quorum(self):
        if self.is_majority(self.heard | {self.name}):
            self.heard = set()
            self.start_timer("lease", ELECTION_S[1], self.check_quorum)
        else:
            self.step_down()

    # The leader

    def submit(self, value):
        if self.role != "leader":
            raise NotLeaderError("not leader")
        self.waiting.add(self.store.last + 1)
        self.append(Entry(self.store.term, value))

    def assign(self, name, status):
        """Make a server one of the "voters" or "learners", or remove it with None. Return whether that has begun."""
        settled = self.config["since"] <= self.commit and self.store.term_at(self.commit) == self.store.term
        if self.role != "leader" or not settled:
            return False
        groups = {group: sorted(set(self.config[group]) - {name}) for group in ("voters", "learners")}
        if status:
            groups[status] = sorted([*groups[status], name])
        if not groups["voters"] or all(groups[group] == sorted(self.config[group]) for group in groups):
            return False
        self.append(Entry(self.store.term, config={"since": self.store.last + 1, **groups}))
        return True

    def append(self, entry):
        self.store.replace_from(self.store.last + 1, [entry])
        self.load_config()
        peers = [peer for peer in self.config["voters"] + self.config["learners"] if peer != self.name]
        self.next = {peer: self.next.get(peer, self.store.last) for peer in peers}
        self.match = {peer: self.match.get(peer, 0) for peer in peers}
        for peer in peers:
            self.update(peer)
        self.try_commit()

    def heartbeat(self):
        self.start_timer("heartbeat", HEARTBEAT_S, self.heartbeat)
        for peer in self.next:
            self.update(peer)

    def update(self, peer):
        store, index = self.store, self.next[peer] - 1
        if index < store.base:
            self.post(peer, "InstallSnapshot", index=store.base, snapshot=store.snapshot)
        else:
            entries, log_term = store.log[index - store.base :], store.term_at(index)
            self.post(peer, "AppendEntries", index=index, log_term=log_term, entries=entries, commit=self.commit)

    def note_progress(self, peer, message):
        self.heard.add(peer)
        if message["grant"]:
            self.match[peer] = max(self.match[peer], message["index"])
            self.next[peer] = max(self.next[peer], self.match[peer] + 1)
            self.try_commit()
        elif self.match[peer] <= message["index"] < self.next[peer] - 1:
            self.next[peer] = message["index"] + 1
            self.update(peer)

    def try_commit(self):
        for index in range(self.store.last, self.commit, -1):
            holders = {self.name} | {peer for peer, match in self.match.items() if match >= index}
            if self.store.term_at(index) == self.store.term and self.is_majority(holders):
                self.apply_through(index)
                break
        if self.name not in self.config["voters"] and self.config["since"] <= self.commit:
            self.step_down()

    def apply_through(self, index):
        while self.commit < index:
            self.commit += 1
            value = self.store.entry(self.commit).value
            if value is not None:
                self.values.append(value)
            if self.commit in self.waiting:
                self.waiting.remove(self.commit)
                self.acknowledge(value)

    # The follower

    def follow(self, leader):
        self.step_down()
        self.leader = leader
        self.restart_election_timer()
        self.start_timer("lease", LEASE_S, self.forget_leader)

    def forget_leader(self):
        self.leader = None

    def take_entries(self, leader, message):
        self.follow(leader)
        previous, entries = message["index"], message["entries"]
        if not self.store.covers(previous, message["log_term"]):
            self.post(leader, "AppendEntriesResponse", grant=False, index=min(self.store.last, previous - 1))
            return
        for index, entry in enumerate(entries, previous + 1):
            if not self.store.covers(index, entry.term):
                self.store.replace_from(index, entries[index - previous - 1 :])
                self.load_config()
                break
        self.apply_through(min(message["commit"], previous + len(entries)))
        self.post(leader, "AppendEntriesResponse", grant=True, index=previous + len(entries))

    # Snapshots

    def compact(self):
        if self.commit > self.store.base:
            term, config = self.store.term_at(self.commit), self.store.config_at(self.commit)
            self.store.set_snapshot({"index": self.commit, "term": term, "values": list(self.values), "config": config})

    def take_snapshot(self, leader, snapshot):
        self.follow(leader)
        if snapshot["index"] > self.commit:
            self.store.set_snapshot(snapshot)
            self.commit, self.values = snapshot["index"], list(snapshot["values"])
            self.load_config()
        self.post(leader, "InstallSnapshotResponse", grant=True, index=snapshot["index"])
