"""Tests of `checker/raft/drafting`."""
