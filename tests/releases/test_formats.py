"""A format keeps its shape as long as it keeps its version.

If a test fails here, raise the version, make the old one open, and add the new shape to `files/formats.json`.
"""

import json
import pickle
import re
import sqlite3
import tomllib
from contextlib import closing

import attrs
import pytest

from checker import Bounds, Checkpoint, Full, check
from checker.traces import baseline, json_format
from checker.traces.trace import Trace
from examples.two_phase_commit import TwoPhaseCommit
from raftframe import (
    Codec,
    Command,
    Configuration,
    Entry,
    EventLog,
    Options,
    RecordingApp,
    SqliteLogStore,
    StandardStateMap,
    start,
)
from raftframe.client import requests, stream
from raftframe.comms import frames, wire
from raftframe.effects import Done
from raftframe.release import RELEASE
from raftframe.server_state import Snapshot
from raftframe.sessions import NO_SESSIONS
from tests.tidy.repository import PACKAGES

from .support import FILES, ROOT
from .versions import VERSIONS

MEMBERS = Configuration(("s1", "s2"))
COMMAND = Command("ann", 2, ("put", {"a": [1.5, None]}, b"x", 1 << 70))


def shape_of_log(folder):
    SqliteLogStore(folder / "log", cluster="c", identity="s1", create=True).close()
    with closing(sqlite3.connect(folder / "log")) as connection:
        tables = [" ".join(sql.split()) for (sql,) in connection.execute("SELECT sql FROM sqlite_master ORDER BY name")]
        (seal,) = connection.execute("SELECT seal FROM head").fetchone()
    entries = [Codec().encode_entry(Entry(1, command)) for command in (COMMAND, MEMBERS)]
    snapshot = Codec().encode_snapshot(Snapshot(3, 1, (b"part",), NO_SESSIONS, MEMBERS, 0))
    return [*tables, *(data.hex() for data in (seal, *entries, *snapshot))]


def shape_of_checkpoint(folder):
    check(TwoPhaseCommit(), bounds=Bounds({"transactions": 1}), strategy=Full(Checkpoint(folder=folder, every_s=0)))
    learnt = pickle.loads(next(folder.glob("learnt-*")).read_bytes())
    files = [re.sub(r"-\d+", "", path.name) for path in folder.iterdir()]
    return sorted([*files, *learnt, *(f"{part}.{key}" for part in ("tables", "properties") for key in learnt[part])])


def shape_of_trace(_folder):
    return sorted(set(re.findall(r'"(\w+)":', json_format.__doc__)))


def shape_of_baseline(_folder):
    return [*baseline._KEYS, *attrs.fields_dict(baseline.KnownFailure)]


def shape_of_frames(_folder):
    return [frames._PREFIX.format, frames._HEADER.format, *(f"{kind.value} {kind.name}" for kind in frames.FrameKind)]


def shape_of_protocol(_folder):
    return [f"{tag} {kind.__name__} {' '.join(attrs.fields_dict(kind))}" for tag, kind in wire.MESSAGE_TAGS.items()]


def shape_of_clients(_folder):
    answer = requests.response_payloads(requests.Answer("ann", 2, Done(1)), Codec())[-1]
    status = " ".join(attrs.fields_dict(requests.StatusResponse))
    return [stream._HELLO.format, status, requests.request_bytes(COMMAND, Codec()).hex(), answer.hex()]


SHAPES = {
    "log": shape_of_log,
    "checkpoint": shape_of_checkpoint,
    "trace": shape_of_trace,
    "known failures": shape_of_baseline,
    "frames between servers": shape_of_frames,
    "protocol between servers": shape_of_protocol,
    "client protocol": shape_of_clients,
}


@pytest.mark.filterwarnings("ignore::UserWarning")  # the search has no property
@pytest.mark.parametrize("name", SHAPES)
def test_a_format_has_the_recorded_shape_of_its_version(name, tmp_path):
    recorded = json.loads((FILES / "formats.json").read_text(encoding="utf-8"))

    assert SHAPES[name](tmp_path) == recorded[f"{name} {VERSIONS[name]}"]


@pytest.mark.filterwarnings("ignore::UserWarning")  # the search has no property
def test_saved_files_name_their_release(tmp_path):
    shape_of_checkpoint(tmp_path)
    baseline.Baseline(tmp_path / "known.json").write()
    (tmp_path / "trace.json").write_text(json_format.to_json(Trace("a run", (), {})))
    with closing(EventLog(tmp_path / "events.json", Options())) as log:
        log.start(start("s1", MEMBERS, StandardStateMap(RecordingApp())))

    releases = {path.stem: json.loads(path.read_text())["release"] for path in tmp_path.glob("*.json")}

    assert releases == dict.fromkeys(("latest", "known", "trace", "events"), RELEASE)


@pytest.mark.parametrize("package", PACKAGES)
def test_a_package_is_marked_as_typed(package):
    assert (ROOT / package / "py.typed").exists()


def test_the_package_has_one_version():
    assert tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"] == RELEASE
