"""The tests that `raftframe maelstrom` of 0.6.0 has saved import this module."""

from checker.workloads.maelstrom import MaelstromTest as MaelstromTest
