"""The search without bounds: complete searches of growing bounds, and sampled runs that take whole phases at a time."""

RECOVERS = "recovers"
"""The property that a system works again when the faults have ended."""
