"""Tests of `checker/workloads`."""
