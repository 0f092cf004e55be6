"""Tests of `raftframe/client`."""
