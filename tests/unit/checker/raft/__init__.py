"""Tests of `checker/raft`."""
