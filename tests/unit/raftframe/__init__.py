"""Tests of `raftframe`."""
