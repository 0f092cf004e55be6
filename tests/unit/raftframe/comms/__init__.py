"""Tests of `raftframe/comms`."""
