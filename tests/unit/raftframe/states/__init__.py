"""Tests of `raftframe/states`."""
