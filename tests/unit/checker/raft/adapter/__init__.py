"""Tests of `checker/raft/adapter`."""
