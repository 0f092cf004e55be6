"""Tests of `raftframe/storage`."""
