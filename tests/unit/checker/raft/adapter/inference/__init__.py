"""Tests of `checker/raft/adapter/inference`."""
