"""Variants of the small Raft with what real deployments have: calls, sessions, and separate kinds of expiry."""

from itertools import count

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, server


def adapt(program, *events, fields=server, **arguments):
    """Return the adapter of *program*, whose methods *events* are further events."""
    handlers = {"tick": program.tick, "command": program.propose} | {name: getattr(program, name) for name in events}

    def cluster(names):
        make = lambda name, node: program(name, names, node.send)  # noqa: E731
        return ObjectSystem(names, make, program.receive, events=handlers, without=["split_votes"])

    return RaftAdapter(cluster, server=fields, **arguments)


class Caller(Server):
    """Each request is a call. A leader has one open call for each follower, and only `fail_call` ends a lost one."""

    def __init__(self, name, names, send):
        super().__init__(name, names, self.post)
        self.wire, self.life, self.serial, self.open, self.serving = send, self.count_life(), 0, [], None

    def count_life(self):
        """Return a number that no earlier start has used, even if a disk fault has ended it."""
        life = next(number for number in count(1) if not self.file.with_suffix(f".{number}").exists())
        self.file.with_suffix(f".{life}").touch()
        self.save()  # This syncs the folder.
        return life

    def post(self, peer, message):
        if message["type"].endswith("reply"):
            self.wire(peer, {**message, "call": self.serving})
        elif message["type"] != "append" or not self.is_busy(peer):
            self.serial += 1
            self.open.append((peer, {**message, "call": f"{self.life}.{self.serial}"}))
            self.wire(*self.open[-1])

    def is_busy(self, peer):
        return any((to, one["type"], one["term"]) == (peer, "append", self.term) for to, one in self.open)

    def receive(self, sender, message):
        call = message.pop("call")
        if not message["type"].endswith("reply"):
            self.serving = call
            super().receive(sender, message)
            self.serving = None
        elif found := self.call_of(sender, call):
            self.open.remove(found)
            self.on_response(*found, message)

    def call_of(self, sender, call):
        return next((one for one in self.open if (one[0], one[1]["call"]) == (sender, call)), None)

    def on_response(self, peer, request, response):
        if response["type"] == "append_reply" and response["grant"]:
            response["index"] = request["index"] + len(request["entries"])
        if request["term"] == self.term or response["term"] > self.term:
            super().receive(peer, response)

    def fail_call(self):
        return bool(self.open) and self.on_failure(*self.open.pop(0))

    def on_failure(self, peer, request):
        pass


class TakesAFailureForAnAcknowledgement(Caller):
    def on_failure(self, peer, request):
        if request["type"] == "append":
            self.on_response(peer, request, {"type": "append_reply", "term": request["term"], "grant": True})


class TakesAFailureForAVote(Caller):
    def on_failure(self, peer, request):
        if request["type"] == "request_vote":
            self.on_response(peer, request, {"type": "vote_reply", "term": request["term"], "grant": True})


class NeverCallsAgain(Caller):
    failed = ()

    def on_failure(self, peer, request):
        self.failed += ((peer, request["term"]),) if request["type"] == "append" else ()

    def is_busy(self, peer):
        return (peer, self.term) in self.failed or super().is_busy(peer)


class TakesAnyResponse(Caller):
    """It takes an acknowledgement for that of its open call, whichever call it answers."""

    def receive(self, sender, message):
        for peer, request in self.open:
            if (peer, request["type"] + "_reply") == (sender, message["type"]) == (sender, "append_reply"):
                message["call"] = request["call"]
        super().receive(sender, message)


def with_calls(program):
    return adapt(program, "fail_call")


class Sessions(Server):
    """A command that is in the log twice takes effect once."""

    def executed(self):
        return list(dict.fromkeys(command for _, command in self.log[: self.commit]))


class RemembersAsTheLeader(Sessions):
    """Only the memory of the leader that took a command recognises its repetition."""

    taken = ()

    def executed(self):
        return [command for _, command in self.log[: self.commit]]

    def propose(self, command):
        if self.role == "leader" and command not in self.taken:
            self.taken += (command,)
            super().propose(command)


class RemembersWhatItHasLost(RemembersAsTheLeader):
    executed = Sessions.executed


class Forwarder(Sessions):
    """A follower passes a command on to the server that has sent it entries last."""

    leader = None

    def on_append(self, sender, **message):
        self.leader = sender
        super().on_append(sender, **message)

    def propose(self, command):
        if self.role == "follower" and self.leader is not None:
            self.tell(self.leader, "forward", command=command)
        super().propose(command)

    def on_forward(self, _sender, command):
        super().propose(command)


class ForwardsToItsFirstLeader(Forwarder):
    def on_append(self, sender, **message):
        first = self.leader or sender
        super().on_append(sender, **message)
        self.leader = first


class ExecutesAForwardedCommandInAnyRole(Forwarder):
    def receive(self, sender, message):
        if message["type"] == "forward" and self.role != "leader":
            self.log.append([self.term, message["command"]])
            self.commit = len(self.log)
        super().receive(sender, message)


def with_sessions(program, features=("sessions",)):
    return adapt(program, fields=lambda one: {**server(one), "executed": one.executed()}, features=features)


def with_forwarding(program):
    return with_sessions(program, ("sessions", "forwarding"))


class Leases(Server):
    """A follower sticks to its leader, and a leader checks its quorum. Each has an event of its own."""

    is_led, heard = False, ()

    def receive(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind != "request_vote" or not self.is_led:
            super().receive(sender, message)
            self.is_led = self.is_led or (kind, term) == ("append", self.term)
            self.heard = tuple(sorted({*self.heard, sender}))

    def tick(self):
        super().tick()
        self.is_led = self.is_led and self.role == "follower"

    def expire_leader(self):
        if not self.is_led:
            return False
        self.is_led = False
        return True

    def expire_quorum(self):
        self.role, self.heard = self.role if self.is_majority(len(self.heard) + 1) else "follower", ()


class ForgetsItsVoteWithItsLeader(Leases):
    def expire_leader(self):
        if self.is_led:
            self.vote = None
        return super().expire_leader()


class RemembersEverybodyItHasHeard(Leases):
    def expire_quorum(self):
        self.role = self.role if self.is_majority(len(self.heard) + 1) else "follower"


def with_leases(program):
    return adapt(program, "expire_leader", "expire_quorum", features=["check_quorum"])


calls, sessions, leases = with_calls(Caller), with_sessions(Sessions), with_leases(Leases)
