"""The built-in Raft as a system that can be checked.

`system` runs the servers of `raftframe`, and `properties` has their promises. `recovery` checks that a cluster recovers
from faults. The modules `application*` check the application that runs on it.
"""
