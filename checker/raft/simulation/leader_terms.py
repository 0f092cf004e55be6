"""Draws runs of Raft that consist of leader terms: an election, and then a few events at the leader.

Of phases that are drawn blindly, most fail: the candidate has no majority, or the next timeout deposes the leader
before it has done anything. Here nearly every election succeeds, and the leader decides what follows. The chances go
to the question which servers hear of what, on which the safety of Raft depends.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from checker.model.system import EventKind
from checker.raft.features import EXPIRE_LEADER
from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.strategy import RaftStrategy
from checker.raft.view import CANDIDATE, LEADER, ServerView, has_majority
from checker.runs.run import Run

TERM_LENGTHS: Final = ((0, 1, 1, 1), (0, 1, 1, 2, 2, 3, 4, 6), (1, 2, 4, 6, 10), (8, 16, 32))
"""In phases. Logs diverge in short leader terms, and a follower falls far behind only in long ones."""
ATTEMPTS: Final = 3  # of one candidate, whose term may be behind
AT_ANY_SERVER: Final = frozenset({"timeout", "expire", EXPIRE_LEADER, "crash", "restart", None})  # None: its own event
AT_FOLLOWERS_TOO: Final = frozenset({"read", "compact"})

# The probabilities that are the same in every run.
NO_CAMPAIGN_RATE: Final = 0.3  # a blind phase without a leader does not begin with a timeout
AT_FOLLOWER_RATE: Final = 0.5  # an event that followers have too happens at any server
NEW_PARTITION_RATE: Final = 0.45  # the leader reaches other servers than in its last phase
ONE_WAY_RATE: Final = 0.3  # one server hears the leader, but its responses are delayed
MISSED_COMMAND_RATE: Final = 0.6  # the new leader commits a command before a phase at the deposed one
DEPOSED_CONTACT_RATE: Final = 0.5  # the deposed leader then reaches some servers
DEPOSED_READ_RATE: Final = 0.5  # its client asks for a read
STEP_DOWN_RATE: Final = 0.5  # an old leader that campaigns again steps down for a message, and not by a restart
NEW_FOLLOWERS_RATE: Final = 0.6  # a new leader reaches other servers than its voters
OLD_CONFIGURATION_RATE: Final = 0.4  # an election uses the configuration of a server that has missed a change
STALE_VOTERS_RATE: Final = 0.6  # the voters are those with the oldest logs
JOINT_QUORUM_RATE: Final = 0.7  # they are a majority of each half of a joint configuration, and not just of all
ALL_VOTERS_RATE: Final = 0.15  # every voter takes part
REELECTION_RATE: Final = 0.2  # the old leader may be the candidate
ANY_CANDIDATE_RATE: Final = 0.15  # the candidate need not have the newest log of its voters
HEARTBEAT_RATE: Final = 0.7  # in a disturbed election, the old leader sends a heartbeat
OLD_MESSAGES_RATE: Final = 0.6  # in a disturbed election, a voter gets old messages
FORGET_LEADER_RATE: Final = 0.5  # in a disturbed election, a voter forgets its leader
VOTER_RESTART_RATE, CANDIDATE_RESTART_RATE = 0.3, 0.1  # in a disturbed election
LATE_OLD_MESSAGES_FACTOR: Final = 0.5  # of `old_rate`, for old messages after the leader's event and not before


class LeaderTermStrategy(RaftStrategy):
    """The habits of a run of Raft. Each rate is a chance:

    blind_rate: that a phase knows nothing of leader terms. Those find what nobody has thought of.
    disturb_rate: that something happens in the middle of an election.
    rival_rate: that a second server stands in the same term.
    burst_rate: that a leader gets a further event before the messages of the last one have arrived.
    visit_rate: that a phase goes to a deposed leader, which most runs would otherwise leave alone.
    """

    def __init__(self, guide: RaftHints, run: Run) -> None:
        super().__init__(guide, run)
        choice = self.random.choice
        self.blind_rate = choice((0.0, 0.15, 0.4, 1.0))
        self.disturb_rate = choice((0.0, 0.2, 0.6))
        self.visit_rate = choice((0.1, 0.3, 0.6))
        self.rival_rate = choice((0.0, 0.1, 0.5))
        self.burst_rate = choice((0.0, 0.3, 0.6))
        self.lengths = choice(TERM_LENGTHS)
        self._term, self._left = -1, 0  # the newest leader term, and the phases that it has left
        self._voters: list[int] = []  # that have elected the leader
        self._reached: list[int] = []  # by its last phase

    def phase(self) -> None:
        """Continue the run by an event at its newest leader or at a deposed one, or by the next election."""
        random, leaders = self.random, self.leaders()
        if leaders and self.view(leaders[-1]).term != self._term:
            self._term, self._left = self.view(leaders[-1]).term, random.choice(self.lengths)
        if len(leaders) > 1 and self.chance(self.visit_rate):
            self._visit(random.choice(leaders[:-1]), leaders[-1])
        elif self.chance(self.blind_rate):
            if leaders or self.chance(NO_CAMPAIGN_RATE) or not self._stand(random.choice(self.actors)):
                super().phase()
            else:
                self.spread()
        elif leaders and self._left > 0:
            self._left -= 1
            self._rule(leaders[-1])
        else:
            self._elect(leaders[-1:])

    def seems_stuck(self) -> bool:
        """Check whether a leader has entries on a majority that it has not committed, and no answer is on its way."""
        for leader in self.leaders()[-1:]:
            view = self.view(leader)
            if view.has_uncommitted and view.log.last_term == view.term:
                end, names = view.log_end, self.guide.reader.names
                holders = [names[one] for one in self.actors if self.view(one).log.has(*end)]
                awaited = {*holders}.intersection(self.guide.reader.voters(view).members)
                is_waiting = any(
                    packet.target == leader and names[packet.source] in awaited for packet in self.run.flight
                )
                return not is_waiting and has_majority(holders, self.guide.reader.voters(view))
        return False

    def draw_kind(self) -> EventKind | None:
        """Return a kind of local event, mostly one that would change something."""
        kind = super().draw_kind()
        return kind and self.refine(kind)

    # Blind phases

    def places_for(self, kind: EventKind) -> Sequence[int]:
        """Return the leaders for an event of leaders, and the voters for a timeout."""
        meaning = self.guide.meaning(kind.name)
        if meaning == "timeout":
            return [one for one in self.shuffled(self.actors) if self.guide.may_stand(one, self.view(one))]
        if meaning in AT_ANY_SERVER or (meaning in AT_FOLLOWERS_TOO and self.chance(AT_FOLLOWER_RATE)):
            return self.shuffled(self.actors)
        return self.shuffled(self.leaders())

    # A leader term

    def _rule(self, leader: int) -> None:
        """Take a phase that begins at *leader*, or now and then at another server, but with no timeout."""
        random = self.random
        if leader not in self._reached or self.chance(NEW_PARTITION_RATE):
            self._reach(leader)
        if self.chance(self.old_rate):
            self.old_messages(random.choice((leader, random.choice(self.actors))))
        self._event_at(leader, is_alone=False)
        while self.chance(self.burst_rate) and self._event_at(leader, is_alone=False):
            self.flow({*self.closed, *self.ailing}, random.choice((0, 0, 1, 2)))
        if self.chance(self.old_rate * LATE_OLD_MESSAGES_FACTOR):
            self.old_messages(leader)
        self.spread()

    def _event_at(self, server: int, *, is_alone: bool) -> bool:
        """Let a local event happen at *server*. Unless it *is_alone*, one that any server has may happen elsewhere."""
        for kind in self.kinds_to_try():
            if kind is None:
                if self.disconnect_any():
                    return True
                continue
            meaning = self.guide.meaning(kind.name)
            is_elsewhere = meaning in AT_ANY_SERVER or (meaning in AT_FOLLOWERS_TOO and self.chance(AT_FOLLOWER_RATE))
            actor = (
                self.random.choice(self.actors) if is_elsewhere and not is_alone and meaning != "timeout" else server
            )
            if (meaning != "timeout" or self.leads(actor)) and self.begin_at(actor, kind):
                return True
        return False

    def _reach(self, leader: int) -> None:
        """Let *leader* reach its voters, a majority, all, or too few. The answers of one server may stay away."""
        random = self.random
        others = self.shuffled(one for one in self.guide.members(self.view(leader)) if one != leader)
        majority = others[: (len(others) + 1) // 2]
        voters = self._voters if leader in self._voters else majority
        everybody, few = [*self.actors], majority[:-1]
        self._reached = [leader, *random.choice((voters, voters, majority, everybody, everybody, few, few))]
        mute = random.choice(self.actors) if self.chance(ONE_WAY_RATE) else leader
        closed = self.links_around([mute, *self._reached])
        self.closed = closed if mute == leader else {*closed, *((mute, other) for other in self.actors)}

    def _settle(self, group: Collection[int]) -> None:
        self.drain(self.links_around(group))

    # A deposed leader

    def _visit(self, deposed: int, leader: int) -> None:
        """Let clients and old messages come to *deposed*, which has missed what *leader* did.

        Messages of later terms would end its leader term at once, so they wait. In the end, any server may tell it.
        """
        random, run, guide = self.random, self.run, self.guide
        if self.chance(MISSED_COMMAND_RATE) and run.fire(leader, random.choice(guide.kinds_of("command"))):
            self.work(leader)
            self._settle([one for one in self.actors if one != deposed])
        run.take_sent()
        term = self.view(deposed).term
        for _ in range(random.choice((1, 1, 2))):
            self._ask(deposed)
            self.old_messages(deposed, lambda packet: guide.view(packet.sender).term <= term)
        if self.chance(DEPOSED_CONTACT_RATE):
            behind = [one for one in self.actors if self.view(one).term <= term]
            self._settle(random.choice((behind, [deposed, random.choice(self.actors)])))
            self._ask(deposed)
            self.spread()

    def _ask(self, server: int) -> None:
        """Let a client read at *server*, which alone could not tell a stale answer, or let anything happen there."""
        reads = self.guide.kinds_of("read")
        if reads and self.chance(DEPOSED_READ_RATE) and self.run.fire(server, self.random.choice(reads)):
            self.work(server)
        else:
            self._event_at(server, is_alone=True)

    # An election

    def _stand(self, server: int, voters: Collection[int] | None = None) -> bool:
        kind = self.run.rules.kinds["timeout"]
        return self.guide.may_stand(server, self.view(server)) and self.begin_at(server, kind, voters)

    def _elect(self, leaders: list[int]) -> None:
        """Elect a server by a majority. The old leader, which is all of *leaders*, mostly hears nothing of it."""
        candidate, voters, spares = self._draw_election(leaders)
        if candidate is None:
            super().phase()
            return
        self._start(voters)
        self._depose(candidate)
        is_disturbed = self.chance(self.disturb_rate)
        for _ in range(ATTEMPTS):
            self._voters = self._reached = voters
            self.closed = self.links_around(voters)
            if not self._stand(candidate, voters):
                return
            if self.chance(self.rival_rate):
                self._contest(candidate, [one for one in self.actors if one not in voters])
            if is_disturbed:
                self._disturb(candidate, voters, leaders)
            if self._wins(candidate):
                self._take_office(candidate)
                return
            voters = [spares[0] if spares and one in leaders else one for one in voters]  # a leader may ignore it

    def _start(self, servers: Collection[int]) -> None:
        for server in servers:
            if not self.view(server).is_up:
                self.run.fire(server, "restart")

    def _restart(self, server: int) -> None:
        if self.run.fire(server, "crash"):
            self.run.fire(server, "restart")

    def _depose(self, server: int) -> None:
        """End the leader term of *server*, if it has one: by a message of a later term, or else by a restart.

        A server that leads a second time meets the answers to its first term, and brings back entries that were lost.
        """
        run, view = self.run, self.guide.view
        term = self.view(server).term
        later = [one for one in run.flight if one.target == server and view(one.sender).term > term]
        if self.leads(server) and later and self.chance(STEP_DOWN_RATE):
            run.deliver(later[0])
            self.work(server)
        if self.leads(server):
            self._restart(server)

    def _contest(self, candidate: int, others: Sequence[int]) -> None:
        """Let one of *others* stand in the term of *candidate*. Its requests stay in flight."""
        for rival in self.shuffled(others)[:1]:
            for _ in range(min(ATTEMPTS, max(1, self.view(candidate).term - self.view(rival).term))):
                self._stand(rival, ())

    def _take_office(self, leader: int) -> None:
        """Let the new *leader* meet old messages or a first event before anybody knows of it. Then it sends."""
        if self.chance(NEW_FOLLOWERS_RATE):
            self._reach(leader)
        if self.chance(self.old_rate):
            self.old_messages(leader)
        if self.chance(self.burst_rate):
            self._event_at(leader, is_alone=True)
        self.spread()

    def _draw_election(self, leaders: list[int]) -> tuple[int | None, list[int], list[int]]:
        """Return a candidate, its voters, and the other voters of its configuration.

        The configuration is the newest one, or that of a server which has missed a change.
        """
        random, guide, views = self.random, self.guide, [self.view(one) for one in self.actors]
        electorates = guide.electorates(views[leaders[0]] if leaders else max(views, key=freshness))
        dissenters = [one for one in self.actors if guide.electorates(views[one]) != electorates]
        dissenter = random.choice(dissenters) if dissenters and self.chance(OLD_CONFIGURATION_RATE) else None
        electorates = electorates if dissenter is None else guide.electorates(views[dissenter])
        order = self.shuffled(sorted({one for half in electorates for one in half}))
        if self.chance(STALE_VOTERS_RATE):  # those that know least of the last leader term
            order.sort(key=lambda one: (one in leaders, freshness(views[one])))
        order.sort(key=lambda one: one != dissenter)
        halves = (
            electorates if self.chance(JOINT_QUORUM_RATE) else [order]
        )  # a bug may be content with one majority of all
        needed = {one for half in halves for one in [at for at in order if at in half][: len(half) // 2 + 1]}
        voters = order if self.chance(ALL_VOTERS_RATE) else [one for one in order if one in needed]
        able = [one for one in self.shuffled(voters) if one not in leaders or self.chance(REELECTION_RATE)]
        if dissenter in able or not able:
            return dissenter if able else None, voters, []
        candidate = able[0] if self.chance(ANY_CANDIDATE_RATE) else max(able, key=lambda one: freshness(views[one]))
        return candidate, voters, [one for one in order if one not in voters]

    def _wins(self, candidate: int) -> bool:
        """Deliver the messages of an election until *candidate* leads."""
        if not self.leads(candidate):
            self.drain(self.closed, lambda: self.leads(candidate))
        return self.leads(candidate)

    def _disturb(self, candidate: int, voters: Collection[int], leaders: list[int]) -> None:
        """Let things happen to *candidate* and its *voters* while its requests are on their way.

        First *leaders* send a heartbeat, so the voters have a reason to refuse. Then a voter may restart, or get old
        messages, and so may the candidate. Each can make it forget that reason. Aimed faults do not replace this,
        because no view of a voter shows that a request is on its way to it.
        """
        run = self.run
        if self.view(candidate).role != CANDIDATE:  # it asks for pre-votes first
            self.drain(self.closed, lambda: self.view(candidate).role in (CANDIDATE, LEADER))
        requests = run.take_sent()
        for leader in leaders:
            if self.chance(HEARTBEAT_RATE) and run.fire(leader, "heartbeat"):
                self._settle({leader, *voters} - {candidate})
        for server in self.shuffled(voters):
            restart_rate = CANDIDATE_RESTART_RATE if server == candidate else VOTER_RESTART_RATE
            if self.chance(restart_rate) and run.fire(server, "crash"):
                run.fire(server, "restart")
            elif self.chance(OLD_MESSAGES_RATE):
                self.old_messages(server)
            if server != candidate and self.chance(FORGET_LEADER_RATE):
                self.guide.forget_leader(run, server)
        run.schedule([*run.sent, *requests])


def freshness(view: ServerView) -> tuple[int, int]:
    """Return the order in which voters prefer logs (Raft §5.4.1)."""
    return view.log.last_term, view.log.last_index
