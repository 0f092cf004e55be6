"""Pairs of adapters for `benchmarks/killers`, without a bug and with it, for features that the built-in Raft lacks."""

from checker import ObjectSystem, RaftAdapter
from examples import small_raft
from tests.unit.checker.raft.adapter import deployed_rafts as rafts


class KeepsItsTimerRunning(small_raft.Server):
    def on_append(self, sender, **message):
        ticks = self.ticks
        super().on_append(sender, **message)
        self.ticks = ticks


class KeepsItsTimerOnARejection(small_raft.Server):
    def on_append(self, sender, index, log_term, **message):
        ticks, fits = self.ticks, index <= len(self.log) and self.term_at(index) == log_term
        super().on_append(sender, index, log_term, **message)
        self.ticks = self.ticks if fits else ticks


class StartsNoTimerWhenDeposed(small_raft.Server):
    def tick(self):
        if self.role == "leader" or self.ticks >= 0:
            super().tick()

    def receive(self, sender, message):
        if self.role == "leader" and message["term"] > self.term:
            self.ticks = -1
        super().receive(sender, message)


class SendsBatches(small_raft.Server):
    """A follower that refuses entries asks for all that it has not committed."""

    def entries_behind(self, index):
        return super().entries_behind(index)[:3]

    def tell(self, peer, kind, **fields):
        is_refusal = kind == "append_reply" and not fields["grant"]
        super().tell(peer, kind, **fields | ({"index": min(fields["index"], self.commit)} if is_refusal else {}))


class CommitsBeyondABatch(SendsBatches):
    def on_append(self, sender, index, log_term, entries, commit):
        super().on_append(sender, index, log_term, entries, commit)
        if index <= len(self.log) and self.term_at(index) == log_term:
            self.commit = max(self.commit, min(commit, len(self.log)))


class TakesCommandsInAnyRole(small_raft.Server):
    def propose(self, command):
        if self.role == "leader":
            return super().propose(command)
        self.log.append([self.term, command])
        return self.save()


class Truncates:
    def on_append(self, sender, index, log_term, entries, commit):
        super().on_append(sender, index, log_term, entries, commit)
        if entries:
            del self.log[index + len(entries) :]


class TruncatesOnALateRequest(Truncates, rafts.Caller):
    pass


class SkipsItsLastFollower(small_raft.Server):
    """The first leader sends entries to a bare majority. The adapter's trial would report that before any file runs."""

    def tell(self, peer, kind, **fields):
        if not (self.term == 1 and peer == self.peers[-1] and fields.get("entries")):
            super().tell(peer, kind, **fields)


class SendsHeartbeats(small_raft.Server):
    """A heartbeat is a message of its own, as in hashicorp/raft."""

    def replicate(self):
        super().replicate()
        for peer in self.peers:
            self.tell(peer, "heartbeat")

    def on_heartbeat(self, _sender):
        self.role, self.ticks = "follower", 0


class StaysACandidateOnAHeartbeat(SendsHeartbeats):
    """A heartbeat raises the term of a candidate, but does not end its campaign."""

    def receive(self, sender, message):
        if self.role == "candidate" and message["type"] == "heartbeat":
            self.term = max(self.term, message["term"])
        elif self.role == "candidate" and message["type"] == "vote_reply":
            self.on_vote_reply(sender, message["grant"])
        else:
            super().receive(sender, message)


class Pipelines(small_raft.Server):
    """A leader sends one entry in each message without waiting, and goes back at each rejection, as PySyncObj does."""

    def replicate(self):
        self.ticks = 0
        for peer in self.peers:
            for index in range(self.next[peer] - 1, len(self.log) + 1):
                fields = {"index": index, "log_term": self.term_at(index), "commit": self.commit}
                self.tell(peer, "append", entries=self.log[index : index + 1], **fields)
            self.next[peer] = len(self.log) + 1


class TruncatesInARepeatedRepair(Truncates, Pipelines):
    pass


