"""The idioms, and the node that runs one."""

from __future__ import annotations

import inspect

import pytest

from .idioms import in_objects, on_disk, outside_objects, unique_values

IDIOMS = {
    name: function
    for module in (in_objects, outside_objects, on_disk, unique_values)
    for name, function in vars(module).items()
    if inspect.isfunction(function) and function.__module__ == module.__name__ and not name.startswith("_")
}
QUICK = (
    *("weak_set", "pool_submit", "module_that_a_step_imports", "stale_cache", "context_variable"),
    "write_that_is_not_flushed",
)
# One idiom leaves a temporary file to its finalizer, which warns in a real process too.
ALLOWS_CLEANUP = pytest.mark.filterwarnings("ignore:Implicitly cleaning up:ResourceWarning")


class Subject:
    """Uses an idiom. `seen` has what it has counted since its start."""

    def __init__(self, idiom):
        self._add, self._count = idiom()
        self.seen = ()

    def add(self):
        self._add()

    def look(self):
        self.seen += (self._count(),)
