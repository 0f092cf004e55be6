"""A checkpoint of an older release resumes if its finished levels are still right. Otherwise the search restarts."""

import io
import json
import os
import pickle
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from attrs import asdict, fields

from checker import Bounds, Checkpoint, Full, Limits, ObjectSystem, check
from checker.engine.store.checkpoints import FORMAT, CheckpointWriter, StaleCheckpointError
from checker.errors import UsageError
from checker.history import Call, OpenCall
from checker.objects.ground.values import FrozenDict
from checker.objects.memory.paths import contents
from checker.objects.steps.timed_event import TimedEvent
from checker.objects.views.object_view import ObjectView
from checker.stored.checkpoints import CheckpointUnpickler
from checker.workloads.maelstrom.protocol import JsonMessage
from raftframe import Configuration
from raftframe.release import RELEASE

from .files.upgrade import upgrade
from .support import FILES

EXAMPLES = FILES / "examples"
_PROPERTIES = dict.fromkeys(("unused_events", "used_events"), "properties was holds")
_PREEMPTED = dict.fromkeys(("sockets", "lost_sockets"), "preemptions=1")  # the stored levels lack that fault
RESTARTS = {
    "3ac34021": {
        **_PROPERTIES,
        **_PREEMPTED,
        "default_properties": "properties was none",
        "default_network": "network was unordered",
        "service": "cas x to a",  # 0.5.0 has called no `cas` on an absent key
    },
    "01fab0af": _PROPERTIES | _PREEMPTED,
}


@pytest.mark.parametrize("commit", RESTARTS)
def test_a_resumed_search_ends_as_a_fresh_one(commit, tmp_path):
    programs = shutil.copytree(EXAMPLES / "3ac34021", tmp_path / "examples")
    upgrade(programs)
    (tmp_path / "pyproject.toml").touch()
    environment = {"PYTHONPATH": str(programs), "RAFTFRAME_SECOND_PROCESS": "off"}
    with tarfile.open(EXAMPLES / commit / "checkpoints.tar.xz") as archive:
        archive.extractall(tmp_path)

    command = [sys.executable, EXAMPLES / "searches.py", "resume"]
    done = subprocess.run(command, cwd=tmp_path, env=os.environ | environment, capture_output=True, text=True)

    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout)
    assert {name for name, (_, _, notice) in results.items() if notice} == RESTARTS[commit].keys(), results
    for name, (resumed, fresh, notice) in results.items():
        assert resumed == fresh and RESTARTS[commit].get(name, "") in notice, name


@pytest.mark.parametrize(
    "name", ["options", "application", "adapter", "factory", "without_inference", "files", "service"]
)
def test_a_checkpoint_of_the_last_release_is_continued(name, tmp_path):
    for folder in (FILES / "programs", EXAMPLES):
        shutil.copytree(folder / "029bdbcb", tmp_path, dirs_exist_ok=True)
    upgrade(tmp_path)
    with tarfile.open(tmp_path / "checkpoints.tar.xz") as archive:
        archive.extractall(tmp_path)

    command, environment = [sys.executable, "searches.py", name], os.environ | {"RAFTFRAME_SECOND_PROCESS": "off"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)

    assert done.returncode == 0, done.stderr
    assert not (tmp_path / name / "again").exists()  # the folder of a search that begins again
    resumed, fresh = json.loads(done.stdout)
    assert resumed == fresh


def unpickle(data):
    return CheckpointUnpickler(io.BytesIO(data)).load()


@pytest.mark.parametrize(
    ("module", "kind"),
    [("objects.values", FrozenDict), ("objects.views", ObjectView), ("maelstrom.protocol", JsonMessage)],
)
def test_a_moved_class_is_found(module, kind):
    assert unpickle(f"cchecker.{module}\n{kind.__name__}\n.".encode()) is kind


def test_a_class_that_is_gone_raises():
    with pytest.raises(ModuleNotFoundError, match=r"checker\.objects\.values"):
        unpickle(b"cchecker.objects.values\nGone\n.")


