"""Mutants of etcd's raft that rules make: `python -m benchmarks.etcd_mutants`."""
