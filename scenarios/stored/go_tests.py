"""Converts the description of a Go test that the SDK of 0.9.0 or earlier sends. Projects keep copies of the SDK."""

from __future__ import annotations

from typing import Any, Final

from checker.model.faults.table import FAULTS_AND_DEMANDS
from checker.model.faults.without import WITHOUT

_NO_FEATURES: Final = {*FAULTS_AND_DEMANDS, "guarded_commands", "forward_only", "ticks"}  # Every test has them.


def convert_description(described: dict[str, Any]) -> dict[str, Any]:
    """Return *described* as today's SDK sends it. The old `hashicorp.ApplicationSystem` lists demands as features."""
    if WITHOUT in described:
        return described
    if (raft := described["raft"]) is not None:
        raft = raft | {"features": [name for name in raft["features"] or () if name not in _NO_FEATURES]}
    return described | {"raft": raft, WITHOUT: described.get("opt_out")}
