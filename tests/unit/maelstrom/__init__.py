"""Tests of `raftframe maelstrom`."""
