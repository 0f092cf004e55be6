"""Tests of `scenarios/raft`."""
