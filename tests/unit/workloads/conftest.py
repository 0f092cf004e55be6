"""Fixtures of the tests of workloads."""

from tests.unit.commands.conftest import call

__all__ = ["call"]
