"""Releases the cached syntax trees after each file of tests."""

import pytest

from .repository import tree


@pytest.fixture(autouse=True, scope="module")
def release_syntax_trees():
    """The trees are millions of objects. They would slow down each later test that scans the heap."""
    yield
    tree.cache_clear()
