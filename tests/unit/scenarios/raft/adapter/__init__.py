"""Tests of `scenarios/raft/adapter`."""
