"""Checks whether the events of a running cluster are a behaviour of Raft (docs/reference/recordings.md).

`files` reads the logs. `replay` repeats the events of our own servers with the protocol, and `etcd` those of etcd's
raft. `results` describes the first event that the protocol does not explain.
"""
