"""A search begins with the steps that earlier searches of the same system have kept on disk."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from attrs import evolve

from checker import ObjectSystem, Unbounded
from checker.explore import Report, check
from checker.model.determinism.second_process import SWITCH, RecordedStep
from checker.model.system import Bounds
from checker.raft.properties import RAFT_PROPERTIES
from checker.raft.system import RaftSystem
from checker.search import step_comparison, stored_steps
from examples.raft_core import election_safety, raft_core
from raftframe import StandardStateMap
from raftframe.api.app import RecordingApp
from tests.unit.checker.toys import Counters

SYSTEM = """
from pathlib import Path

from tests.unit.checker.toys import Counters
from checker import Step

MOST = int(Path(__file__).with_name("most.txt").read_text())


class Own(Counters):
    def step(self, actor, state, event):
        import own_rule

        return Step(own_rule.next_state(state)) if state < MOST else None
"""
RULE = "def next_state(state):\n    return state + 1\n"
PROPERTY = "def holds(actors):\n    return sum(actors.values()) < 100\n"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Keep steps in a folder of the test. Machine code stays where it is. No certificate spares the search."""
    monkeypatch.setattr("checker.search.certificate.CertificateFile.save", lambda *_: None)
    monkeypatch.setattr(stored_steps, "cache_folders", lambda: iter((tmp_path / "cache",)))
    return tmp_path / "cache"


@pytest.fixture
def explored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Report]]:
    """Return a function that changes some of the user's files, and then checks his system like a new process."""
    monkeypatch.syspath_prepend(tmp_path)
    files = {"own_system.py": SYSTEM, "own_rule.py": RULE, "own_property.py": PROPERTY, "most.txt": "3"}

    def forget() -> None:
        for name in files:
            sys.modules.pop(name.partition(".")[0], None)
        importlib.invalidate_caches()

    def explore(**changed: str) -> Report:
        files.update({name.replace("_py", ".py").replace("_txt", ".txt"): text for name, text in changed.items()})
        for name, text in files.items():
            (tmp_path / name).write_text(text, encoding="utf-8")
        forget()
        monkeypatch.setattr(sys, "dont_write_bytecode", True)
        system, holds = (importlib.import_module(name) for name in ("own_system", "own_property"))
        return check(system.Own(), properties=[holds.holds], bounds=Bounds({"goes": 4}), reuse_steps=True)

    yield explore
    forget()


def alike(report: Report) -> Report:
    """Return *report* without its times, and without the number of steps that were known."""
    return evolve(report, seconds=0.0, compile_seconds=0.0, steps_reused=0)


def test_the_same_search_runs_no_step_again(explored: Callable[..., Report]) -> None:
    """The reports are the same."""
    first, second = explored(), explored()

    assert (first.steps_reused, second.steps_reused) == (0, first.distinct_steps)
    assert alike(first) == alike(second)


@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_raft_has_the_same_report_with_known_steps(network: str) -> None:
    """It has several actors that are symmetric, messages, and monitors."""
    system = RaftSystem(StandardStateMap(RecordingApp()))
    options = {"properties": RAFT_PROPERTIES, "bounds": Bounds({"timeouts": 1, "commands": 1}), "network": network}

    plain, first, second = (check(system, reuse_steps=reuse, **options) for reuse in (False, True, True))

    assert alike(plain) == alike(first) == alike(second)
    assert second.steps_reused >= second.distinct_steps > 100


def test_a_proof_has_the_same_report_with_known_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """It has the same counts, although the searches beside it tested some of the images under symmetry."""
    monkeypatch.delenv(SWITCH, raising=False)  # so that another process repeats the steps of the proof
    options: dict[str, Any] = {"properties": [election_safety], "bounds": Bounds({"timeouts": 2, "commands": 1})}

    plain, first = (check(raft_core(), reuse_steps=reuse, **options) for reuse in (False, True))
    second = check(raft_core(), reuse_steps=True, **options)

    assert (first.decided_by, first.not_compared) == ("network abstraction", None)
    assert alike(plain) == alike(first) == alike(second)


def test_another_process_repeats_the_steps_of_a_question_once(
    explored: Callable[..., Report], monkeypatch: pytest.MonkeyPatch
) -> None:
    """New steps are repeated, too."""
    asked: list[int] = []

    def found_none(_system: object, steps: Sequence[RecordedStep], _patience_s: float) -> None:
        asked.append(len(steps))

    monkeypatch.setattr(step_comparison, "find_difference", found_none)

    reports = [explored(), explored(), explored(own_rule_py=RULE.replace("state + 1", "1 + state"))]

    assert len(asked) == 2
    assert [report.steps_compared for report in reports] == [asked[0], asked[0], asked[1]]


