"""Plain random runs: the simulator that a team would write for its own Raft.

A run samples its kinds of events with their weights, and its rates of delay and reordering. After each event it
delivers all messages, or a few. It knows only that commands go to a leader, and that a cluster without one needs a
timeout. So it reaches states that the other strategies avoid by design.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.strategy import RaftStrategy
from checker.runs.run import Run
from checker.simulation.strategy import MOST_OLD

ALWAYS: Final = ("timeouts", "heartbeats", "commands")
AT_LEADERS: Final = ("heartbeats", "commands", "transfers", "changes", "reports")
LINKS, OLD_MESSAGES = "links", "old messages"
ENABLED_RATE: Final = 0.4  # a run has the events of a budget
DUPLICATES_RATE: Final = 1 / 3  # the old messages of a run include duplicates
NO_CAMPAIGN_RATE: Final = 1 / 3  # a cluster without a leader gets any event, and not a timeout
AT_LEADER_RATE: Final = 0.25  # an event that any server has is aimed at a leader
OLD_MESSAGE_RATES: Final = (0.1, 0.5, 1.0)  # an old message arrives with the others


class PlainStrategy(RaftStrategy):
    """Chooses the moves of one plain random run."""

    def __init__(self, guide: RaftHints, run: Run) -> None:
        super().__init__(guide, run)
        random = self.random
        names = [LINKS, OLD_MESSAGES, *(name for name in self.names if name in ALWAYS or self.chance(ENABLED_RATE))]
        self._bag = [name for name in names for _ in range(random.choice((1, 2, 4)))]
        self._repeats = self.chance(DUPLICATES_RATE)

    def sample_fault_phases(self) -> Sequence[int]:
        """Return the length of the run. Recovery is tested at its end."""
        return (self.random.choice((15, 30, 60)),)

    def take_phases(self, count: int) -> None:
        """Take *count* events, each with its messages."""
        for _ in range(count):
            if self.aim_rate and self.chance(self.aim_rate):
                self.write_faults.aim_anywhere()
            self._take_event()
            self.spread()

    def _take_event(self) -> None:
        run, random, leaders = self.run, self.random, self.leaders()
        name = random.choice(self._bag) if leaders or self.chance(NO_CAMPAIGN_RATE) else "timeouts"
        if name == LINKS:
            self.change_links()
        elif name == OLD_MESSAGES:
            share = random.choice(OLD_MESSAGE_RATES)
            for packet in (*run.flight, *([*run.arrived][-MOST_OLD:] if self._repeats else ())):
                if self.chance(share) and run.deliver(packet):
                    self.work(packet.target)
        elif self.budgets[name]:
            is_aimed = leaders and (name in AT_LEADERS or self.chance(AT_LEADER_RATE))
            self.begin_at(random.choice(leaders if is_aimed else self.actors), random.choice(self.budgets[name]))
        else:
            self.disconnect_any()
