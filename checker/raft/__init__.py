"""Raft as a system that can be checked. No other folder of the checker knows Raft.

`view` reads any Raft, and `features` has the table of what one can do.
`system` runs the servers of `raftframe`, `properties` has the promises of Raft, and `mutants/` the planted bugs.
`recovery` checks that a cluster recovers from faults. `validation/` checks the event logs of running clusters.
"""
