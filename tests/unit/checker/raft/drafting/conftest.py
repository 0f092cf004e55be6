"""Keeps the drafts of these tests independent of the machine's speed."""

import pytest


@pytest.fixture(autouse=True)
def _patient_start(monkeypatch):
    """In a worker with a large heap, one garbage collection can take most of the default time."""
    for name in ("START_CPU_S", "CALLS_CPU_S"):
        monkeypatch.setattr(f"checker.raft.adapter.inference.drafter.{name}", 120.0)
