"""Tests of `checker/engine/tables`."""
