"""Variants of the small Raft that do what the paper allows, or what a public Raft does on purpose."""

import json

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import ELECTION_TICKS, Server, cluster, server


class RepeatsItsVote(Server):
    """It answers a second copy of a request as it answered the first, without a look at the logs."""

    def on_request_vote(self, sender, index, log_term):
        is_again = self.vote == sender
        self.tell(sender, "vote_reply", grant=True) if is_again else super().on_request_vote(sender, index, log_term)


class AsksBeforeItStores(Server):
    """A candidate stores its term only when a message arrives."""

    is_ticking = False

    def tick(self):
        self.is_ticking = True
        super().tick()
        self.is_ticking = False

    def save(self):
        if not (self.is_ticking and self.role == "candidate"):
            super().save()


class Sticks(Server):
    """A follower ignores candidates from the first message of a leader until it stands itself."""

    is_led = False

    def tick(self):
        super().tick()
        self.is_led = self.is_led and self.role == "follower"

    def receive(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind != "request_vote" or not self.is_led:
            super().receive(sender, message)
            self.is_led = self.is_led or (kind, term) == ("append", self.term)


class AsksInTurn(Server):
    """A candidate or leader sends to the next peer when one has answered, or with the next tick."""

    def __init__(self, name, names, send):
        super().__init__(name, names, self.post)
        self.wire, self.queue, self.awaited = send, [], None

    def post(self, peer, message):
        if message["type"].endswith("reply"):
            self.wire(peer, message)
        else:
            self.queue = [*(one for one in self.queue if one[0] != peer), (peer, message)]

    def go_on(self):
        self.awaited = None
        if self.queue and self.role != "follower":
            self.awaited, message = self.queue.pop(0)
            self.wire(self.awaited, message)

    def tick(self):
        if self.role == "follower" or not self.queue:
            super().tick()
        self.go_on()

    def propose(self, command):
        if self.role == "leader":
            self.log.append([self.term, command])
            self.save()

    def receive(self, sender, message):
        super().receive(sender, message)
        if sender == self.awaited:
            self.go_on()


class WaitsForItsNoOp(Server):
    """A leader takes no command until its no-op is committed."""

    def on_vote_reply(self, sender, grant):
        role = self.role
        super().on_vote_reply(sender, grant)
        if self.role != role:
            super().propose(None)

    def propose(self, command):
        if self.term_at(self.commit) == self.term:
            super().propose(command)


class HandlesInItsLoop(Server):
    """Messages wait in an inbox until the next tick."""

    inbox = ()

    def receive(self, sender, message):
        self.inbox += ((sender, message),)

    def tick(self):
        waiting, self.inbox = self.inbox, ()
        for sender, message in waiting:
            super().receive(sender, message)
        super().tick()


class AsksBeforeItVotes(AsksBeforeItStores):
    """A candidate stores its term at once, and its own vote in the background, or when a message arrives."""

    def save(self):
        if self.is_ticking and self.role == "candidate" and (not self.saved or json.loads(self.saved)[0] < self.term):
            self.saved = json.dumps([self.term, None, self.log])
            self.store(self.saved)
        super().save()

    def end_write(self):
        is_pending = self.role == "candidate" and json.loads(self.saved)[1] is None
        return is_pending and self.save()


class StoresBeforeItStands(Server):
    """A timeout only begins to store the next term. The server stands when that write ends."""

    is_storing = False

    def time_out(self):
        self.is_storing = self.role != "leader"

    def end_write(self):
        if not self.is_storing or self.role == "leader":
            return False
        self.is_storing, self.ticks = False, ELECTION_TICKS
        return self.tick()


class RepeatsItselfFreely(Server):
    """A late request gets the vote of the current term again, and any AppendEntries what the leader is known to have
    written. A leader counts its replicas whenever it is woken.
    """

    def receive(self, sender, message):
        if self.role == "leader" and message["term"] <= self.term:
            super().advance_commit()
        if message["type"] == "request_vote" and message["term"] < self.term and self.vote == sender:
            self.tell(sender, "vote_reply", grant=True)
        else:
            super().receive(sender, message)

    def on_append(self, sender, index, **fields):
        if index > len(self.log) and self.term_at(len(self.log)) == self.term:
            self.role, self.ticks = "follower", 0
            self.tell(sender, "append_reply", index=len(self.log), grant=True)
        else:
            super().on_append(sender, index, **fields)

    def replicate(self):
        super().replicate()
        super().advance_commit()
        self.next = dict.fromkeys(self.peers, len(self.log) + 1)

    def advance_commit(self):
        pass


class LeadsAfterRestart(Server):
    def __init__(self, name, names, send):
        super().__init__(name, names, send)
        if self.mark().exists():
            self.role, self.match = "leader", dict.fromkeys(self.peers, 0)
            self.next = dict.fromkeys(self.peers, len(self.log) + 1)

    def mark(self):
        """It names the term, or a crash while the leader steps down would let it lead in its successor's term."""
        return self.file.with_suffix(f".leads{self.term}")

    def save(self):
        super().save()
        if self.role == "leader" and not self.mark().exists():
            self.mark().touch()
            self.store(self.saved)  # This syncs the folder.


class CommitsWithHalf(Server):
    """Half of four servers or more commit. They still meet every majority that elects."""

    def advance_commit(self):
        servers = len(self.peers) + 1
        for index in range(self.commit + 1, len(self.log) + 1):
            holders = 1 + sum(match >= index for match in self.match.values())
            if (self.is_majority(holders) or 2 * holders == servers > 2) and self.term_at(index) == self.term:
                self.commit = index


class PrefersLaterNames(Server):
    """A vote moves to a candidate with a later name in the same round. The term is the round with that name."""

    def tick(self):
        term = self.term
        if self.role != "leader" and self.ticks >= 4:
            self.term = (term // 10 + 1) * 10 + int(self.name[1]) - 1
        super().tick()


class NeedsCompany(Server):
    def is_majority(self, count):
        return count > 1 and super().is_majority(count)


class ChangesWhenCommitted(Server):
    """A change of members takes effect when it is committed, as in etcd's raft."""

    def members(self):
        changes = [command for _, command in self.log[: self.commit] if isinstance(command, list)]
        members = {self.name, *self.peers}
        for is_added, name in changes:
            members = members | {name} if is_added else members - {name}
        return sorted(members)

    def may_change(self):
        return not any(isinstance(command, list) for _, command in self.log[self.commit :])

    def change(self, is_added, position):
        return self.may_change() and self.propose([is_added, f"s{position + 1}"])

    def is_majority(self, count):
        return 2 * count > len(self.members())

    def advance_commit(self):
        self.match = {peer: index if peer in self.members() else 0 for peer, index in self.match.items()}
        super().advance_commit()


class ChangesTwiceAtOnce(ChangesWhenCommitted):
    def may_change(self):
        return True


def with_members(program):
    events = {"tick": program.tick, "command": program.propose}
    events |= {"add": lambda one, at: one.change(True, at), "remove": lambda one, at: one.change(False, at)}
    return RaftAdapter(
        lambda names: ObjectSystem(
            names, lambda me, node: program(me, names, node.send), program.receive, events=events
        ),
        server=lambda one: {**server(one), "members": one.members()},
        features=["membership"],
        without=["split_votes"],
    )


def adapt(program, **arguments):
    return RaftAdapter(lambda names: cluster(names, program), server=server, **arguments)


def _stand_unheard(one):
    if one.role != "follower" or not one.is_led:
        return False
    one.role, one.term, one.vote, one.votes, one.is_led = "candidate", one.term + 1, one.name, {one.name}, False
    return one.save()


def _with_store(names, program=AsksBeforeItVotes, **timers):
    events = {**(timers or {"tick": program.tick}), "command": program.propose, "store": program.end_write}
    return ObjectSystem(
        names, lambda name, node: program(name, names, node.send), program.receive, events=events, unbounded=["store"]
    )


def _with_expire(names):
    events = {"tick": Sticks.tick, "command": Sticks.propose, "expire": _stand_unheard}
    return ObjectSystem(names, lambda name, node: Sticks(name, names, node.send), Sticks.receive, events=events)


repeats_its_vote = adapt(RepeatsItsVote)
asks_before_it_stores = adapt(AsksBeforeItStores)
sticks = adapt(Sticks)
expires_by_standing = RaftAdapter(_with_expire, server=server, without=["split_votes"])
asks_in_turn = adapt(AsksInTurn)
waits_for_its_no_op = adapt(WaitsForItsNoOp)
handles_in_its_loop = adapt(HandlesInItsLoop)
asks_before_it_votes = RaftAdapter(_with_store, server=server, without=["split_votes"])
stores_before_it_stands = RaftAdapter(
    lambda names: _with_store(
        names, StoresBeforeItStands, timeout=StoresBeforeItStands.time_out, heartbeat=StoresBeforeItStands.tick
    ),
    server=server,
)
repeats_itself_freely = adapt(RepeatsItselfFreely)
leads_after_restart = adapt(LeadsAfterRestart, habits=["leads_after_restart"])
own_commit_quorum = adapt(CommitsWithHalf, habits=["own_commit_quorum"])
several_votes = adapt(PrefersLaterNames, habits=["several_votes"])
no_single_server = adapt(NeedsCompany, habits=["no_single_server"])
