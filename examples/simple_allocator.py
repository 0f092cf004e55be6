"""Clients that share resources: each gets what it asks for in the end, under weak and strong fairness.

A client asks for some resources, gets them together or one by one, and returns them. This restates
`SimpleAllocator.tla` of the TLA+ examples, which publish 400 states for three clients and two resources. There is no
network, so the whole system is one actor.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import combinations

from attrs import field, frozen

from checker import ActorId, AlwaysEventually, Event, EventKind, LeadsTo, Local, Predicate, State, Step, Strength

Resources = frozenset[int]


@frozen(cache_hash=True)
class Allocation:
    """For each client, the resources that it still waits for, and those that it holds."""

    wanted: tuple[Resources, ...]
    held: tuple[Resources, ...]

    def with_client(self, client: int, wanted: Resources, held: Resources) -> Allocation:
        """Return the allocation after one client's part has changed."""
        parts = (self.wanted, wanted), (self.held, held)
        return Allocation(*((*old[:client], new, *old[client + 1 :]) for old, new in parts))


@frozen
class SimpleAllocator:
    """The system, with *clients* clients. `return` gives everything back, `return some` only a part."""

    clients: int = 3
    resources: Resources = frozenset({1, 2})
    actors: tuple[str, ...] = ("allocator",)
    local_kinds: tuple[EventKind, ...] = field(init=False)

    @local_kinds.default
    def _kinds(self) -> tuple[EventKind, ...]:
        verbs = ("request", "allocate", "return", "return some")
        return tuple(EventKind(f"{verb} {client}") for client in range(self.clients) for verb in verbs)

    @property
    def fairness(self) -> Mapping[str, Strength]:
        """Clients return what they hold, and are served if they could be again and again."""
        strengths: dict[str, Strength] = {"return": "weak", "allocate": "strong"}
        return {kind.name: strengths.get(kind.name.rpartition(" ")[0], "none") for kind in self.local_kinds}

    def initial(self, actor: ActorId) -> State:
        """Return the state in which nobody wants anything."""
        nothing = (Resources(),) * self.clients
        return Allocation(nothing, nothing)

    def step(self, actor: ActorId, state: State, event: Event) -> tuple[Step, ...] | None:
        """Return one step for each set of resources that the event can be about, or None if there is none."""
        assert isinstance(state, Allocation)
        assert isinstance(event, Local)
        verb, _, client = event.kind.rpartition(" ")
        changes = self._changes(state, verb, int(client))
        steps = [
            Step(state.with_client(int(client), wanted, held), choice=" ".join(map(str, sorted(some))))
            for some, wanted, held in changes
        ]
        return tuple(steps) or None

    def _changes(self, state: Allocation, verb: str, client: int) -> Iterator[tuple[Resources, Resources, Resources]]:
        """Yield the resources in question, and then what the client wants and holds."""
        wanted, held = state.wanted[client], state.held[client]
        match verb:
            case "request" if not wanted and not held:
                yield from ((some, some, held) for some in _parts(self.resources))
            case "allocate":
                free = self.resources.difference(*state.held)
                yield from ((some, wanted - some, held | some) for some in _parts(free & wanted))
            case "return" if held:
                yield held, wanted, Resources()
            case "return some":
                yield from ((some, wanted, held - some) for some in _parts(held) if some != held)


def _parts(resources: Resources) -> Iterator[Resources]:
    """Yield every set that is not empty and has only these resources."""
    sizes = range(1, len(resources) + 1)
    return (frozenset(some) for size in sizes for some in combinations(sorted(resources), size))


def _condition(name: str, holds: Callable[[Allocation], bool]) -> Predicate:
    return Predicate(name, lambda states, _history: holds(states["allocator"]))


def clients_will_obtain(client: int, resource: int) -> LeadsTo:
    """Return the property that *client* gets *resource* whenever it wants it."""
    return LeadsTo(
        _condition(f"client {client} wants {resource}", lambda state: resource in state.wanted[client]),
        _condition(f"client {client} holds {resource}", lambda state: resource in state.held[client]),
    )


def is_satisfied_again(client: int) -> AlwaysEventually:
    """Return the property that *client* has all that it wants, again and again."""
    return AlwaysEventually(_condition(f"client {client} is satisfied", lambda state: not state.wanted[client]))


all_returned_again = AlwaysEventually(_condition("all returned", lambda state: not any(state.held)))
"""Does not hold: one client may ask before the other has returned everything."""

simple_allocator = SimpleAllocator()
