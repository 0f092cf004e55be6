"""Tests of `checker/raft/simulation`."""
