"""One small Raft with switches for the bugs of Figure 2 and for its style, and a shell for each runtime.

A Raft that *defers* only takes notes in its handlers. Its next tick counts the votes, sends the entries, commits and
applies. With a *lease*, a follower refuses candidates soon after it has heard of a leader (dissertation §4.2.3).
"""

import asyncio
import json
import os
import queue
import random
import threading
import time
from itertools import product
from pathlib import Path
from typing import NamedTuple

from checker import ObjectSystem, RaftAdapter
from checker.raft.simulation.plans.core import core_plans
from scenarios.raft.adapter.conformance import run_scenario
from tests.differential.sampling import open_variant

TICK_S, TIMEOUT_S = 0.25, (1.5, 3)
BUGS = {
    "one vote per term": "votes_twice forgets_its_vote_on_conceding",
    "a majority of votes": """
        counts_stale_votes counts_refusals counts_duplicate_votes keeps_votes_across_terms wins_with_half""",
    "persistent votes": "stores_no_vote stores_no_own_vote stores_a_vote_only_with_a_new_term",
    "matchIndex": "credits_its_whole_log counts_stale_acknowledgements keeps_match_indexes",
    "commits by a majority": "commits_its_whole_log commits_with_half",
    "commits in the current term": "commits_old_terms",
    "the election restriction": "compares_lengths_only compares_last_terms_only",
    "the consistency check": "ignores_the_previous_term acknowledges_its_whole_log",
    "truncation only on a conflict": "truncates_always",
    "the persistent term": "stores_no_term",
    "the persistent log": "stores_no_own_entry stores_no_replacement syncs_no_folder",
    "writes that fail": "ignores_write_errors",
    "rejecting stale terms": "accepts_stale_entries",
    "removing conflicts": "keeps_conflicting_entries",
    "a follower's commit index": "commits_unverified_entries lowers_its_commit_index",
    "applying in order": "applies_only_the_last",
    "responses to clients": "confirms_replaced_commands takes_commands_in_any_role",
    "progress with a majority": "waits_for_all",
    "retrying AppendEntries": "never_goes_back",
    "adopting later terms": "ignores_the_term_of_responses",
    "conceding to a leader": "never_concedes",
    "repeated elections": "campaigns_once ignores_heartbeats_for_its_timer ignores_votes_for_its_timer",
}
"""The bugs that break each clause."""


