"""Partial-order and symmetry reduction, computed from the engine's tables: fewer states, the same verdicts.

The arguments are in docs/internals/proofs.md. Read `normal.py` first: it defines the reduced space in plain Python.
"""
