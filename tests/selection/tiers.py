"""Completes the markers that put each test into a tier.

docs/internals/testing.md says what each tier is for. All searches by several machines are `slow`, because `make test`
does not install Ray. A seeded bug needs a test that is not slow.

A test is `long` if CI has no time for it. On a slow machine, that is a test over 12 s, a case over 1.5 s beside a
cheaper one, or a test over 5 s that would stand for its file. Tests of releases, documents, browsers and several
machines are never long.
"""

from pathlib import Path

import pytest

TIERS = ("extended", "slow", "long", "cheapest")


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


def tiers_of(item):
    """Return the tiers that the markers of *item* name. A marker such as `slow_cases` names the ids of parameters."""
    case = item.callspec.id if hasattr(item, "callspec") else None
    marks = [mark.name for mark in item.iter_markers() if not mark.name.endswith("_cases") or case in mark.args]
    return {name.removesuffix("_cases") for name in marks}.intersection(TIERS)


class Tiers:
    """A plugin that sets the markers `slow`, `extended` and `smoke` before `-m` selects by them.

    A long test is slow, and never stands for its file. No other test takes its place, since that may be longer still.
    """

    def __init__(self, extended_scenarios):
        self.extended_scenarios = set(extended_scenarios)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items):
        slow_by_file = {}
        for item in items:
            tiers = tiers_of(item)
            if "slow" in tiers:
                slow_by_file.setdefault(file_of(item.nodeid), []).append(item)
            if tiers & {"slow", "long"}:
                item.add_marker(pytest.mark.slow)
            elif "extended" in tiers or names_of(item.nodeid) & self.extended_scenarios:
                item.add_marker(pytest.mark.extended)
        for tests in slow_by_file.values():
            for item in [item for item in tests if "cheapest" in tiers_of(item)] or tests[:1]:
                if "long" not in tiers_of(item):
                    item.add_marker(pytest.mark.smoke)
