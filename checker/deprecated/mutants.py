"""The old names of planted bugs."""

from __future__ import annotations

import functools
from collections.abc import Callable
from types import ModuleType
from typing import Final

from raftframe.deprecated.aliases import warn

MUTANTS: Final = {
    "believes_receipts_by_index": "accepts_completions_by_index",
    "believes_receipts_of_earlier_terms": "accepts_completions_of_earlier_terms",
    "boasts_of_its_log": "claims_a_newer_log",
    "is_loyal_against_its_leader": "refuses_its_own_leader",
    "is_loyal_against_the_successor": "refuses_the_successor",
    "is_loyal_to_nobody": "sticks_to_no_leader",
}


def with_old_mutants(find_mutant: Callable[[str], object]) -> Callable[[str], object]:
    """Return a `find_mutant` that knows the old names."""

    @functools.wraps(find_mutant)
    def find(name: str) -> object:
        if name in MUTANTS:
            warn(f"the mutant {name}", MUTANTS[name])
        return find_mutant(MUTANTS.get(name, name))

    return find


def add_is_searchable(mutants: ModuleType) -> None:
    """Give `Mutant` the property `is_searchable`."""

    def is_searchable(_mutant: object) -> bool:
        warn("Mutant.is_searchable", "MUTANTS, all of which a search finds")
        return True

    mutants.Mutant.is_searchable = property(is_searchable)
