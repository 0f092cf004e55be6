"""The output formats of `raftframe run` and `raftframe check`."""
