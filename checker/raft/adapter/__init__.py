"""Turns any system that implements Raft into one that the scenario language, Raft's properties and the pages know.

`system.py` has `RaftAdapter`, and `arguments.py` the record of its arguments. `variants.py` makes the user's system,
and `reading/` reads its servers and messages. `probes.py` keeps the measurements: `facts.py` measures the timers, and
`trial.py` tests an adapter before its Raft is judged. `steps.py` takes the steps, and `bookkeeping.py` adds
what the servers do not show. `properties.py` has Raft's promises, and `rules.py` figure 2 of the paper. `builtin.py`
adapts raftframe's own Raft. docs/guides/your_raft.md is the guide.
"""

from __future__ import annotations

from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.system import RaftAdapter

__all__ = ["AdapterError", "RaftAdapter"]
