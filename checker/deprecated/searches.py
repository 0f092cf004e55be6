"""Old ways to ask for a search, in terms of today's `check`."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

from attrs import evolve, frozen

import checker
from checker.deprecated import NOTHING_STORED
from checker.errors import UsageError, did_you_mean, expect
from raftframe.deprecated.aliases import warn

ADVICE: Final = {
    "": "checker.check, whose default search proves what it can",
    "Ray": "checker.Distributed",
    "check_rising": "checker.explore.check_deepening",
}
LIMITS: Final = {
    "max_depth": "depth",
    "max_states": "states",
    "max_time_s": "time_s",
    "max_memory_bytes": "memory_bytes",
}
STRATEGIES: Final = {
    "checkpoint": "strategy=Full(Checkpoint(...))",
    "engine": "strategy=Distributed(workers, address)",
    "exact": "strategy=Full(ExactStates())",
    "graph": "strategy=Full(ExactStates(graph=True))",
    "order": "the default search, or strategy=RandomWalks(...)",
    "reduce": "strategy=Reduced(names), or strategy=Full() for none",
    "spill": "strategy=Full(Spill(...))",
    "walks": "strategy=RandomWalks(...)",
    "workers": "strategy=Reduced(workers=...), or the workers= of another strategy",
}


@frozen
class Ray:
    """The value of the keyword *engine* for the Ray cluster at `address`."""

    address: str | None = None


def with_old_search_keywords(check: Callable[..., checker.Report]) -> Callable[..., object]:
    """Return a `check` that also takes *reuse_steps*, and the keywords of `LIMITS` and `STRATEGIES`."""

    @functools.wraps(check)
    def call(*arguments: object, **keywords: Any) -> object:
        limits = {old: keywords.pop(old) for old in LIMITS if old in keywords}
        strategy = {old: keywords.pop(old) for old in STRATEGIES if old in keywords}
        for old, value in limits.items():
            warn(f"the keyword {old}= of check", f"limits=Limits({LIMITS[old]}=...)")
            keywords["limits"] = evolve(keywords.get("limits", checker.Limits()), **{LIMITS[old]: value})
        for old in strategy:
            warn(f"the keyword {old}= of check", STRATEGIES[old])
        if strategy and "strategy" in keywords:
            raise UsageError(f"strategy= replaces {'=, '.join(strategy)}=: give only strategy=")
        if strategy:
            keywords["strategy"] = _strategy(**strategy)
        if "reuse_steps" in keywords:
            warn("the keyword reuse_steps= of check", f"check without it: {NOTHING_STORED}")
        if keywords.pop("reuse_steps", False):
            return evolve(check(*arguments, **keywords), not_reused=NOTHING_STORED)
        return check(*arguments, **keywords)

    return call


def _strategy(*, order: str = "breadth", workers: int = 1, engine: str | Ray = "local", **how: Any) -> object:
    from checker.engine.spilling import Spill

    if order not in ("breadth", "depth"):
        raise UsageError(f"order is {order!r}; {did_you_mean(order, ('breadth', 'depth'))}")
    if not isinstance(engine, Ray) and engine not in ("local", "ray"):
        raise UsageError(f"engine is {engine!r}; {did_you_mean(engine, ('local', 'ray'))}")
    for name, kind in (("checkpoint", checker.Checkpoint), ("spill", Spill), ("walks", checker.RandomWalks)):
        if how.get(name) is not None:
            expect(name, how[name], kind)
    reduced = checker.Reduced(how.get("reduce"), workers)
    is_exact = how.get("exact") or how.get("graph")
    chosen = {
        "reduce": reduced.reductions and reduced,
        "exact or graph": is_exact and checker.Full(checker.ExactStates(bool(how.get("graph"))), workers),
        "checkpoint": how.get("checkpoint") and checker.Full(how["checkpoint"], workers),
        "spill": how.get("spill") and checker.Full(how["spill"], workers),
        "walks": how.get("walks") and evolve(how["walks"], workers=workers),
        "engine": engine != "local" and checker.Distributed(workers, getattr(engine, "address", None)),
    }
    given = [name for name, strategy in chosen.items() if strategy]
    if len(given) > 1:
        raise UsageError(f"{given[0]} and {given[1]} ask for different searches: leave one out")
    if given:
        return chosen[given[0]]
    return reduced if reduced.reductions is None else checker.Full(None, workers)


def check_rising(system: checker.System, *, bounds: checker.Bounds, max_time_s: float, **options: Any) -> Iterator[Any]:
    """Search within ever larger bounds for *max_time_s* in all."""
    from checker.explore import check_deepening

    return check_deepening(system, bounds=bounds, limits=checker.Limits(time_s=max_time_s), **options)


@frozen(kw_only=True)
class LocalReport:
    """The result of `local_pass`. `open` has the reason for each property that is not proven.

    `states` and `steps` are those of the search. `messages` and `combinations` are 0.
    """

    proven: tuple[str, ...]
    open: Mapping[str, str]
    closed: bool
    states: int
    messages: int = 0
    steps: int
    combinations: int = 0
    seconds: float


def local_pass(
    system: checker.System,
    *,
    properties: Iterable[Any] = (),
    max_steps: int = 200_000,
    max_combinations: int = 1_000_000,
    **space: Any,
) -> LocalReport:
    """Return which of *properties* hold for every schedule, by the default search. *space* is passed to `check`.

    Nothing is proven if the search needs more than *max_combinations* states or *max_steps* distinct steps.
    """
    from checker.model.properties import as_property
    from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR, UNCHANGED_INPUT

    checked = [as_property(one) for one in properties]
    limits = checker.Limits(states=max_combinations)
    report = checker.check(system, properties=checked, stop_at_first=False, limits=limits, **space)
    names = [NO_HANDLER_ERROR, DETERMINISTIC_STEP, UNCHANGED_INPUT, *(one.name for one in checked)]
    closed = report.complete and report.distinct_steps <= max_steps
    reasons = {} if closed else dict.fromkeys(names, "the search reached a limit")
    reasons |= {one.property: one.reason for one in report.violations}
    return LocalReport(
        proven=tuple(name for name in names if name not in reasons),
        open=reasons,
        closed=closed,
        states=report.states,
        steps=report.distinct_steps,
        seconds=report.seconds,
    )
