"""Hints that a system can give the search without bounds about its events. All are optional."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping, Sequence
from random import Random

from checker.history import PossibleOrders
from checker.model.abilities import abilities_of
from checker.model.faults.socket_faults import REPAIR_NETWORK
from checker.model.faults.write_faults import DISK_MODES, FINISH_WRITE, REPAIR_DISK, REPEAT_START
from checker.model.preemption import PREEMPT
from checker.model.system import EventKind, State, Step, System
from checker.objects.runtimes.base import LOOP_TURN, TIMER
from checker.objects.world.network.calls import DEADLINE
from checker.runs.rules import RunGuide, RunRules
from checker.runs.run import Run


class Hints(RunGuide):
    """Describes the events of *system*. This class knows nothing of it; a subclass may know more.

    weights: how often the events of each budget begin a phase, compared with 1 for all others.
    write_kinds: the background events that complete a write.
    slow_disks_rate: the share of runs in which the writes of all actors lag behind, so that most crashes lose some.
    costly: the names of events that seldom matter, and for which a live node has to go back.
    redundant: those of them that random runs leave out, because another event does the same without going back.
    deadline_kinds: the events that fire timers with known deadlines.
    ticks: the other events that let time pass, each with the number of periods between two of them.
    tick_period_ms: the length of such a period, if the user has stated it.
    """

    weights: Mapping[str, float] = {"crashes": 0.3}  # an actor that is down does nothing
    write_kinds: Sequence[str] = ()
    slow_disks_rate = 0.5
    costly: Collection[str] = ()
    redundant: Collection[str] = ()
    deadline_kinds: Collection[str] = ()
    ticks: Mapping[str, int] = {}
    tick_period_ms: int | None = None

    def __init__(self, system: System) -> None:
        self.budgets: dict[str, list[EventKind]] = {}  # a kind without a budget stands alone
        self.start_faults: list[str] = []  # the events with which an SDK arms a fault for its next start
        for kind in system.local_kinds:
            if kind == PREEMPT:  # The run fires it.
                continue
            if kind.budget == REPEAT_START.budget:
                self.start_faults += [kind.name] * (kind.name != REPEAT_START.name)
            elif kind not in (REPAIR_DISK, REPAIR_NETWORK, *DISK_MODES):
                self.budgets.setdefault(kind.budget or kind.name, []).append(kind)
            if kind.name == FINISH_WRITE and kind.budget is None:
                self.background = self.write_kinds = (FINISH_WRITE,)
        if abilities_of(system)._pending_timers:
            self.deadline_kinds = {TIMER, DEADLINE}.difference(abilities_of(system)._events)
        if LOOP_TURN in self.budgets and abilities_of(system).has_threads:
            self.background = (*self.background, LOOP_TURN)  # or the next restart would hide most races

    def prompt_kinds(self, rules: RunRules) -> list[str]:
        """Return the `background` events, and those in which a node starts or continues without any delay."""
        free = (kind.name for kind in rules.kinds.values() if kind.budget is None)
        return [*dict.fromkeys((*self.background, *(name for name in free if name in ("start", LOOP_TURN))))]

    def follow_up(self, kind: EventKind) -> str | None:
        """Return the local event that often follows one of *kind* at the same actor, as a restart follows a crash."""
        return "restart" if kind.name == "crash" else None

    def preparations(self, kind: EventKind) -> Sequence[tuple[str, bool]]:
        """Return the local events that clear the way for an event of *kind*. Each comes with True if it should happen
        at all actors, and with False if only at those that take part in the phase.
        """
        return ()

    def forward_kind(self, run: Run, actor: int, name: str) -> str:
        """Return *name*. If the live node of *actor* would have to go back for it, return a similar event or none."""
        return name

    def is_worth_trying(self, name: str, state: State, random: Random) -> bool:
        """Decide whether to try the background event *name* at an actor in *state*."""
        return True

    def open_calls(self, history: Hashable) -> int:
        """Count the open calls of the monitor `linearizable`."""
        return len(history.open_calls) if type(history) is PossibleOrders else 0

    def repeats_requests(self, rules: RunRules) -> bool:
        """Check whether a random run may duplicate the messages of clients, and not only those of nodes."""
        return True

    def has_effect(self, before: State, step: Step) -> bool:
        """Check whether *step* seems to matter, apart from its messages. Minimising removes the others first."""
        return step.state is not before or bool(step.outputs)

    def plainer(self, name: str) -> Sequence[Sequence[str]]:
        """Return sequences of local events that a counterexample should have in place of *name*, if it fails so too."""
        return ()
