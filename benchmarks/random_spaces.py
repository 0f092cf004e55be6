"""Random systems with large state spaces. They test the default search on systems that nobody has chosen."""

from __future__ import annotations

import random
from collections.abc import Hashable, Iterator, Mapping
from functools import partial
from itertools import count

from attrs import frozen

from checker import Bounds, Full, Limits, Report, check
from checker.model.system import ActorId, Deliver, Event, EventKind, Send, State, Step

FEWEST_STATES, MOST_STATES = 500_000, 5_000_000
MOST_TICKS = 12
FIRST_SEED = 4_000  # the rules of the default search were tuned on the seeds below


@frozen
class RandomActors:
    """Actors whose steps are random, but the same on every call. A message causes only smaller ones, so runs end.

    A message is ignored with the probability *ignored*. With *rising*, local states never fall, like terms.
    """

    seed: int
    actors: tuple[int, ...]
    states: int
    messages: int
    ignored: float
    rising: bool
    local_kinds: tuple[EventKind, ...] = (EventKind("tick", "ticks"),)

    def initial(self, actor: ActorId) -> int:
        """Return 0."""
        return 0

    def step(self, actor: ActorId, state: State, event: Event) -> Step:
        """Return a random state, and up to two messages."""
        assert isinstance(state, int)
        chance = random.Random(f"{self.seed} {actor} {state} {event}")
        below = event.message if isinstance(event, Deliver) else self.messages
        assert isinstance(below, int)
        if isinstance(event, Deliver) and chance.random() < self.ignored:
            return Step(state)
        many = chance.choice((0, 1, 1, 2)) if below else 0
        sends = tuple(Send(chance.choice(self.actors), chance.randrange(below)) for _ in range(many))
        after = min(state + chance.randrange(3), self.states - 1) if self.rising else chance.randrange(self.states)
        return Step(after, sends)


@frozen
class AlikeActors(RandomActors):
    """Random actors that all step alike. They send to the sender of a message, or to all others."""

    def step(self, actor: ActorId, state: State, event: Event) -> Step:
        """Return the step of actor 0, with other targets."""
        step = super().step(0, state, Deliver(0, event.message) if isinstance(event, Deliver) else event)
        others = [one for one in self.actors if one != actor]
        targets = [event.source] if isinstance(event, Deliver) else others
        return Step(step.state, tuple(Send(target, send.message) for send in step.sends for target in targets))

    def rename(self, thing: Hashable, names: Mapping[ActorId, ActorId]) -> Hashable:
        """Return *thing*: states and messages contain no names."""
        return thing


def are_numbers(states: Mapping[ActorId, Hashable]) -> bool:
    """Check an invariant that reads every local state, and always holds."""
    return all(isinstance(state, int) for state in states.values())


def random_search(seed: int, ticks: int) -> partial[Report]:
    """Return the search of a random system with a bound on *ticks*. Every fourth system is symmetric."""
    chance = random.Random(seed)
    system = (AlikeActors if seed % 4 == 2 else RandomActors)(
        seed,
        actors=tuple(range(chance.randint(2, 5))),
        states=chance.choice((3, 10, 30, 100, 1_000)),
        messages=chance.randint(2, 6),
        ignored=chance.choice((0.0, 0.4, 0.8)),
        rising=chance.random() < 0.5,
    )
    network = chance.choice(("unordered", "unordered", "fifo", "ever-sent"))
    properties = chance.choice(([], [are_numbers]))
    return partial(check, system, properties=properties, bounds=Bounds({"ticks": ticks}), network=network)


def random_searches() -> Iterator[tuple[str, partial[Report]]]:
    """Yield searches with their names, without end. Each has the smallest bound that makes its space large."""
    for seed in count(FIRST_SEED):
        for ticks in range(1, MOST_TICKS + 1):
            search = random_search(seed, ticks)
            report = search(strategy=Full(), limits=Limits(states=MOST_STATES))
            if report.states >= FEWEST_STATES:
                if report.complete:
                    kind = ", symmetric" if isinstance(search.args[0], AlikeActors) else ""
                    yield f"{seed}, {search.keywords['network']}{kind}", search
                break
