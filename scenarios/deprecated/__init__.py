"""Names that earlier releases offered. `command_line` has flags and JSON keys, `words` the language."""

from raftframe.deprecated.aliases import Deprecations, install

TABLE = Deprecations(
    adapters={
        "scenarios.language.includes:read_layout": "scenarios.deprecated.words:with_old_words",
        "scenarios.language.loader:read_layout": "scenarios.deprecated.words:with_old_words",
    },
    attributes={"scenarios.runner.results:InstanceResult": {"elementary": "replayable_events"}},
)

install(TABLE)
