"""Gives each test the markers of its tier, from the lists in this folder."""

from pathlib import Path

import pytest


def read_list(name):
    """Return the lines of the list *name*, without comments."""
    lines = Path(__file__).with_name(f"{name}.txt").read_text(encoding="utf-8").splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def file_of(nodeid):
    return nodeid.partition("::")[0]


def names_of(nodeid):
    """Return every name by which a list can select a test: its case, its function, its file and its folders."""
    file = Path(file_of(nodeid))
    return {nodeid, nodeid.partition("[")[0], file.as_posix(), *(folder.as_posix() for folder in file.parents)}


class Tiers:
    """A plugin that sets the markers `slow`, `extended` and `smoke` before `-m` selects by them.

    A *long* test is slow, and never stands for its file. No other test takes its place, since that may be longer still.
    """

    def __init__(self, *, slow, extended, smoke, long=()):
        self.slow, self.extended, self.smoke, self.long = set(slow), set(extended), set(smoke), set(long)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items):
        slow_by_file = {}
        for item in items:
            names = names_of(item.nodeid)
            if names & self.slow or item.get_closest_marker("slow"):
                item.add_marker(pytest.mark.slow)
                slow_by_file.setdefault(file_of(item.nodeid), []).append(item)
            elif names & self.long:
                item.add_marker(pytest.mark.slow)
            elif names & self.extended:
                item.add_marker(pytest.mark.extended)
        for tests in slow_by_file.values():
            for item in [item for item in tests if names_of(item.nodeid) & self.smoke] or tests[:1]:
                if not names_of(item.nodeid) & self.long:
                    item.add_marker(pytest.mark.smoke)