@pytest.mark.parametrize(
    ("value", "new_field"),
    [
        (Configuration(("s1", "s2")), "addresses"),
        (OpenCall(*[0] * len(fields(Call))), "may_be_forgotten"),
        (TimedEvent("timer"), "due_within_s"),
    ],
)
def test_a_missing_field_gets_its_default_before_the_object_is_hashed(value, new_field, monkeypatch):
    old_state = {name: one for name, one in asdict(value, recurse=False).items() if name != new_field}
    with monkeypatch.context() as patch:
        patch.setattr(type(value), "__getstate__", lambda _: old_state)
        data = pickle.dumps({value})

    assert unpickle(data) == {value}


def test_an_edition_becomes_the_names_that_it_leaves_out():
    fields = pickle.dumps(("0.8", frozenset({"clock"}), frozenset({"torn_writes"}), False), 3)[2:-1]

    assert unpickle(b"cchecker.model.editions\nEdition\n" + fields + pickle.NEWOBJ + pickle.STOP) == {"torn_writes"}


class Counter:
    value = 0

    def add(self):
        self.value += 1

    def double(self):
        self.value *= 2


def system_with(*names):
    return ObjectSystem(["a"], lambda _name, _node: Counter(), events={name: getattr(Counter, name) for name in names})


def is_small(nodes):
    return nodes["a"].value < 4


system = None  # a checkpoint finds the system of its states by this name


@pytest.mark.parametrize(
    ("before", "after", "bounds", "verdict"),
    [
        (["add"], ["double", "add"], {"add": 3}, "pass"),
        (["double", "add"], ["add"], {"add": 3}, "pass"),
        (["add"], ["double", "add"], {"add": 4}, "fail"),
    ],
)
def test_a_checkpoint_resumes_if_the_same_events_can_happen(before, after, bounds, verdict, tmp_path, monkeypatch):
    def search(events, checkpoint, depth=None):
        monkeypatch.setitem(globals(), "system", system_with(*events))
        options = {"bounds": Bounds(bounds), "strategy": Full(checkpoint), "limits": Limits(depth=depth)}
        return check(system, properties=[is_small], **options)

    search(before, Checkpoint(folder=tmp_path, every_s=0), depth=2)

    resumed, fresh = search(after, Checkpoint(folder=tmp_path, resume=True)), search(after, None)

    assert (resumed.verdict, resumed.states, resumed.not_resumed) == (verdict, fresh.states, ())


@pytest.mark.parametrize(
    ("release", "old", "error"),
    [
        ("0.8.0", "add=2", StaleCheckpointError),
        ("0.8.0", "add=2, preemptions=0", StaleCheckpointError),
        ("0.8.0", "add=3", UsageError),
        ("0.8.0", "add=2, preemptions=2", UsageError),
        (RELEASE, "add=2", UsageError),
    ],
)
def test_the_default_preemption_restarts_the_search_of_an_older_release(release, old, error, tmp_path):
    latest = {"format": FORMAT, "number": 1, "release": release, "asked": {"bounds": old}}
    (tmp_path / "latest.json").write_text(json.dumps(latest))
    writer = CheckpointWriter(Checkpoint(folder=tmp_path, resume=True), {"bounds": "add=2, preemptions=1"})

    with pytest.raises(error, match=f"bounds was {old}") as raised:
        writer.load()

    assert type(raised.value) is error


def test_the_budgets_of_a_checkpoint_may_have_another_order(tmp_path):
    latest = {"format": FORMAT, "number": 1, "release": "0.9.0", "asked": {"bounds": "tears=1, drops=0, repairs=1"}}
    (tmp_path / "latest.json").write_text(json.dumps(latest))
    (tmp_path / "learnt-1.pickle").write_bytes(pickle.dumps({"levels": [1]}))
    writer = CheckpointWriter(Checkpoint(folder=tmp_path, resume=True), {"bounds": "repairs=1, tears=1"})

    assert writer.load() == {"levels": [1]}


class Journal:
    def __init__(self, _name, _node):
        self.file = Path("journal").open("ab", buffering=0)  # noqa: SIM115


def test_an_open_file_has_the_fields_that_stored_fingerprints_cover():
    system = ObjectSystem(["a"], Journal)

    paths = system.read(system.initial("a"), contents)

    fields = {path.split(".")[2] for path in paths}
    assert fields == {"_number", "_target", "closefd", "mode", "name"}
