"""Tests of `checker/engine/reductions`."""
