"""Steers the search without bounds through any Raft: by leader terms, and to a calm end."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from random import Random
from typing import Any, Final

from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.leader_terms import LeaderTermStrategy
from checker.raft.simulation.recheck import RECOVERY_CHECK, RecoveryCheck
from checker.raft.simulation.recovery import HASTY_TURNS, READ, RaftRecoveryCheck
from checker.raft.simulation.timing import TimeCheck, untimed_seed
from checker.runs.run import Run
from checker.simulation.guide import Stuck
from checker.simulation.recovery import ALL_DEMANDS, FaultEnding
from checker.simulation.strategy import RandomStrategy

GONE_RATE: Final = 0.5  # one server stays down in the last recovery check of a run
LASTING_EVERY: Final = 3  # of those checks; a whole minority keeps its faults instead, also after membership changes
LOSS_RATE: Final = 0.7  # the messages in flight are lost when the faults end
UP_TO_A_COMMAND: Final = 2  # demands: a leader commits its log, and replicates a further command


class RaftGuide(RaftHints):
    """The guide of a Raft."""

    portfolio = "checker.raft.simulation.portfolio:RaftPortfolio"

    def strategy(self, run: Run) -> RandomStrategy:
        """Draw the habits of a run of leader terms."""
        return LeaderTermStrategy(self, run)

    def draw_ending(self, random: Random, *, is_last: bool) -> FaultEnding:
        """Return an ending. The last one demands everything."""
        gone = random.randrange(len(self.reader.names)) if is_last and random.random() < GONE_RATE else None
        demands = ALL_DEMANDS if is_last else random.choice((1, UP_TO_A_COMMAND))
        loses_messages, seed = random.random() < LOSS_RATE, random.getrandbits(32)
        keeps_faults = gone is not None and seed % LASTING_EVERY == 0
        return FaultEnding(loses_messages, None if keeps_faults else gone, untimed_seed(seed), demands, keeps_faults)

    def plainest(self, ending: Any) -> Any:
        """Lose the old messages."""
        return ending._replace(loses_messages=True)

    def plainer_endings(self, ending: Any) -> Sequence[Any]:
        """Let every server come back."""
        return [*{ending._replace(gone=None, keeps_faults=False)} - {ending}]

    def renumber_ending(self, ending: Any, places: Mapping[int, int]) -> Any:
        """Let the same server stay down, if the smaller cluster has it."""
        return ending and ending._replace(gone=places.get(ending.gone))

    def describe_ending(self, ending: Any, stuck: Stuck) -> Mapping[str, str]:
        """Return the scenario line that repeats the test."""
        check = RecoveryCheck(
            gone=dict(enumerate(self.reader.names)).get(ending.gone),
            keeps_faults=ending.keeps_faults,
            loses_messages=ending.loses_messages,
            reads_at_followers=self.followers_answer_reads and READ in stuck.demand,
            is_strict=stuck.is_excused,
            seed=ending.seed,
        )
        return {RECOVERY_CHECK: str(check)}

    def recovery_problem(self, run: Run, ending: Any, *, is_hasty: bool = False) -> Stuck | None:
        """Demand a leader, commits, answers and equal logs."""
        turns = HASTY_TURNS if is_hasty else self.turns
        return RaftRecoveryCheck(self, run, ending, turns, self.time_check).problem()

    def time_check(self, run: Run, seed: int) -> TimeCheck | None:
        """Return the time check that *seed* selects, if the servers have clocks."""
        return None
