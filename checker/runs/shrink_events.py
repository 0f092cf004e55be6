"""Removes the requests, faults and timers that a failing run does not need, each with all that it has caused.

`checker.runs.rescheduling` decides on the deliveries. Progress is a run with fewer external events. It may have more
moves, as when a request completes once its timeout is gone.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from random import Random
from typing import Final

from attrs import evolve

from checker.model.faults.write_faults import armed_by, arming_kind
from checker.model.system import Local
from checker.runs.moves import Move
from checker.runs.rescheduling import Rescheduler, RunSchedule
from checker.runs.shrink import LONG, AttemptResult, with_joined_waits

MOST_GROUPS: Final = 8  # a smaller share of the events is not worth an attempt
MOST_WRITES: Final = 6  # of one event, by which a fault moves when that event goes
EDITS_PER_MOVE: Final = 4  # that are tried without a gain, for each move beyond `LONG`


class EventShrinker:
    """Shrinks the failing *schedule* until *is_over*. *attempt* replays a run, and keeps the shortest that fails."""

    def __init__(
        self, schedule: RunSchedule, attempt: Callable[[Rescheduler], AttemptResult], is_over: Callable[[], bool]
    ) -> None:
        self._best = self._latest = schedule
        self._attempt, self._is_over = attempt, is_over
        self._writes = 1  # of the event that has last moved a fault

    def remove_events(self) -> None:
        """Remove groups of events, and then stretches."""
        if self._consider(self._best):  # It records the delays.
            self._remove_head()
            if len(self._best.moves) > LONG:  # Most bugs need no delay, and without one most timeouts are impossible.
                self._consider(evolve(self._best, waiting=dict.fromkeys(self._best.waiting, ())))
            self._remove_groups(lambda event: event.kind.partition(" ")[0])
            self._remove_groups(lambda event: (event.actor, event.kind))
            self._remove_stretches()

    def perturb(self) -> None:
        """Make random edits in a long run, and keep those after which it fails.

        Its events depend on each other, as a request does on the timers of its retries. An edit that removes nothing
        may still end such a dependence.
        """
        random, futile = Random(0), 0
        if len(self._best.moves) <= LONG or not self._consider(self._best):
            return
        while futile < EDITS_PER_MOVE * (len(self._best.moves) - LONG) and not self._is_over():
            before = schedule = self._best
            for _ in range(random.randint(1, 3)):
                schedule = _edited(schedule, random)
            self._consider(schedule)
            futile = 0 if len(self._best.events) < len(before.events) else futile + 1
            if futile and len(self._best.moves) > len(before.moves):
                self._best = before

    def _consider(self, schedule: RunSchedule) -> bool:
        """Replay *schedule*. If it fails, keep it and return True."""
        if self._is_over():
            return False
        last_number = max((move.number for move in self._best.moves), default=0)
        rescheduler = Rescheduler(evolve(schedule, moves=with_joined_waits(schedule.moves)), last_number)
        taken, fails = self._attempt(rescheduler)
        self._latest = rescheduler.result(taken)
        if fails:
            self._best = self._latest
        return fails

    def _remove(self, events: Sequence[Move]) -> bool:
        """Try the run without *events*. If a fault then misses its write, aim it at an earlier one."""
        gone = {event.number for event in events}
        moves = [move for move in self._best.moves if move.number not in gone]
        if self._consider(evolve(self._best, moves=moves)):
            return True
        likely = [self._writes, *range(1, MOST_WRITES + 1)] if len(events) == 1 else [self._writes]
        for at, (fault, write) in ((at, armed) for at, move in enumerate(moves) if (armed := armed_by(move.kind))):
            for writes in dict.fromkeys(likely):
                if self._latest.faults != self._best.faults and (earlier := write - writes * len(events)) > 0:
                    moved = moves[at]._replace(event=Local(arming_kind(fault, earlier).name))
                    if self._consider(evolve(self._best, moves=[*moves[:at], moved, *moves[at + 1 :]])):
                        self._writes = writes
                        return True
        return False

    def _remove_head(self) -> None:
        """Keep only the last events, ever more of them. Such attempts are short, and most causes are recent."""
        events, count = self._best.events, 2
        while len(self._best.moves) > LONG and count <= len(events) // 2:
            gone = {event.number for event in events[:-count]}
            if self._consider(evolve(self._best, moves=[move for move in self._best.moves if move.number not in gone])):
                return
            count += 1 + count // 4

    def _remove_groups(self, group_of: Callable[[Move], object]) -> None:
        """Remove each large group of events, the largest first. The last event mostly shows the failure, and stays."""
        for group, _ in Counter(map(group_of, self._best.events)).most_common():
            events = self._best.events
            members = [event for event in events[:-1] if group_of(event) == group]
            if len(members) >= max(2, len(events) // MOST_GROUPS):
                self._remove(members)

    def _remove_stretches(self) -> None:
        """Go forwards through the events. Where one can go, remove as many of the following ones as possible.

        The longest stretch comes first, because it leaves the shortest attempt, and the causes of most failures are
        among the last events.
        """
        at = 0
        while at < len(self._best.events) and not self._is_over():
            if not self._remove(self._best.events[at : at + 1]):
                at += 1
                continue
            rest = self._best.events[at:]
            halves = [len(rest) >> shift for shift in range(1, len(rest).bit_length() - 1)]
            sizes = [*(len(rest) - half for half in halves[:0:-1]), *halves]
            any(self._remove(rest[:size]) for size in sizes)


def _edited(schedule: RunSchedule, random: Random) -> RunSchedule:
    """Remove a random event, or let all messages arrive before it, or let it happen earlier."""
    moves, waiting = [*schedule.moves], {**schedule.waiting}
    if places := [at for at, move in enumerate(moves) if schedule.is_external(move)]:
        at, edit = random.choice(places), random.choices(("remove", "wait", "hurry"), (3, 1, 1))[0]
        event = moves.pop(at)
        if edit == "wait":
            moves.insert(at, event)
            waiting[event.number] = ()
        elif edit == "hurry":
            moves.insert(max(0, at - int(at ** random.random())), event)
            waiting.pop(event.number, None)
    return evolve(schedule, moves=moves, waiting=waiting)
