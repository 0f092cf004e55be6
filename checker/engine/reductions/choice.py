"""Chooses the reductions that are sound for a search."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from attrs import field, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.state_space import StateSpace

REDUCTIONS = ("dead", "confluent", "symmetry", "covered", "fused")

IN_A_QUEUE = {
    "covered": "in a queue, a message that never arrives blocks all later ones",
    "fused": "in a queue, a message that never arrives blocks all later ones",
}


@frozen
class ReductionChoice:
    """The reductions to use, and those that the caller wanted but that are unsound here, with the reason."""

    used: tuple[str, ...] = ()
    refused: Mapping[str, str] = field(factory=dict)

    def without(self, name: str, reason: str) -> ReductionChoice:
        """Return the same choice without the reduction *name*, which turned out to be unusable."""
        return ReductionChoice(tuple(one for one in self.used if one != name), {**self.refused, name: reason})


def choose_reductions(
    rules: StateSpace, wanted: Iterable[str] | None, *, max_depth: int | None, prunes: bool = False
) -> ReductionChoice:
    """Return those of *wanted* (None: all) that preserve every verdict. *prunes* is true if the search prunes states.

    Raises UsageError for an unknown name.
    """
    names = REDUCTIONS if wanted is None else tuple(wanted)
    for name in names:
        if name not in REDUCTIONS:
            raise UsageError(f"there is no reduction {name!r}; {did_you_mean(name, REDUCTIONS)}")
    refused: dict[str, str] = {}
    for name in REDUCTIONS:
        reason = _objection(rules, name, max_depth=max_depth, prunes=prunes)
        if name in names and reason is not None:
            refused[name] = reason
    return ReductionChoice(tuple(name for name in REDUCTIONS if name in names and name not in refused), refused)


def _objection(rules: StateSpace, name: str, *, max_depth: int | None, prunes: bool) -> str | None:
    has_queues = rules.network_rules.is_ordered
    if has_queues and name in IN_A_QUEUE:
        return IN_A_QUEUE[name]
    if (name == "confluent" or (name == "dead" and has_queues)) and max_depth is not None:
        return "deliveries that are taken at once would not count for max_depth"
    if name == "fused" and max_depth is not None:
        return "events that are taken at once would not count for max_depth"
    if name == "symmetry" and not abilities_of(rules.system).rename:
        return "the system has no method `rename`, which says how actors are interchanged"
    if name == "symmetry" and prunes:
        return "pruning may treat symmetric states differently"
    return None
