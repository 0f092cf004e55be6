"""Random runs of Raft that consist of reigns: an election, and then a few events at the leader.

Of phases that are drawn blindly, most fail: the candidate has no majority, or the next timeout deposes the leader
before it has done anything. Here nearly every election succeeds, and the leader decides what follows. The chances go
to the question which servers hear of what, on which the safety of Raft depends.
"""

from __future__ import annotations

from collections.abc import Collection
from random import Random
from typing import TYPE_CHECKING, Any, Final

from checker.search.phases.expansion import probe, try_local_events
from checker.search.phases.phase import MOST_WAVES, TRIES, Style, prepare

if TYPE_CHECKING:
    from checker.raft.unbounded.hints import RaftHints
    from checker.search.phases.run import SampledRun
    from checker.search.phases.steps import StepMemo

REIGN_LENGTHS: Final = (0, 1, 1, 2, 2, 3, 4, 6)  # in phases
SHORT_REIGN_LENGTHS: Final = (0, 1, 1, 1)
ATTEMPTS: Final = 3  # of one candidate, whose term may be behind


class Reigns(Style):
    """The habits of a run of reigns."""

    def __init__(self, guide: RaftHints, table: StepMemo, random: Random, focus: int) -> None:
        super().__init__(table, random, focus)
        self._guide, self._servers = guide, range(len(table.actors))
        self._noise = random.choice((0.0, 0.15, 0.4))  # the share of blind phases
        self._disturbed = random.choice((0.0, 0.2, 0.6))  # the share of elections
        self.complete = random.choice((0.6, 0.9))
        self._lengths = random.choice((REIGN_LENGTHS, REIGN_LENGTHS, SHORT_REIGN_LENGTHS))
        self._term, self._left = -1, 0  # the newest reign, and the phases that it has left
        self._voters: list[int] = []  # that have elected the leader
        self._reached: list[int] = []  # by its last phase
        self._members: list[int] = [*self._servers]

    def phase(self, run: SampledRun) -> bool:
        """Continue *run* by an event at its newest leader, or by the next election."""
        shapes: list[Any] = [self.table.shape(state) for state in run.states]
        leaders = sorted((one for one in self._servers if shapes[one].role == "leader"), key=lambda at: shapes[at].term)
        newest = shapes[leaders[-1]] if leaders else max(shapes, key=_freshness)
        self._members = self._members_of(newest)
        if leaders and newest.term != self._term:
            self._term, self._left = newest.term, self.random.choice(self._lengths)
        if self.random.random() < self._noise:
            return super().phase(run)
        self.begin_phase(run)
        if leaders and self._left > 0:
            self._left -= 1
            return self._rule(run, leaders[-1])
        for deposed in leaders[:-1]:
            probe(run, deposed, self.random)
        if self.random.random() < 0.2:
            probe(run, self.random.choice(self._servers), self.random)
        return self._elect(run, shapes, leaders[-1:])

    def _members_of(self, shape: Any) -> list[int]:
        return [at for at in self._servers if shape.members is None or self.table.actors[at] in shape.members]

    def _rule(self, run: SampledRun, leader: int) -> bool:
        """Take a phase that begins at *leader*, or now and then at another server, but with no timeout."""
        random = self.random
        for name in random.choices(self.names, cum_weights=self.weights, k=TRIES):
            for place in random.sample(self.budgets[name], min(3, len(self.budgets[name]))):
                kind = self.table.kinds[place]
                is_fault = self._guide.follow_up(kind) is not None
                actor = random.choice(self._servers) if is_fault or random.random() < 0.2 else leader
                if kind.name != self._guide.timeout and any(self.begin_at(run, one, place) for one in (actor, leader)):
                    return True
        return False

    def _elect(self, run: SampledRun, shapes: list[Any], leaders: list[int]) -> bool:
        """Elect a server by a majority of the newest members. One that knows other members may ask those instead."""
        random, guide = self.random, self._guide
        dissenters = [one for one in self._servers if self._members_of(shapes[one]) != self._members]
        dissenter = random.choice(dissenters) if dissenters and random.random() < 0.4 else None
        members = self._members if dissenter is None else self._members_of(shapes[dissenter])
        order = random.sample(members, len(members))
        if random.random() < 0.6:  # those that know least of the last reign
            order.sort(key=lambda one: (one in leaders, _freshness(shapes[one])))
        order.sort(key=lambda one: one != dissenter)
        voters = order if random.random() < 0.15 else order[: len(order) // 2 + 1]
        able = [one for one in random.sample(voters, len(voters)) if one not in leaders]
        if not able:
            return super().phase(run)
        candidate = able[0] if random.random() < 0.15 else max(able, key=lambda one: _freshness(shapes[one]))
        candidate = dissenter if dissenter in able else candidate
        self._voters = self._reached = voters
        for server in voters:
            if shapes[server].role == "down":
                run.happen(server, guide.restart)
        has_begun = bool(leaders) and random.random() < 0.4 and self._hand_over(run, leaders[0], candidate)
        is_disturbed = random.random() < self._disturbed
        for _ in range(ATTEMPTS):
            if not has_begun:
                prepare(run, candidate, self.table.kinds[run.rules.places[guide.timeout]], voters)
                if not run.happen(candidate, guide.timeout, self.choice()):
                    return False
            if self._wins(run, candidate, voters, leaders if is_disturbed else None):
                probe(run, candidate, random, is_short=True)
                self._outdate(run, candidate, voters, leaders)
                self.spread(run, candidate)
                break
            has_begun = False
            others = [one for one in members if one not in voters]  # a leader may ignore candidates
            self._voters = self._reached = voters = [others[0] if others and one in leaders else one for one in voters]
        return True

    def _outdate(self, start: SampledRun, leader: int, voters: Collection[int], deposed: list[int]) -> None:
        """In side branches, let the new *leader* commit a command among its *voters*. The others are behind then.

        Clients read from those that still lead. If the leader can compact its log, it does so and reaches everybody.
        """
        shapes: list[Any] = [self.table.shape(state) for state in start.states]
        for old in (one for one in deposed if shapes[one].role == "leader" and "reads" in self.budgets):
            try_local_events(self._committed(start, leader, {*voters} - {old}), old, self.random)
        if "compact" in start.rules.places and len(voters) < len(self._members):
            self._compact_repeatedly(start, leader, voters)

    def _compact_repeatedly(self, run: SampledRun, leader: int, voters: Collection[int]) -> None:
        """Let *leader* commit, compact and send, up to three times. Only the last exchange runs to its end."""
        for left in reversed(range(self.random.choice((1, 2, 3)))):
            run = self._committed(run, leader, voters)
            if not (run.happen(leader, "compact") and run.happen(leader, self._guide.heartbeat)):
                return
            self._settle(run, self._servers, self.random.choice((1, 2, 3)) if left else MOST_WAVES)

    def _committed(self, start: SampledRun, leader: int, group: Collection[int]) -> SampledRun:
        """Return a copy of *start* in which *leader* has sent a command to *group*."""
        run = start.fork()
        run.sent = [*start.sent]
        if run.happen(leader, self._guide.demands[0]):
            self._settle(run, group)
        return run

    def _settle(self, run: SampledRun, group: Collection[int], waves: int = MOST_WAVES) -> None:
        for _ in range(waves):
            if not self.wave(run, group):
                return

    def _disturb(self, run: SampledRun, candidate: int, voters: Collection[int], leaders: list[int]) -> None:
        """Let things happen to the *voters* while the requests of *candidate* are on their way.

        First *leaders* send a heartbeat, so the voters have a reason to refuse. Then a voter may restart, or an old
        message of its own may reach the candidate and bring an answer. Either can make it forget that reason.
        """
        guide, random, stimuli = self._guide, self.random, self.table.stimuli
        requests, run.sent = run.sent, []
        for leader in leaders:
            run.happen(leader, guide.heartbeat)
            backers = {leader, *voters} - {candidate}
            if self.wave(run, backers):
                self.wave(run, backers)
        for voter in (one for one in voters if one != candidate):
            old = [one for one in (*run.flight, *run.arrived) if stimuli[one][:2] == (candidate, voter)]
            if random.random() < 0.35 and run.happen(voter, guide.crash):
                run.happen(voter, guide.restart)
            elif old:
                run.sent.clear()
                for message in random.sample(old, min(len(old), 3)):
                    run.deliver(message, self.choice())
                self.wave(run, (voter,))
            run.happen(voter, guide.expire)
        run.sent = requests

    def _hand_over(self, run: SampledRun, leader: int, successor: int) -> bool:
        """Let *leader* transfer its leadership, until *successor* stands. Return False if it does not."""
        if not run.happen(leader, f"transfer to {self.table.actors[successor]}"):
            return False
        for _ in range(MOST_WAVES):
            shape: Any = self.table.shape(run.states[successor])
            if shape.role != "follower" or not self.wave(run, (leader, successor)):
                return bool(shape.role != "follower")
        return False

    def _wins(self, run: SampledRun, candidate: int, voters: Collection[int], leaders: list[int] | None) -> bool:
        """Deliver the messages of an election until *candidate* leads. With *leaders*, the election is disturbed."""
        self.work(run, (candidate,))
        for _ in range(MOST_WAVES):
            shape: Any = self.table.shape(run.states[candidate])
            if shape.role == "leader":
                return True
            if shape.role == "candidate" and leaders is not None:
                self._disturb(run, candidate, voters, leaders)
                leaders = None
            if not self.wave(run, voters):
                break
        return False

    def unreached(self, actor: int, addressed: set[int]) -> Collection[int]:
        """Reach the same servers as before, or the voters, or all, or too few."""
        random = self.random
        if len(addressed) == 1 and len(self._members) > 2:
            self._reached = [*addressed, *(one for one in self._servers if random.random() < 0.6)]
        elif actor not in self._reached or random.random() < 0.45:
            others = [one for one in self._servers if one != actor and (one in addressed or one in self._members)]
            majority = random.sample(others, (len(others) + 1) // 2)
            voters = self._voters if actor in self._voters else majority
            few = majority[: len(majority) - 1]
            self._reached = [actor, *random.choice((voters, voters, majority, others, others, few, few))]
        return [one for one in self._servers if one not in self._reached]


def _freshness(shape: Any) -> tuple[int, int]:
    """Return the order in which voters prefer logs (Raft §5.4.1)."""
    return shape.log[-1] if shape.log else shape.base_term, shape.last_index
