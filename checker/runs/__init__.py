"""A run is a list of moves, and `Run` applies them. A strategy or a scenario only chooses the next move."""

RECOVERS = "recovers"
"""The property that a system works again when the faults have ended."""

NO_BOUND = 1_000_000
"""The amount of a budget that has no bound."""

CLOCK_BUDGETS = frozenset({"time_jumps"})
"""Budgets that stay 0 unless bounds name them. Correct code may rely on clocks that do not jump."""
