"""The mutants as parameters of tests."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable

import pytest

from checker.raft.mutants import Mutant


def group_of(mutant: Mutant, groups: int) -> int:
    """Return the number of the group that *mutant* belongs to, if the mutants are divided into so many *groups*.

    The number depends only on the name, so a new mutant changes no test of the others.
    """
    return int.from_bytes(hashlib.sha256(mutant.name.encode()).digest()) % groups


def by_name(mutants: Iterable[Mutant]) -> pytest.MarkDecorator:
    """Return a mark that runs a test for each of *mutants*."""
    return pytest.mark.parametrize("mutant", [pytest.param(mutant, id=mutant.name) for mutant in mutants])
