"""Tests of `checker/model/determinism`."""
