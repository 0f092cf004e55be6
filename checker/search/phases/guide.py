"""What a system can tell the search without bounds about itself. All of it is optional."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from random import Random
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from checker.history import PossibleOrders
from checker.model.system import ActorId, EventKind, State, System
from checker.search.phases.phase import Style

if TYPE_CHECKING:
    from checker.search.phases.run import Run
    from checker.search.phases.steps import StepTable

RECOVERS = "recovers"
"""The property that a system works again when the faults have ended."""


class Inconclusive(Exception):
    """A test of recovery has no result, for instance because messages never cease."""


class Guide:
    """Steers the search without bounds. This class knows nothing of the system; a subclass may know more.

    weights: how often the events of each budget begin a phase, compared with 1 for all others.
    background: the budgets, or else the names, of events that happen by themselves soon, such as a deferred write.
    sampled_only: the budgets that complete searches leave at 0, because `permits` decides on their events.
    endings: the number of ways in which `recovery_problem` can end the faults; 0 if recovery is not checked.
    """

    weights: Mapping[str, float] = {"crashes": 0.3}
    background: Collection[str] = ()
    sampled_only: Collection[str] = ()
    endings: int = 0

    def is_background(self, kind: EventKind) -> bool:
        """Check whether events of *kind* happen by themselves soon."""
        return (kind.budget or kind.name) in self.background

    def style(self, table: StepTable, random: Random, focus: int) -> Style:
        """Draw the habits of a run. Its first late messages go to the actor at the place *focus* more often."""
        return Style(table, random, focus)

    def preparations(self, kind: EventKind) -> Sequence[tuple[str, bool]]:
        """Return the local events that clear the way for an event of *kind*. Each comes with True if it should happen
        at all actors, and with False if only at those that take part in the phase.
        """
        return ()

    def follow_up(self, kind: EventKind) -> str | None:
        """Return the local event that often follows one of *kind* at the same actor, as a restart follows a crash."""
        return "restart" if kind.name == "crash" else None

    def permits(self, run: Run, kind: EventKind, actor: int) -> bool:
        """Check whether an event of *kind*, whose budget is `sampled_only`, may happen now at the actor number *actor*.
        No message that was sent before such an event arrives after it.
        """
        return True

    def is_void(self, history: Hashable) -> bool:
        """Check whether a monitor in the state *history* has given up, because no real system has this run."""
        return False

    def open_calls(self, history: Hashable) -> int:
        """Return the number of calls for whose results a monitor in the state *history* waits."""
        return len(history.open_calls) if isinstance(history, PossibleOrders) else 0

    def shape(self, actor: ActorId, state: State) -> Hashable:
        """Return the part of *state* that tells kinds of states apart."""
        return state

    def classify(self, shapes: Sequence[Hashable]) -> tuple[Hashable, float]:
        """Return the kind of a global state whose actors have *shapes*, and its size. Small kinds come first."""
        return tuple(shapes), 0.0

    def situations(self, shapes: Sequence[Hashable]) -> Iterator[tuple[int, Hashable, float]]:
        """Yield coarse descriptions of the actors with *shapes*, each with the actor's place and a weight.

        Each situation gets time by its weight, however seldom it occurs. There should be some hundreds in all.
        """
        return ((place, shape, 1.0) for place, shape in enumerate(shapes))

    def recovery_problem(self, run: Run, ending: int) -> str | None:
        """End the faults of *run* in the way number *ending*. Return why it does not recover then, or None."""
        return None

    def needed_to_recover(self, kinds: Sequence[EventKind]) -> Collection[str]:
        """Return the budgets that must have no bound, if recovery is to be checked. The system has *kinds*."""
        return ()

    def expected_marks(self) -> Collection[str]:
        """Return the marks that the system can make. The report names those that no step has made."""
        return ()


@runtime_checkable
class SupportsGuide(Protocol):
    """Optional: a system that steers the search without bounds."""

    def guide(self) -> Guide:
        """Return the guide for this system."""


def guide_of(system: System) -> Guide:
    """Return the guide of *system*, or one that knows nothing of it."""
    return system.guide() if isinstance(system, SupportsGuide) else Guide()
