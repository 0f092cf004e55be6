"""Published packages with known bugs, which measure `raftframe check` on code that was not written for it."""
