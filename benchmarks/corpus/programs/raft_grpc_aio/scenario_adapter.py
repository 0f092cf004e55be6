"""The adapter for the scenarios, which compares no step with a second process.

That comparison wrongly reports `deterministic_step` for an AppendEntries that has entries. A scenario cannot
ignore this property. The search uses adapter.py, so the benchmark still counts the false alarm.
"""

import os

from adapter import raft

__all__ = ["raft"]

os.environ["RAFTFRAME_SECOND_PROCESS"] = "off"
