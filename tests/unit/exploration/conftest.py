"""Fixtures for the tests of searches."""

import pytest

from checker.search.phases import search


@pytest.fixture
def time_for_three_runs(monkeypatch):
    """Let three runs be enough for a pass, and the time of a search end behind them, however busy the machine is."""
    take_turn = search._UnboundedSearch._take_turn

    def take_turn_and_count(self):
        result = take_turn(self)
        if self._tally().runs >= search.LEAST_RUNS:
            self._time_s = 0.0
        return result

    monkeypatch.setattr(search, "LEAST_RUNS", 3)
    monkeypatch.setattr(search._UnboundedSearch, "_take_turn", take_turn_and_count)
