"""Tests of `checker/engine/spilling`."""
