"""Random systems whose actors are interchangeable."""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping

from attrs import frozen

from checker.model.system import ActorId, Deliver, Event, EventKind, Send, State, Step


@frozen
class Alike:
    """Three actors that all step alike, as drawn. A state is a number and a friend; a message can only cause smaller
    ones.
    """

    table: Mapping[Hashable, tuple[int, tuple[tuple[str, int], ...]]]
    actors: tuple[str, ...] = ("a", "b", "c")
    local_kinds: tuple[EventKind, ...] = (EventKind("tick", "ticks"),)

    def initial(self, actor: ActorId) -> State:
        """Nobody has a friend yet."""
        return 0, None

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Return who sent the last message is the new friend."""
        assert isinstance(state, tuple)
        number, friend = state
        if isinstance(event, Deliver):
            after, sends = self.table[number, event.message]
            return Step((after, event.source), self._sent(sends, actor, event.source))
        after, sends = self.table[number, "tick"]
        return Step((after, friend), self._sent(sends, actor, friend))

    def rename(self, thing: Hashable, names: Mapping[ActorId, ActorId]) -> Hashable:
        """The friend is another."""
        if isinstance(thing, tuple):
            return thing[0], None if thing[1] is None else names[thing[1]]
        return thing

    def _sent(self, sends: tuple[tuple[str, int], ...], me: ActorId, friend: ActorId) -> tuple[Send, ...]:
        found: list[Send] = []
        for to, message in sends:
            targets = [friend] if to == "friend" else [one for one in self.actors if one != me]
            found += [Send(target, message) for target in targets if target is not None]
        return tuple(found)


def draw(seed: int) -> Alike:
    """A system of actors that are alike."""
    chance = random.Random(seed)
    table: dict[Hashable, tuple[int, tuple[tuple[str, int], ...]]] = {}
    for number in range(3):
        for event, limit in ((0, 0), (1, 1), (2, 2), ("tick", 3)):
            many = chance.choice((0, 1, 1)) if limit else 0
            sends = tuple((chance.choice(("friend", "all")), chance.randrange(limit)) for _ in range(many))
            table[number, event] = chance.randrange(3), sends
    return Alike(table)