class Raft:
    """The rules of Figure 2, but for one *bug*. A shell calls `tick`, `handle` and `propose`, one at a time."""

    def __init__(self, name, names, node, style, bug):
        self.name, self.peers = name, [peer for peer in names if peer != name]
        self.send, self.reply, self.defers, self.has_lease = node.send, node.reply, style.defers, style.has_lease
        self.bug = bug
        self.term, self.vote, self.log = (
            json.loads(Path("state").read_text()) if Path("state").exists() else (0, None, [])
        )
        self.role, self.commit, self.applied, self.data = "follower", 0, 0, []
        self.votes, self.next, self.match, self.clients = [], {}, {}, {}
        self.probed = set()  # These followers have refused entries, and get none until their logs match.
        self.lease_end = time.monotonic() + TIMEOUT_S[0]
        self.reset_timer()
        self.save()  # The file that it has read may not be synced yet.

    def tick(self):
        if self.role == "leader":
            self.advance_commit()
            self.replicate()
        elif not self.count_votes() and time.monotonic() >= self.deadline:
            self.campaign()
        self.apply()

    def handle(self, peer, message):
        kind, term = message["type"], message["term"]
        if kind == "RequestVote" and self.has_lease and self.role == "follower" and time.monotonic() < self.lease_end:
            self.tell(peer, "RequestVoteResponse", grant=False)
            return
        self.has_new_term = term > self.term
        if self.has_new_term and not (self.bug == "ignores_the_term_of_responses" and kind.endswith("Response")):
            self.adopt(term)
        handler = {
            "RequestVote": self.on_request_vote,
            "RequestVoteResponse": self.on_vote,
            "AppendEntries": self.on_append,
            "AppendEntriesResponse": self.on_acknowledgement,
        }[kind]
        handler(peer, message, is_current=term == self.term)
        if not self.defers:
            self.count_votes()
            self.advance_commit()
            self.apply()

    def propose(self, number):
        if self.role != "leader" and self.bug != "takes_commands_in_any_role":
            return
        self.log.append([self.term, number])
        self.clients[len(self.log)] = number
        if self.bug != "stores_no_own_entry":
            self.save()
        if self.role == "leader" and not self.defers:
            self.advance_commit()
            self.replicate()
            self.apply()

    # Elections

    def reset_timer(self):
        self.deadline = time.monotonic() + random.uniform(*TIMEOUT_S)

    def adopt(self, term):
        if self.role == "leader":
            self.reset_timer()
        self.role, self.term, self.vote, self.votes = "follower", term, None, []
        self.save()

    def campaign(self):
        if self.bug == "campaigns_once" and self.role == "candidate":
            return
        kept = self.votes if self.bug == "keeps_votes_across_terms" else []
        self.role, self.term, self.vote, self.votes = "candidate", self.term + 1, self.name, [*{self.name, *kept}]
        self.reset_timer()
        self.save()
        for peer in self.peers:
            self.tell(peer, "RequestVote", index=len(self.log), log_term=self.term_at(len(self.log)))
        if not self.defers:
            self.count_votes()

    def on_request_vote(self, peer, message, is_current):
        theirs, own = (message["log_term"], message["index"]), (self.term_at(len(self.log)), len(self.log))
        part = {"compares_lengths_only": slice(1, 2), "compares_last_terms_only": slice(1)}.get(self.bug, slice(2))
        is_free = self.vote in (None, peer) or (self.bug == "votes_twice" and self.role == "follower")
        grants = is_current and is_free and theirs[part] >= own[part]
        if grants:
            self.vote = peer
            if self.bug != "ignores_votes_for_its_timer":
                self.reset_timer()
            if self.bug != "stores_a_vote_only_with_a_new_term" or self.has_new_term:
                self.save()
        self.tell(peer, "RequestVoteResponse", grant=grants)

    def on_vote(self, peer, message, is_current):
        is_valid = (is_current or self.bug == "counts_stale_votes") and (
            message["grant"] or self.bug == "counts_refusals"
        )
        if is_valid and (peer not in self.votes or self.bug == "counts_duplicate_votes"):
            self.votes.append(peer)

    def count_votes(self):
        """Become the leader if the votes suffice, and check whether they do."""
        if not (self.role == "candidate" and self.is_majority(len(self.votes), "wins_with_half")):
            return False
        kept = self.match if self.bug == "keeps_match_indexes" else {}
        self.role, self.match = "leader", dict.fromkeys(self.peers, 0) | kept
        self.next = dict.fromkeys(self.peers, len(self.log) + 1)
        self.replicate()
        return True

    # Replication

    def replicate(self):
        for peer in self.peers:
            index = self.next[peer] - 1
            fields = {"index": index, "log_term": self.term_at(index), "commit": self.commit}
            self.tell(peer, "AppendEntries", entries=[] if peer in self.probed else self.log[index:], **fields)

    def on_append(self, peer, message, is_current):
        index, entries = message["index"], message["entries"]
        is_refused = self.bug == "never_concedes" and self.role == "candidate"
        is_accepted = (is_current and not is_refused) or (
            self.bug == "accepts_stale_entries" and self.role == "follower"
        )
        if is_accepted:
            self.follow(has_entries=bool(entries))
        fits = index <= len(self.log) and (
            self.term_at(index) == message["log_term"] or self.bug == "ignores_the_previous_term"
        )
        if not (is_accepted and fits):
            self.tell(peer, "AppendEntriesResponse", grant=False, index=max(0, min(index - 1, len(self.log))))
            return
        self.merge(index, entries)
        last = index + len(entries)
        commit = min(message["commit"], len(self.log) if self.bug == "commits_unverified_entries" else last)
        self.commit = commit if self.bug == "lowers_its_commit_index" else max(self.commit, commit)
        last = len(self.log) if self.bug == "acknowledges_its_whole_log" else last
        self.tell(peer, "AppendEntriesResponse", grant=True, index=last)

    def follow(self, has_entries):
        if self.role == "candidate" and self.bug == "forgets_its_vote_on_conceding":
            self.vote = None
        self.role, self.lease_end = "follower", time.monotonic() + TIMEOUT_S[0]
        if has_entries or self.bug != "ignores_heartbeats_for_its_timer":
            self.reset_timer()

    def merge(self, index, entries):
        before = list(self.log)
        if self.bug == "keeps_conflicting_entries":
            self.log += entries[len(self.log) - index :]
        elif self.log[index : index + len(entries)] != entries or (entries and self.bug == "truncates_always"):
            self.log[index:] = entries
        is_replaced = self.log[: len(before)] != before
        if self.log != before and not (is_replaced and self.bug == "stores_no_replacement"):
            self.save()

    def on_acknowledgement(self, peer, message, is_current):
        if self.role != "leader" or not (is_current or self.bug == "counts_stale_acknowledgements"):
            return
        index = min(message["index"], len(self.log))
        if message["grant"]:
            index = len(self.log) if self.bug == "credits_its_whole_log" else index
            self.match[peer] = max(self.match[peer], index)
            self.next[peer] = max(self.next[peer], index + 1)
            self.probed.discard(peer)
        elif self.bug != "never_goes_back":
            self.next[peer] = index + 1
            self.probed.add(peer)

    def advance_commit(self):
        for index in range(self.commit + 1, len(self.log) + 1) if self.role == "leader" else ():
            holders = 1 + sum(match >= index for match in self.match.values())
            is_held = (
                holders > len(self.peers)
                if self.bug == "waits_for_all"
                else self.is_majority(holders, "commits_with_half")
            )
            if is_held and (self.term_at(index) == self.term or self.bug == "commits_old_terms"):
                self.commit = len(self.log) if self.bug == "commits_its_whole_log" else index

    def apply(self):
        while self.applied < self.commit:
            self.applied = self.commit if self.bug == "applies_only_the_last" else self.applied + 1
            _, number = self.log[self.applied - 1]
            self.data.append(number)
            asked = self.clients.pop(self.applied, None)
            if asked == number or (asked is not None and self.bug == "confirms_replaced_commands"):
                self.reply({"command": asked})

    def is_majority(self, count, bug_of_a_half):
        return 2 * count + (self.bug == bug_of_a_half) > len(self.peers) + 1

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def tell(self, peer, kind, **fields):
        self.send(peer, {"type": kind, "term": self.term, **fields})

    def save(self):
        is_left_out = self.bug == ("stores_no_own_vote" if self.vote == self.name else "stores_no_vote")
        term = 0 if self.bug == "stores_no_term" else self.term
        try:
            with Path("new").open("w") as file:
                file.write(json.dumps([term, None if is_left_out else self.vote, self.log]))
                file.flush()
                os.fsync(file)
            Path("new").replace("state")
            if self.bug != "syncs_no_folder":
                folder = os.open(".", os.O_RDONLY)
                os.fsync(folder)
                os.close(folder)
        except OSError:
            if self.bug != "ignores_write_errors":
                os._exit(1)


