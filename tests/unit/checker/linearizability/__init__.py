"""Tests of `checker/linearizability`."""
