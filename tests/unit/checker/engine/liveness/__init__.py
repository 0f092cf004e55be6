"""Tests of `checker/engine/liveness`."""
