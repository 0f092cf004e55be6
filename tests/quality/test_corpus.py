"""The corpus of `benchmarks/corpus` is valid, and a short search finds some of its bugs.

Runs are counted, not seconds, so the result is the same on every machine.
"""

import shutil
from collections import Counter

import pytest
from attrs import evolve

from benchmarks.corpus import strategies
from benchmarks.corpus.__main__ import measure, select, summary, verify
from benchmarks.corpus.catalog import NAMES, PROGRAMS, CorpusProgram
from benchmarks.corpus.profiler import FAULTS, PHASES, RECOVERY
from benchmarks.corpus.strategies import StrategyCounts
from benchmarks.corpus.trials import SearchTrial, scenario_problem, search

TAGS = {"raft", "class", "asyncio", "threads", "command line", "ticks", "timers", "polled clock"}
TAGS |= {"files", "sqlite", "sockets"}
FINDS = [("orset", "delta_skips_a_gap", 50)]
QUIET = [("orset", 20), ("locks", 20)]


def read(name):
    return CorpusProgram.read(PROGRAMS / name)


def test_each_folder_is_a_program():
    assert sorted({path.parent.name for path in PROGRAMS.glob("*/*.py")}) == NAMES != []


@pytest.mark.parametrize("name", NAMES)
def test_a_program_has_known_tags_and_a_scenario_for_each_bug(name):
    program = read(name)

    assert program.tags and set(program.tags) <= TAGS
    assert isinstance(program.held_out, bool) and isinstance(program.check, list)
    assert {path.stem for path in program.folder.glob("*.scenario")} == set(program.bugs) != set()
    # Without this header, a scenario runs on the built-in Raft.
    assert [path.name for path in program.folder.glob("*.scenario") if "\nsystem: " not in path.read_text()] == []


@pytest.mark.parametrize("name", NAMES)
def test_the_edits_of_each_bug_apply_and_leave_its_faulty_line_once(name):
    program = read(name)

    for bug, fields in program.bugs.items():
        texts, file = program.edited_files(bug), fields.faulty_line["file"]
        assert texts and all(text != (program.folder / edited).read_text() for edited, text in texts.items()), bug
        assert (texts.get(file) or (program.folder / file).read_text()).count(fields.faulty_line["text"]) == 1, bug


@pytest.mark.parametrize("old", ["no such text", "self"])
def test_an_edit_must_match_once(old):
    program = read("lease")
    bug = evolve(program.bugs["token_in_memory"], edits=[{"file": "lease.py", "old": old, "new": ""}])

    with pytest.raises(ValueError, match="not once"):
        evolve(program, bugs={"bug": bug}).edited_files("bug")


def test_a_held_out_program_is_selected_only_on_request(tmp_path, monkeypatch):
    path = shutil.copytree(PROGRAMS / "lease", tmp_path / "lease") / "corpus.toml"
    path.write_text(path.read_text().replace("held_out = false", "held_out = true"))
    monkeypatch.setattr("benchmarks.corpus.__main__.PROGRAMS", tmp_path)
    monkeypatch.setattr("benchmarks.corpus.__main__.NAMES", ["lease"])

    assert select([], includes_held_out=False) == []
    assert [bug for _, bug in select(["lease/correct"], includes_held_out=True)] == [None]
    with pytest.raises(ValueError, match="needs --held-out"):
        select(["lease"], includes_held_out=False)


def test_a_find_does_not_count_if_its_scenario_blames_the_correct_program(tmp_path, monkeypatch):
    found = SearchTrial("lease", "token_in_memory", 0, "found", "recovers")
    monkeypatch.setattr("benchmarks.corpus.__main__.search", lambda *_, **__: found)
    monkeypatch.setattr("benchmarks.corpus.__main__.scenario_problem", lambda *_: "without the bug: fail")

    trial = measure(read("lease"), "token_in_memory", tmp_path, 0, 10)

    assert "found in 0 of 1 searches with a bug; unconfirmed: 1" in summary([trial])


@pytest.mark.parametrize(("name", "bug", "runs"), FINDS)
def test_a_short_search_finds_the_bug(name, bug, runs, tmp_path):
    trial = search(read(name), bug, tmp_path / "search", seed=0, runs=runs)

    assert trial.result == "found", trial.remark


@pytest.mark.parametrize(("name", "runs"), QUIET)
def test_a_short_search_of_a_correct_program_is_quiet_and_has_a_profile(name, runs, tmp_path):
    trial = search(read(name), None, tmp_path / "search", seed=0, runs=runs)

    assert (trial.result, trial.runs) == ("quiet", runs), trial.remark
    assert trial.events[FAULTS] and trial.events[RECOVERY]
    assert sum(trial.seconds[phase] for phase in PHASES) == pytest.approx(trial.total_s)
    cells = summary([trial]).splitlines()[1].split()
    assert float(cells[2]) == pytest.approx(trial.seconds["start-up"], abs=0.05)
    assert float(cells[4]) > 0.5  # Nearly every event is a step of a node.


@pytest.mark.parametrize(("name", "runs"), [("lease", 120), ("deltaset", 60), ("outbox", 40)])
def test_most_events_of_a_search_have_faults(name, runs, tmp_path):
    events = search(read(name), None, tmp_path / "search", seed=0, runs=runs).events

    assert events[FAULTS] >= 0.6 * (events[FAULTS] + events[RECOVERY])


def test_a_bug_counts_as_a_strategys_own_if_no_other_finds_it():
    seconds = {"timed": 1.0, "random": 2.0}
    searches = [StrategyCounts(Counter(found), seconds) for found in ({"timed": 3}, {"timed": 1, "random": 5}, {})]

    rows = [row.split() for row in strategies.summary(searches).splitlines()]

    assert rows[1:3] == [["random", "6", "5", "1", "0"], ["timed", "3", "4", "2", "1"]]


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("client c1 add 1 to a => ok", "with the bug: pass"),
        ("client c1 add 1 to a => ok\nexpect a.items == []", "without the bug: fail by expect"),
        ("deliver delta", "with the bug: fail by action"),
    ],
)
def test_a_scenario_that_shows_no_bug_is_rejected(lines, problem, tmp_path):
    (path := tmp_path / "wrong.scenario").write_text(f"scenario: wrong\nsystem: glue.py:system\n\n{lines}\n")

    assert scenario_problem(read("deltaset"), "deltas_not_saved", path, tmp_path / "copies") == problem


@pytest.mark.parametrize("name", NAMES)
def test_the_scenario_of_each_bug_fails_with_it_and_passes_without(name, tmp_path):
    assert verify(select([name], includes_held_out=True), tmp_path)
