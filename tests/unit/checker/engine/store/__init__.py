"""Tests of `checker/engine/store`."""
