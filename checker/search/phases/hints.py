"""Hints that a system can give the search without bounds about its events and states. All are optional."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence

from checker.history import PossibleOrders
from checker.model.system import ActorId, EventKind, State


class Hints:
    """Describes the events and states of a system. This class knows nothing of it; a subclass may know more.

    weights: how often the events of each budget begin a phase, compared with 1 for all others.
    background: the budgets, or else the names, of events that happen by themselves soon, such as a deferred write.
    periodic: the local events of timers that fire so often that they interrupt an exchange of messages.
    sampled_only: the budgets that complete searches leave at 0, because `permits` decides on their events.
    """

    weights: Mapping[str, float] = {"crashes": 0.3}
    background: Collection[str] = ()
    periodic: Sequence[str] = ()
    sampled_only: Collection[str] = ()

    def is_background(self, kind: EventKind) -> bool:
        """Check whether events of *kind* happen by themselves soon."""
        return (kind.budget or kind.name) in self.background

    def preparations(self, kind: EventKind) -> Sequence[tuple[str, bool]]:
        """Return the local events that clear the way for an event of *kind*. Each comes with True if it should happen
        at all actors, and with False if only at those that take part in the phase.
        """
        return ()

    def follow_up(self, kind: EventKind) -> str | None:
        """Return the local event that often follows one of *kind* at the same actor, as a restart follows a crash."""
        return "restart" if kind.name == "crash" else None

    def plainer(self, name: str) -> Sequence[Sequence[str]]:
        """Return sequences of local events that a counterexample should have in place of *name*, if it fails so too."""
        return ()

    def permits(self, states: Sequence[State], kind: EventKind, actor: int) -> bool:
        """Check whether an event of *kind*, which is `sampled_only`, may happen in *states* at the place *actor*.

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

    def is_setback(self, before: Hashable, after: Hashable) -> bool:
        """Check whether an actor whose shape changes so gives up something that others may rely on."""
        return False

    def classify(self, shapes: Sequence[Hashable]) -> tuple[Hashable, float]:
        """Return the kind of a global state whose actors have *shapes*, and its size. Small kinds come first."""
        return tuple(shapes), 0.0

    def situations(self, shapes: Sequence[Hashable]) -> Iterator[tuple[int, Hashable, float]]:
        """Yield coarse descriptions of the actors with *shapes*, each with the actor's place and a weight.

        Each situation gets time by its weight, however seldom it occurs. There should be some hundreds in all.
        """
        return ((place, shape, 1.0) for place, shape in enumerate(shapes))

    def expected_marks(self) -> Collection[str]:
        """Return the marks that the system can make. The report names those that no step has made."""
        return ()
