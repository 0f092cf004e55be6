"""Raft as a system that can be checked. No other folder of the checker knows Raft.

The modules here serve every Raft: `view` reads it, and `properties` has its promises. `features` has the table of what
a Raft can do, and `habits` that of its departures from the paper. `builtin/` runs the servers of `raftframe`, and
`mutants/` has their seeded bugs. `adapter/` runs a user's Raft. `validation/` checks a real cluster's event logs.
"""

CONTRACT = "application_contract"
"""The name of the property that `builtin/application_contract.py` checks."""
