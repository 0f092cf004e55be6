"""Proofs of properties without a search."""
