"""Tests of `raftframe/clusters`."""
