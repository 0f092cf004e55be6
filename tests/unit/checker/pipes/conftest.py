"""Fixtures for the tests of programs."""

import math

import pytest

from checker.pipes.program import Program


@pytest.fixture
def time_out_only(monkeypatch):
    """Return a function that limits `timeout_s` to requests for these events. A busy machine may delay any other."""
    ask = Program.ask

    def limit(*events):
        def ask_patiently(self, request, timeouts=1):
            return ask(self, request, timeouts if any(f'"{event}"' in request for event in events) else math.inf)

        monkeypatch.setattr(Program, "ask", ask_patiently)

    return limit
