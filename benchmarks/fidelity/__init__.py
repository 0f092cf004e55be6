"""Runs CPython's own tests for real and inside a simulated node without faults, and compares. See README.md."""
