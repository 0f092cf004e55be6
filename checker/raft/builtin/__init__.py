"""The built-in Raft as a system that can be checked.

`system` runs the servers of `raftframe`, and `properties` has their promises. `recovery` checks that a cluster recovers
from faults. The modules `application*` check the application that runs on it.

This Raft has a system of its own. Through `RaftAdapter` alone, it would lose its model of the disk, and the modes
`threads` and `udp`. No search uses those modes: a real process cannot return to an earlier state, and each of its steps
is slow.
"""
