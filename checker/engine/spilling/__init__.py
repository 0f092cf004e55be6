"""Searches that are larger than memory.

`store` replaces the in-memory store of `checker/engine/store`. It writes old fingerprints to sorted files (`runs`) and
large levels in `portions`, both on the `disk`. `kernel` has the compiled loops.
"""

from checker.engine.spilling.disk import Spill

__all__ = ["Spill"]
