"""Tests of `checker/workloads/maelstrom`."""
