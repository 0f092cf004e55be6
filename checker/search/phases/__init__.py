"""The search without bounds: complete searches of growing bounds, and sampled runs that take whole phases at a time."""

RECOVERS = "recovers"
"""The property that a system works again when the faults have ended."""

CLOCK_BUDGETS = frozenset({"time_jumps"})
"""Budgets that stay 0 unless bounds name them. Correct code may rely on clocks that do not jump."""
