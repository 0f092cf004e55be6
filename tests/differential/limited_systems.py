"""Random systems for reduced searches with limits."""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping
from typing import Any

from checker.engine.reductions.choice import REDUCTIONS
from checker.model.properties import Invariant
from checker.model.state_space import StateSpace
from checker.model.system import ActorId, Bounds, State

from .crashing_systems import draw_crashing
from .random_systems import draw_rules
from .symmetric_systems import draw as draw_alike

EACH: tuple[tuple[str, ...] | None, ...] = (*((name,) for name in REDUCTIONS), REDUCTIONS, None)


def draw(seed: int) -> dict[str, Any]:
    """Return what is asked of `check`: a random system of one of three sorts, and properties that may break."""
    if seed % 3 == 2:
        return _draw_alike(seed)
    rules, properties = (draw_rules, draw_crashing)[seed % 3](seed)
    return _asked(rules) | {"properties": properties}


def _asked(rules: StateSpace) -> dict[str, Any]:
    names = ("system", "bounds", "network", "blocked", "allow", "state_constraint")
    return {name: getattr(rules, name) for name in names}


def _draw_alike(seed: int) -> dict[str, Any]:
    """Three actors that are alike, so that symmetry is used, and numbers that they must not have at one time."""
    chance = random.Random(seed)
    forbidden = sorted(chance.randrange(3) for _ in range(3))

    def numbers(_actor: ActorId, state: State) -> Hashable:
        assert isinstance(state, tuple)
        return state[0]

    def never(views: Mapping[ActorId, int], _history: object) -> str | None:
        return "forbidden numbers" if sorted(views.values()) == forbidden else None

    network = chance.choice(("unordered", "ever-sent"))
    properties = (Invariant("numbers", never, view=numbers),)
    return {"system": draw_alike(seed), "bounds": Bounds({"ticks": 2}), "network": network, "properties": properties}