class Reads:
    """A leader asks a peer to confirm each read, which is a majority of three. A follower asks its leader."""

    leader = None

    def read(self, number):
        if self.role == "leader":
            self.on_read(self.name, number)
        elif self.leader is not None:
            self.tell(self.leader, "read", number=number)

    def on_read(self, asker, number):
        if self.role == "leader" and self.term_at(self.commit) == self.term:
            for peer in self.peers:
                self.tell(peer, "confirm", read=[asker, number, self.log[self.commit - 1][1]])

    def on_confirm(self, sender, read):
        self.tell(sender, "confirm_reply", read=read)

    def on_confirm_reply(self, _sender, read):
        asker, number, value = read
        if asker == self.name:
            self.on_value(asker, number, value)
        else:
            self.tell(asker, "value", number=number, value=value)

    def on_value(self, _sender, number, value):
        self.reply({"read": number, "value": value})


class ReadingCaller(Reads, rafts.Caller):
    pass


class TakesAFailureForAConfirmation(ReadingCaller):
    def on_failure(self, peer, request):
        if request["type"] == "confirm":
            self.on_confirm_reply(peer, request["read"])


class ReadingForwarder(Reads, rafts.Forwarder):
    pass


class ReadsAtItsFirstLeader(Reads, rafts.ForwardsToItsFirstLeader):
    pass


def with_reads(program):
    forwards = issubclass(program, rafts.Forwarder)
    events = {"tick": program.tick, "command": program.propose, "read": program.read}
    events |= {} if forwards else {"fail_call": program.fail_call}

    def make(name, names, node):
        server = program(name, names, node.send)
        server.reply = node.reply
        return server

    def receive(server, sender, message):
        before = server.commit
        server.receive(sender, message)
        for _, command in server.log[before : server.commit]:
            server.reply({"command": command})

    return RaftAdapter(
        lambda names: ObjectSystem(names, lambda name, node: make(name, names, node), receive, events=events),
        server=lambda server: small_raft.server(server) | ({"executed": server.executed()} if forwards else {}),
        reply=lambda output: output,
        features=("reads", "sessions", "forwarding") if forwards else ("reads",),
        without=["split_votes"],
    )


_caller, _forwarder = rafts.with_calls(rafts.Caller), rafts.with_forwarding(rafts.Forwarder)

keeps_its_timer_running = small_raft.raft, rafts.adapt(KeepsItsTimerRunning)
keeps_its_timer_on_a_rejection = small_raft.raft, rafts.adapt(KeepsItsTimerOnARejection)
starts_no_timer_when_deposed = small_raft.raft, rafts.adapt(StartsNoTimerWhenDeposed)
commits_beyond_a_batch = rafts.adapt(SendsBatches), rafts.adapt(CommitsBeyondABatch)
takes_commands_in_any_role = small_raft.raft, rafts.adapt(TakesCommandsInAnyRole)
skips_its_last_follower = small_raft.raft, rafts.adapt(SkipsItsLastFollower, trial=False)
stays_a_candidate_on_a_heartbeat = rafts.adapt(SendsHeartbeats), rafts.adapt(StaysACandidateOnAHeartbeat)
truncates_in_a_repeated_repair = rafts.adapt(Pipelines), rafts.adapt(TruncatesInARepeatedRepair)
takes_a_failure_for_a_vote = _caller, rafts.with_calls(rafts.TakesAFailureForAVote)
takes_a_failure_for_an_acknowledgement = _caller, rafts.with_calls(rafts.TakesAFailureForAnAcknowledgement)
takes_a_failure_for_a_confirmation = with_reads(ReadingCaller), with_reads(TakesAFailureForAConfirmation)
takes_any_response = _caller, rafts.with_calls(rafts.TakesAnyResponse)
never_calls_again = _caller, rafts.with_calls(rafts.NeverCallsAgain)
truncates_on_a_late_request = _caller, rafts.with_calls(TruncatesOnALateRequest)
forwards_to_its_first_leader = _forwarder, rafts.with_forwarding(rafts.ForwardsToItsFirstLeader)
executes_a_forwarded_command = _forwarder, rafts.with_forwarding(rafts.ExecutesAForwardedCommandInAnyRole)
reads_at_its_first_leader = with_reads(ReadingForwarder), with_reads(ReadsAtItsFirstLeader)
