"""The discoveries of a search: violations of properties, and states in which predicates hold."""

from __future__ import annotations

from attrs import Factory, define, frozen

from checker.model.describing.tracebacks import failure_kind


@frozen
class Discovery:
    """A violation, or a state where a predicate holds.

    It concerns the state with number `ordinal`. If `code` is set, it concerns the transition from that state by this
    action code. `reason` says what is wrong, and is None for a predicate. `depth` is the level of the state, or of the
    state after the transition; the initial state is at depth 1.
    """

    name: str
    ordinal: int
    code: int | None
    reason: str | None
    depth: int


@define
class Discoveries:
    """The first discovery of each property and predicate in one search.

    The predicates named in `stop_on` end the search when they hold. A violation ends it if `stop_at_first`. The
    monitors named in `silent` are no properties, so their violations are not recorded.
    """

    stop_on: frozenset[str] = frozenset()
    silent: frozenset[str] = frozenset()
    stop_at_first: bool = True
    by_name: dict[str, Discovery] = Factory(dict)

    def record(self, discovery: Discovery) -> None:
        """Keep *discovery* if it is the first of its property or predicate, or else of its kind of failure."""
        if discovery.name in self.silent:
            return
        first = self.by_name.setdefault(discovery.name, discovery)
        if not self.stop_at_first and (kind := failure_kind(discovery.reason)) != failure_kind(first.reason):
            self.by_name.setdefault(f"{discovery.name} [{kind}]", discovery)

    def ends_search(self, discovery: Discovery) -> bool:
        """Return True if *discovery* answers the question, so that the search need not continue."""
        return discovery.name in self.stop_on or (self.stop_at_first and discovery.reason is not None)

    @property
    def has_answer(self) -> bool:
        """Return True if one of the discoveries ends the search."""
        return any(map(self.ends_search, self.by_name.values()))

    @property
    def violations(self) -> list[Discovery]:
        """Return the violations, sorted by the depth at which they were found."""
        broken = (discovery for discovery in self.by_name.values() if discovery.reason is not None)
        return sorted(broken, key=lambda violation: violation.depth)
