"""A search that was killed goes on from its latest checkpoint, to the very report that it would have come to."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import numpy as np
import pytest
from attrs import evolve

from checker import Invariant, StepRule
from checker.engine.store.checkpoints import Checkpoint, CheckpointWriter
from checker.engine.tables import sparse
from checker.errors import UsageError
from checker.explore import Full, Limits, Report, check
from checker.model.system import ActorId, Bounds, State
from examples.raft_core import Role, Server, raft_core
from tests.unit.checker.toys import Counters

ROOT = Path(__file__).parents[5]
BOUNDS = Bounds({"timeouts": 2, "commands": 1})
KILLED = """
import os, signal, sys
from checker.engine.tables import sparse
from checker.engine.store.checkpoints import Checkpoint, CheckpointWriter
from tests.unit.checker.engine.store.test_checkpoints import exploring
save, many = CheckpointWriter.save, []

def save_and_die(self, store, learnt):
    many.append(1)
    if len(many) == int(sys.argv[2]):
        os.kill(os.getpid(), signal.SIGKILL)
    save(self, store, learnt)

CheckpointWriter.save = save_and_die
exploring(checkpoint=Checkpoint(folder=sys.argv[1], every_s=0, resume=len(sys.argv) == 4))
"""


def two_entries(states: Mapping[ActorId, State]) -> bool:
    """Check whether two servers have stored an entry: true of states late in the search."""
    return sum(isinstance(state, Server) and bool(state.log) for state in states.values()) >= 2


def one_leader(states: Mapping[ActorId, State]) -> str | None:
    """Broken where a server that leads term 1 meets one that leads term 2."""
    leading = [actor for actor, state in states.items() if isinstance(state, Server) and state.role is Role.LEADER]
    return f"{' and '.join(leading)} lead" if len(leading) > 1 else None


def exploring(checkpoint: Checkpoint | None = None, **options: object) -> Report:
    """raft_core, with something that breaks late and something that is counted."""
    given = {
        "properties": [one_leader],
        "sometimes": [two_entries],
        "stop_at_first": False,
        "limits": Limits(depth=12),
    } | options
    return check(raft_core(3), bounds=BOUNDS, strategy=Full(checkpoint), **given)  # type: ignore[arg-type]


def without_times(report: Report) -> Report:
    """The report, but for what differs from run to run."""
    return evolve(report, seconds=0.0, compile_seconds=0.0)


def killed(folder: Path, at: int, *resume: str, seed: str = "1") -> None:
    """Explore in another process, which is killed when it is about to make its checkpoint number *at*."""
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONHASHSEED": seed}
    words = [sys.executable, "-c", KILLED, str(folder), str(at), *resume]
    assert subprocess.run(words, cwd=ROOT, env=environment, check=False).returncode == -9


def test_killed_twice_it_comes_to_the_same(tmp_path: Path) -> None:
    """Killed at one level, gone on with, killed again, ended: counts, shortest trace and coverage are the same."""
    killed(tmp_path / "kept", 6)
    killed(tmp_path / "kept", 5, "resume", seed="2")

    report = exploring(Checkpoint(folder=tmp_path / "kept", resume=True))

    assert without_times(report) == without_times(exploring())
    assert report.violations[0].property == "one_leader"


def test_the_latest_counts(tmp_path: Path) -> None:
    """One checkpoint is kept, and it is not the beginning."""
    killed(tmp_path / "kept", 9)

    files = sorted(path.name for path in (tmp_path / "kept").iterdir())

    assert [name for name in files if name.startswith("learnt")] == ["learnt-8.pickle"]
    assert {"latest.json", "links.bin", "rows-8.npy", "visited-8.npy"} <= set(files)


def test_a_limit_may_be_raised(tmp_path: Path) -> None:
    """A search that a limit on depth ended continues with a higher limit."""
    place = Checkpoint(folder=tmp_path / "kept", every_s=0)
    assert exploring(place, limits=Limits(depth=8)).limits_hit == ("max_depth",)

    report = exploring(evolve(place, resume=True))

    assert without_times(report) == without_times(exploring())


def test_a_search_without_a_checkpoint_begins_anew_in_its_folder(tmp_path: Path) -> None:
    """Killed before its first checkpoint, it begins anew in the same folder."""
    killed(tmp_path / "kept", 1)

    report = exploring(Checkpoint(folder=tmp_path / "kept", every_s=0))

    assert without_times(report) == without_times(exploring())


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"bounds": Bounds({"goes": 4})}, "bounds was goes=6, drops=0, duplicates=0, and is goes=4"),
        ({"network": "fifo"}, "network was unordered, and is fifo"),
        ({"sometimes": [two_entries]}, "properties was none, and is two_entries"),
    ],
)
def test_another_search_is_refused(tmp_path: Path, changed: dict[str, object], message: str) -> None:
    """The error names the difference."""
    given: dict[str, object] = {"bounds": Bounds({"goes": 6}), "limits": Limits(depth=2)}
    check(Counters(), strategy=Full(Checkpoint(folder=tmp_path, every_s=0)), **given)  # type: ignore[arg-type]

    with pytest.raises(UsageError) as refused:
        check(Counters(), strategy=Full(Checkpoint(folder=tmp_path, resume=True)), **(given | changed))  # type: ignore[arg-type]

    assert message in str(refused.value)


@pytest.mark.parametrize("changed", ["step", "invariant", "view", "step rule"])
def test_changed_code_is_searched_again_beside_the_old_files(tmp_path, monkeypatch, caplog, changed):
    """Each change breaks a property only in states that the checkpoint has passed."""
    is_changed = []

    def is_wrong(part):
        return bool(is_changed) and changed == part

    first, step = Counters().initial("a"), Counters.step
    properties = [
        Invariant(
            "fine",
            lambda views, _: (
                "bad" if (all(views.values()) and is_wrong("invariant")) or None in views.values() else None
            ),
            view=lambda _, state: None if state == first and is_wrong("view") else state == first,
        ),
        StepRule("calm", lambda *given: "bad" if is_wrong("step rule") and first in given else None),
    ]
    monkeypatch.setattr(Counters, "step", lambda *given: 1 / 0 if is_wrong("step") else step(*given))

    def search(resume):
        place = Checkpoint(folder=tmp_path, every_s=0, resume=resume)
        return check(Counters(), properties=properties, bounds=Bounds({"goes": 6}), strategy=Full(place))

    assert (search(False).verdict, search(True).verdict, caplog.text) == ("pass", "pass", "")
    files = {path: path.read_bytes() for path in tmp_path.iterdir()}
    is_changed.append(True)

    assert search(True).verdict == "fail"
    assert (
        "cannot be continued" in caplog.text and f"begins again, and keeps its checkpoints in {tmp_path}" in caplog.text
    )
    assert {path: path.read_bytes() for path in files} == files


def test_two_searches_do_not_share_a_folder(tmp_path: Path) -> None:
    """As long as one search keeps its checkpoints in a folder, another is refused there, and disturbs nothing."""
    place = Checkpoint(folder=tmp_path)
    links = CheckpointWriter(place, {}).links
    links.append(np.array([0]), np.array([7], np.int32))

    with pytest.raises(UsageError, match="another search keeps its checkpoints there"):
        _ = CheckpointWriter(place, {}).links

    assert links.path(1) == [7]
    links.close()
    CheckpointWriter(place, {}).links.close()


def test_nothing_is_written_over(tmp_path: Path) -> None:
    """A folder with a checkpoint is left alone unless it is to be gone on from, and the other way round."""
    place = Checkpoint(folder=tmp_path / "kept", every_s=0)
    with pytest.raises(UsageError, match="has no checkpoint to resume"):
        exploring(evolve(place, resume=True))
    exploring(place, limits=Limits(depth=3))

    with pytest.raises(UsageError, match="has a checkpoint: continue with --resume"):
        exploring(place)


@pytest.mark.parametrize("name", ["latest.json", "learnt-2.pickle", "rows-2.npy", "visited-2.npy", "links.bin"])
def test_a_damaged_checkpoint_is_refused(tmp_path: Path, name: str) -> None:
    """Whichever file is cut short, nothing goes on from a wrong state."""
    exploring(Checkpoint(folder=tmp_path, every_s=0), limits=Limits(depth=2))
    (tmp_path / name).write_bytes((tmp_path / name).read_bytes()[:20])

    with pytest.raises(UsageError, match="cannot be read"):
        exploring(Checkpoint(folder=tmp_path, resume=True))


def test_a_full_disk_loses_nothing_that_was_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A checkpoint that cannot be written is told, and the one before it still counts."""
    exploring(Checkpoint(folder=tmp_path, every_s=0), limits=Limits(depth=2))
    with monkeypatch.context() as patch:
        patch.setattr("numpy.save", lambda *_given: (_ for _ in ()).throw(OSError(28, "No space left on device")))
        with pytest.raises(UsageError, match="cannot be written: No space left on device"):
            exploring(Checkpoint(folder=tmp_path, every_s=0, resume=True))

    report = exploring(Checkpoint(folder=tmp_path, every_s=0, resume=True))

    assert without_times(report) == without_times(exploring())


def test_compact_tables_are_kept_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A search that goes on with tables that are no grids any more comes to the same."""
    monkeypatch.setattr(sparse, "DENSE_BYTES", 1 << 14)
    exploring(checkpoint=Checkpoint(folder=tmp_path, every_s=0), limits=Limits(depth=8))

    resumed = exploring(checkpoint=Checkpoint(folder=tmp_path, resume=True))
    monkeypatch.undo()

    assert without_times(resumed) == without_times(exploring())
