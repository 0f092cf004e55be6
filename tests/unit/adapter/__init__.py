"""Tests of `RaftAdapter` and the portable suite."""