class OnCallbacks(Raft):
    """Its owner calls it for each tick, message and command."""

    receive, command = Raft.handle, Raft.propose

    def wait_and_tick(self):
        time.sleep(TICK_S)
        self.tick()


class OnAsyncio(Raft):
    """One task ticks, and another reads the inbox."""

    command = Raft.propose

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.inbox = asyncio.Queue()
        self.tasks = [asyncio.create_task(self.keep_time()), asyncio.create_task(self.serve())]

    def receive(self, peer, message):
        self.inbox.put_nowait((peer, message))

    async def serve(self):
        while True:
            self.handle(*await self.inbox.get())

    async def keep_time(self):
        while True:
            await asyncio.sleep(TICK_S)
            self.tick()


class OnThreads(Raft):
    """A thread polls under a lock. If the Raft defers, its messages wait for that poll too."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.lock, self.inbox = threading.Lock(), queue.Queue()
        threading.Thread(target=self.poll, daemon=True).start()

    def receive(self, peer, message):
        if self.defers:
            self.inbox.put((peer, message))
            return
        with self.lock:
            self.handle(peer, message)

    def command(self, number):
        with self.lock:
            self.propose(number)

    def poll(self):
        while True:
            time.sleep(TICK_S)
            with self.lock:
                while not self.inbox.empty():
                    self.handle(*self.inbox.get())
                self.tick()


SHELLS = {"callbacks": OnCallbacks, "asyncio": OnAsyncio, "threads": OnThreads}


class Style(NamedTuple):
    runtime: str
    defers: bool
    has_lease: bool

    @property
    def name(self):
        return self.runtime + "_deferring" * self.defers + "_with_lease" * self.has_lease


STYLES = {style.name: style for style in map(Style._make, product(SHELLS, (False, True), (False, True)))}


def adapter(style_name, bug=None):
    """Return the adapter of a Raft of this style, which has *bug*. A gross bug would fail the smoke test."""
    style = STYLES[style_name]
    shell = SHELLS[style.runtime]
    events = {"command": shell.command} | ({"tick": shell.wait_and_tick} if shell is OnCallbacks else {})

    def cluster(names):
        return ObjectSystem(
            names, lambda name, node: shell(name, names, node, style, bug), shell.receive, events=events
        )

    def server(raft):
        return {field: getattr(raft, field) for field in ("role", "term", "vote", "commit", "log", "applied", "data")}

    return RaftAdapter(cluster, server=server, reply=lambda output: output, trial=bug is None)


def scenario_runner(raft):
    """Return a function that runs one scenario of the core on *raft*, as `check` does."""
    config = open_variant(raft, raft.properties, raft.network).config
    sizes = {plan.name: plan.size for plan in core_plans(())}
    return lambda name: run_scenario(config, name, sizes[name])
