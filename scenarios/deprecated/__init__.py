"""Names that earlier releases of this package offered. `command_line` has the flags and JSON keys."""

from raftframe.deprecated.aliases import Deprecations, install

TABLE = Deprecations(
    attributes={"scenarios.runner.results:InstanceResult": {"elementary": "replayable_events"}},
)

install(TABLE)
