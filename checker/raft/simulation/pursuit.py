"""Pursues a broken rule of Figure 2 until a safety property fails.

A leader that commits too early loses an entry only if the right server is elected next, and most runs repair the
damage first. So a pursuit replays a run up to the step that breaks the rule, and continues with a few short terms.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from attrs import define

from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.leader_terms import ATTEMPTS, LeaderTermStrategy, freshness
from checker.raft.view import ServerView
from checker.runs.moves import Move
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from checker.simulation.variants import Variation

MOST_PREFIXES: Final = 16  # of one rule
CONFLICT_PRIORITY: Final = 4  # the pursuits that a run with conflicting logs gets before any other run
PATIENCE: Final = 60  # pursuits of one rule, after which its share is halved; a legal variation never leads anywhere
PHASES: Final = (1, 2, 4)
TERM_LENGTHS: Final = (0, 0, 1)
BLIND_RATE: Final = 0.15
SPREAD_RATE: Final = 0.5  # the messages of the offending step arrive first, as a wrong acknowledgement must
OLDEST_LOG_RATE: Final = 0.5  # the next leader has the oldest log that can win
RESTART_RATE: Final = 0.25  # the offending server then restarts, and forgets what it has not stored


def replay(run: Run, moves: Sequence[Move]) -> None:
    """Repeat *moves* in *run*, and end their cuts and holds. Only the messages of the last one wait for their turn."""
    for move in moves:
        run.take_sent()
        repeat_move(run, move)
    run.heal()


@define(eq=False)
class BrokenPrefix:
    """The moves of a run up to one that breaks a rule. Each pursuit lowers its `priority` by one."""

    variation: Variation
    moves: tuple[Move, ...]
    priority: int

    def pursue(self, rule: str, guide: RaftHints, run: Run) -> LeaderTermStrategy:
        """Apply the moves that break *rule* to *run*, and return the strategy that continues it."""
        replay(run, self.moves)
        return _Pursuit(guide, run, offender=self.moves[-1].actor, needs_restart=rule in guide.looking_ahead)


class _Pursuit(LeaderTermStrategy):
    def __init__(self, guide: RaftHints, run: Run, *, offender: int, needs_restart: bool) -> None:
        super().__init__(guide, run)
        self._offender = offender
        self._needs_restart = needs_restart  # a vote or an entry that is not stored does no harm without one
        self.lengths, self.blind_rate = TERM_LENGTHS, BLIND_RATE

    def sample_fault_phases(self) -> Sequence[int]:
        return (self.random.choice(PHASES),)

    def take_phases(self, count: int) -> None:
        if self.chance(SPREAD_RATE):
            self.flow((), len(self.run.sent), is_sure=True)
        if self._needs_restart:
            self.run.take_sent()  # the next message could make the server store what it is to lose
            self._restart(self._offender)
            self.drain()  # until a peer learns that its connection is reset, its RequestVote would be lost
        elif self.chance(RESTART_RATE):
            self._restart(self._offender)
        if self._needs_restart or self.chance(OLDEST_LOG_RATE):
            self._elect_oldest_log()
        super().take_phases(count)

    def _elect_oldest_log(self) -> None:
        """Let the servers campaign in the order of their logs, until one wins. It lacks what any leader can lack."""
        self.run.take_sent()
        self._start(self.actors)
        order = self.shuffled(self.actors)
        # Only a server of an earlier term can ask for a forgotten vote.
        order.sort(key=lambda server: (freshness(self.view(server)), self._needs_restart and self.view(server).term))
        for candidate in order:
            self._depose(candidate)
            newest_term = max(self.view(voter).term for voter in order)
            for _ in range(ATTEMPTS):
                if self._stand(candidate) and self._wins(candidate):
                    self._take_office(candidate)
                    return
                if self.view(candidate).term > newest_term:  # it has lost for its log
                    break


def _logs_conflict(views: Sequence[ServerView]) -> bool:
    newest = max(views, key=freshness).log
    ends = (view.log_end for view in views)
    return any(index > newest.base_index and not newest.has(index, term) for index, term in ends)


def _rank(prefix: BrokenPrefix) -> tuple[int, int]:
    return -prefix.priority, len(prefix.moves)


class Pursuits:
    """The runs that have broken each rule. It is true if there are any."""

    def __init__(self) -> None:
        self._prefixes: dict[str, list[BrokenPrefix]] = {}
        self._attempts: Counter[str] = Counter()

    def __bool__(self) -> bool:
        return bool(self._prefixes)

    def add(self, rule: str, variation: Variation, moves: Sequence[Move], views: Sequence[ServerView]) -> None:
        """Keep *moves*, which break *rule* and lead to *views*.

        A broken rule does most harm while logs conflict, because one of them will be overwritten.
        """
        known = self._prefixes.setdefault(rule, [])
        known.append(BrokenPrefix(variation, tuple(moves), CONFLICT_PRIORITY if _logs_conflict(views) else 0))
        known.sort(key=_rank)
        del known[MOST_PREFIXES:]

    def next(self) -> tuple[str, BrokenPrefix]:
        """Return the rule that was pursued least, and the most promising run that breaks it."""
        rule = min(self._prefixes, key=self._attempts.__getitem__)
        prefix = min(self._prefixes[rule], key=_rank)
        self._attempts[rule] += 1
        prefix.priority -= 1
        return rule, prefix

    def weight(self, rule: str) -> float:
        """Return the share of events that *rule* deserves, compared with 1 for another strategy."""
        return PATIENCE / (PATIENCE + self._attempts[rule])

    def on_success(self, rule: str) -> None:
        """Forget the runs that break *rule*. Later ones may show another bug, and get a smaller share."""
        if self._prefixes.pop(rule, None):
            self._attempts[rule] += PATIENCE
