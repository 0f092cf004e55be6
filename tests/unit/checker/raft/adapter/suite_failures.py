"""Selects the failures of a suite run."""

from __future__ import annotations


def failures_of(results):
    return {name: [failure.check for failure in result.failures] for name, result in results.items() if not result.ok}
