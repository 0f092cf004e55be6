"""Tests of `checker/simulation`."""
