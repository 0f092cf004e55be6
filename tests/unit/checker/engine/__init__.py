"""Tests of `checker/engine`."""
