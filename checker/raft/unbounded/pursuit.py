"""Pursues a broken rule of Figure 2 until a safety property fails.

A leader that commits too early loses an entry only if the right server is elected next, and most runs repair the
damage first. So a pursuit replays a run up to the step that breaks the rule, and continues with a few short terms.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Sequence
from random import Random
from typing import Final, NamedTuple

from checker.raft.unbounded.hints import RaftHints
from checker.raft.unbounded.reigns import Reigns
from checker.runs.moves import Move
from checker.runs.run import SampledRun
from checker.search.phases.variants import Variation

MOST_PREFIXES: Final = 16  # of one rule; the newest are kept
PATIENCE: Final = 60  # pursuits of one rule, after which its share is halved; a legal variation never leads anywhere
PHASES: Final = (2, 4, 4, 8)
TERM_LENGTHS: Final = (0, 0, 1)
BLIND_RATE: Final = 0.15
SPREAD_RATE: Final = 0.5  # the messages of the offending step arrive first, as a wrong acknowledgement must
RESTART_RATE: Final = 0.25  # the offending server then restarts, and forgets what it has not stored


class BrokenPrefix(NamedTuple):
    """The moves of a run up to one that breaks a rule."""

    variation: Variation
    moves: tuple[Move, ...]

    def pursue(self, guide: RaftHints, run: SampledRun) -> Reigns:
        """Apply the moves to *run*, and return the style that continues it."""
        for move in self.moves:
            run.sent.clear()
            run.apply(move)
        return _Pursuit(guide, run, offender=self.moves[-1].actor)


class _Pursuit(Reigns):
    def __init__(self, guide: RaftHints, run: SampledRun, *, offender: int) -> None:
        super().__init__(guide, run)
        self._offender = offender
        self.lengths, self.blind_rate = TERM_LENGTHS, BLIND_RATE

    def draw_storms(self) -> Sequence[int]:
        return (self.random.choice(PHASES),)

    def take_phases(self, count: int) -> None:
        if self.chance(SPREAD_RATE):
            self.flow((), len(self.run.sent), is_sure=True)
        if self.chance(RESTART_RATE) and self.run.happen(self._offender, "crash"):
            self.run.happen(self._offender, "restart")
        super().take_phases(count)


class Pursuits:
    """The runs that have broken each rule. It is true if there are any."""

    def __init__(self) -> None:
        self._prefixes: dict[str, deque[BrokenPrefix]] = {}
        self._attempts: Counter[str] = Counter()

    def __bool__(self) -> bool:
        return bool(self._prefixes)

    def add(self, rule: str, variation: Variation, moves: Sequence[Move]) -> None:
        """Keep *moves*, of which the last breaks *rule*, unless they look like the replay of a pursuit."""
        known = self._prefixes.setdefault(rule, deque(maxlen=MOST_PREFIXES))
        if (variation, len(moves)) not in [(prefix.variation, len(prefix.moves)) for prefix in known]:
            known.append(BrokenPrefix(variation, tuple(moves)))

    def next(self, random: Random) -> tuple[str, BrokenPrefix]:
        """Return the rule that was pursued least, and the shorter of two runs that break it."""
        rule = min(self._prefixes, key=self._attempts.__getitem__)
        self._attempts[rule] += 1
        return rule, min(random.choices(self._prefixes[rule], k=2), key=lambda prefix: len(prefix.moves))

    def weight(self, rule: str) -> float:
        """Return the share of events that *rule* deserves, compared with 1 for another strategy."""
        return PATIENCE / (PATIENCE + self._attempts[rule])

    def on_success(self, rule: str) -> None:
        """Forget the runs that break *rule*. Later ones may show another bug, and get a smaller share."""
        if self._prefixes.pop(rule, None):
            self._attempts[rule] += PATIENCE
