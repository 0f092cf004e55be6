"""Tests of `checker/raft/validation`."""
