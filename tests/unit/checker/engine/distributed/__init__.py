"""Tests of `checker/engine/distributed`."""
