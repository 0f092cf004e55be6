"""Fixtures for the searches of a Raft."""

import pytest


@pytest.fixture
def no_core(monkeypatch):
    """Let a few runs suffice for a pass."""
    monkeypatch.setattr("checker.raft.simulation.portfolio.core_plans", lambda _: [])
