"""Tests of `checker/search`."""
