"""Tests of `checker/pipes`."""
