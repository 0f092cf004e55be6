"""The current version of each format, under its name in the manual."""

from checker.engine.store import checkpoints
from checker.pipes import protocol
from checker.traces import baseline, json_format
from raftframe import event_log
from raftframe.client import stream
from raftframe.comms import frames
from raftframe.storage import sqlite_file
from scenarios.commands.projects.go_module import LOCK_FORMAT
from scenarios.language.loaded import FORMAT as SCENARIO_FORMAT

VERSIONS = {
    "log": sqlite_file.FORMAT,
    "log with a protocol variant's fields or with addresses": sqlite_file.EXTENDED_FORMAT,
    "checkpoint": checkpoints.FORMAT,
    "trace": json_format.VERSION,
    "scenario": SCENARIO_FORMAT,
    "JSON of commands": 1,  # `tests/unit/docs/test_json_page.py` checks its keys
    "known failures": baseline.FORMAT,
    "`raftframe.lock` of a Go test module": LOCK_FORMAT,
    "event log": event_log.REVISION,
    "frames between servers": frames.VERSION,
    "protocol between servers": frames.PROTOCOL,
    "client protocol": stream.VERSION,
    "[pipe to a program](../reference/pipes.md)": protocol.VERSION,  # `tests/contract/pipes` has its transcripts
}