def test_a_changed_line_of_the_system_counts(explored: Callable[..., Report]) -> None:
    """The module that only the step imports counts, too."""
    explored()

    one = explored(own_system_py=SYSTEM.replace("state < MOST", "MOST > state"))
    other = explored(own_rule_py=RULE.replace("+ 1", "+ 50"))

    assert (one.verdict, one.steps_reused) == ("pass", 0)
    assert (other.verdict, other.steps_reused) == ("fail", 0)


def test_a_changed_property_is_checked_on_known_steps(explored: Callable[..., Report]) -> None:
    """It finds what it would find in a search from scratch."""
    explored()

    report = explored(own_property_py=PROPERTY.replace("100", "3"))

    assert (report.verdict, report.steps_reused) == ("fail", report.distinct_steps)
    assert len(report.violations[0].schedule) == 3


def test_a_value_that_was_read_at_import_counts(explored: Callable[..., Report]) -> None:
    explored()

    report = explored(most_txt="1")

    assert (report.steps_reused, report.states) == (0, 4)


def test_a_sample_notices_a_change_that_the_hash_has_missed(
    explored: Callable[..., Report], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("checker.search.exhaustive.digest_of_system", lambda _system: "the same")
    explored()

    report = explored(most_txt="1")

    assert (report.steps_reused, report.states) == (0, 4)


def test_the_report_says_that_it_relies_on_an_earlier_run(explored: Callable[..., Report]) -> None:
    assert ["relies on an earlier run" in str(explored()) for _ in range(2)] == [False, True]


def test_nothing_is_kept_of_a_step_that_reads_a_file(explored: Callable[..., Report], folder: Path) -> None:
    report = explored(own_rule_py="def next_state(state):\n    with open(__file__):\n        return state + 1\n")

    assert "no steps were reused or kept, because own_rule.next_state uses open" in str(report)
    assert not folder.exists()


@pytest.mark.parametrize("damage", ["cut", "changed", "empty", "open to others"])
def test_a_file_that_cannot_be_trusted_is_ignored(damage: str, explored: Callable[..., Report], folder: Path) -> None:
    """The search runs all steps, and replaces the file."""
    first = explored()
    (kept,) = folder.iterdir()
    content = kept.read_bytes()
    changed = {"cut": content[:-9], "changed": content[:-9] + bytes(9), "empty": b""}
    kept.write_bytes(changed.get(damage, content))
    kept.chmod(0o666 if damage == "open to others" else 0o644)

    second, third = explored(), explored()

    assert alike(first) == alike(second) == alike(third)
    assert (second.steps_reused, third.steps_reused) == (0, first.distinct_steps)


def test_nothing_is_kept_unless_asked(folder: Path) -> None:
    """Nothing is kept either if every step must be tested."""
    check(Counters(), bounds=Bounds({"goes": 2}))
    check(Counters(), bounds=Bounds({"goes": 2}), reuse_steps=True, test_every_step=True)

    assert not folder.exists()


def test_the_oldest_files_are_deleted(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A search with other options has a file of its own."""
    for limit in (1, 2, 3):
        check(Counters(limit=limit), bounds=Bounds({"goes": 2}), reuse_steps=True)
        for path in folder.iterdir():
            os.utime(path, ns=(0, path.stat().st_mtime_ns - 10**9))
    sizes = {path: path.stat().st_size for path in folder.iterdir()}
    monkeypatch.setattr(stored_steps, "MOST_BYTES", max(sizes.values()) * 2)

    check(Counters(limit=4), bounds=Bounds({"goes": 2}), reuse_steps=True)

    oldest = min(sizes, key=lambda path: path.stat().st_mtime_ns if path.exists() else 0)
    assert (len(sizes), len(list(folder.iterdir())), oldest.exists()) == (3, 2, False)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({}, "depend on more than their source"),
        ({"bounds": None, "strategy": Unbounded(runs=1, workers=1)}, "random simulation"),
    ],
)
def test_the_report_says_why_objects_reuse_no_steps(arguments: dict[str, Any], reason: str) -> None:
    system = ObjectSystem(["a"], lambda *_: RecordingApp(), events={"look": lambda _: None})

    report = check(system, reuse_steps=True, **{"bounds": Bounds({"look": 1}), **arguments})

    assert reason in str(report.not_reused)
