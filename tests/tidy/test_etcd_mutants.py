"""The benchmark of etcd's mutants draws, judges and counts right. These tests need no Go."""

from __future__ import annotations

import os
from pathlib import Path

from benchmarks.etcd_mutants.__main__ import MutantRow, read_labels, summary
from benchmarks.etcd_mutants.checks import CheckResult, CheckRunner, KillCheck
from benchmarks.etcd_mutants.mutants import HERE, Mutation, draw, instrument

SOURCE = "// §\npackage raft\n\nfunc f() {\n\tg(a < b)\n}\n".encode()


def mutant(number, code="a", before="", after="", rule="comparison flipped"):
    where = {"place": f"raft.go:{number}", "function": "f", "start": SOURCE.index(code.encode())}
    return Mutation(number=number, rule=rule, code=code, before=before, after=after, **where)


def check(name, *, reaches, kills):
    """Return a check that behaves like a program with all mutants."""

    def run():
        if os.environ["REACHED"]:
            Path(os.environ["REACHED"]).write_text(" ".join(map(str, reaches)))
        return "broken" if int(os.environ["MUTANT"]) in kills else ""

    return KillCheck(name, run)


def test_switches_nest_like_their_code_and_keep_the_lines():
    mutants = [
        mutant(1, "a < b", "flip(NUMBER, ", ")"),
        mutant(2, "b)", "", ""),
        mutant(3, "g(a < b)", "add(NUMBER, ", ")"),
        mutant(4, "g(a < b)", "if !on(NUMBER) { ", " }", rule="statement dropped"),
    ]

    lines = instrument(SOURCE, mutants).decode().splitlines()

    assert lines[1] == 'package raft; import "go.etcd.io/raft/v3/mutation"'
    assert lines[4] == "\tif !on(4) { add(3, g(flip(1, a < b))) }"


def test_a_seed_decides_the_draw_and_the_next_draw_is_new():
    mutants = [mutant(number) for number in range(1, 300)]

    first, second = (set(draw(mutants, seed=0, skip=skip, count=100)) for skip in (0, 100))

    assert (len(first), len(second), first & second) == (100, 100, set())
    assert first == set(draw(mutants, seed=0, skip=0, count=100)) != set(draw(mutants, seed=1, skip=0, count=100))


def test_only_a_check_that_passes_without_the_mutant_and_reaches_it_kills(tmp_path):
    checks = [
        check("always fails", reaches=[1, 2, 3], kills=[0, 1, 2, 3]),
        check("sound", reaches=[1, 2], kills=[1, 3]),
    ]

    kills = CheckRunner(tmp_path / "results", workers=2).kills([1, 2, 3], checks)

    assert {number: kill and kill.check for number, kill in kills.items()} == {1: "sound", 2: None, 3: None}


def test_a_second_runner_runs_only_new_checks(tmp_path):
    CheckRunner(tmp_path / "results").kills([1, 2], [check("old", reaches=[1, 2], kills=[])])
    checks = [check("old", reaches=[1, 2], kills=[1]), check("new", reaches=[1, 2], kills=[2])]

    kills = CheckRunner(tmp_path / "results").kills([1, 2], checks)

    assert (kills[1], kills[2].check) == (None, "new")


def test_a_check_whose_process_ends_is_no_kill(tmp_path, capsys):
    sound = check("ends", reaches=[1], kills=[])
    ends = KillCheck("ends", lambda: os._exit(9) if os.environ["MUTANT"] == "1" else sound.run())

    kills = CheckRunner(tmp_path / "results").kills([1], [ends])

    assert kills == {1: None}
    assert "mutant 1 ended with the code 9" in capsys.readouterr().out


def test_a_survivor_without_a_label_counts_as_harmful():
    kill = CheckResult(1, "file", "broken", 0.0, [])
    rows = [
        MutantRow(mutant(1), {"suite": kill, "tests": kill}),
        MutantRow(mutant(2), {"suite": None, "search": kill, "tests": None}),
        MutantRow(mutant(3), {"suite": None, "search": None, "tests": kill}),
        MutantRow(mutant(4), {"suite": None, "search": None, "tests": None}),
    ]

    lines = list(summary(rows, {mutant(3).name: "harmless"}))

    assert lines == [
        "killed by the suite: 1 of 4",
        "killed by the search: 1 of 3 harmful ones that the suite has left",
        "killed by the library's tests: 2 of 4",
        "killed by the suite or the search: 2 of 4",
        "survivors (model-labelled): 1 harmless, 1 without a label",
        "without the harmless ones: suite and search kill 2 of 3, the library's tests 1",
    ]


def test_each_label_is_one_that_the_summary_knows():
    assert set(read_labels((HERE / "labels.txt").read_text()).values()) <= {"harmful", "harmless"}
