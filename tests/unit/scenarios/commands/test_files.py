"""Files that commands write: whole or not at all, whoever reads the output, and none in the place of another."""

from __future__ import annotations

import json
import os
import resource
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from checker.errors import UsageError
from checker.traces.baseline import Baseline
from checker.traces.files import write_file, write_new_file
from scenarios.runner.results import report_name

from .calling import Call

RAFTFRAME = Path(sys.executable).parent / "raftframe"
WRONG = "scenario: wrong\nformat: 3\n\nelect s1\nexpect s1.term == 5\n"


def _limit_file_size() -> None:
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096))


def _on_a_full_disk(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run `raftframe` where no file can have more than 4 KiB."""
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.run(
        [RAFTFRAME, *words],
        cwd=folder,
        env=environment,
        preexec_fn=_limit_file_size,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("words", [("fmt",), ("run", "--update")])
def test_a_full_disk_leaves_the_file_as_it_was(tmp_path: Path, words: tuple[str, ...]) -> None:
    """The command says in one line what is wrong, and nothing stays beside the file."""
    golden = "show state\n  | old\n"
    text = "scenario: long\nservers: 3\n\n" + golden + "".join(f"expect s1.term<{n}\n" for n in range(1, 400))
    path = tmp_path / "long.scenario"
    path.write_text(text, encoding="utf-8")

    done = _on_a_full_disk(tmp_path, *words, "long.scenario")

    assert done.returncode == 2
    assert done.stderr == "error: long.scenario cannot be written: File too large\n"
    assert path.read_text(encoding="utf-8") == text
    assert list(tmp_path.iterdir()) == [path]


def test_a_file_keeps_its_mode_and_its_link(tmp_path: Path) -> None:
    """A symbolic link stays, and what it leads to is written."""
    file, link = tmp_path / "file", tmp_path / "link"
    file.write_text("old", encoding="utf-8")
    file.chmod(0o640)
    link.symlink_to("file")

    write_file(link, "new")

    assert link.is_symlink() and file.read_text(encoding="utf-8") == "new"
    assert file.stat().st_mode & 0o777 == 0o640


def test_a_new_file_has_the_usual_mode(tmp_path: Path) -> None:
    """It is made as any other file, in folders that are made on the way."""
    usual = tmp_path / "usual"
    usual.touch()

    write_file(tmp_path / "a" / "b", "new")

    assert (tmp_path / "a" / "b").stat().st_mode == usual.stat().st_mode


def test_a_pipe_is_written_to(tmp_path: Path) -> None:
    """Pipes and devices are not replaced by regular files."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)

    write_file(pipe, "text")

    assert os.read(reader, 10) == b"text" and pipe.is_fifo()
    os.close(reader)


def test_a_folder_is_no_file(tmp_path: Path) -> None:
    """The error names it."""
    with pytest.raises(UsageError, match="cannot be written: Is a directory"):
        write_file(tmp_path, "text")


@pytest.mark.parametrize(
    ("words", "files"),
    [
        (
            (
                "check",
                "--bound",
                "timeouts=3",
                "--mutant",
                "counts_stale_votes",
                "--write=f",
                "--html=h",
                "--trace=t",
            ),
            {"f", "h", "t"},
        ),
        (("run", "a.scenario", "b.scenario"), {"a.scenario", "b.scenario", "reports/a.html", "reports/b.html"}),
    ],
)
@pytest.mark.parametrize("closes_both", [False, True])
def test_files_are_written_although_nobody_reads_the_output(
    tmp_path: Path, words: tuple[str, ...], files: set[str], closes_both: bool
) -> None:
    """As with `| head`; the exit code is that of the verdict, and nothing is complained about."""
    for name in ("a.scenario", "b.scenario") if words[0] == "run" else ():
        (tmp_path / name).write_text(WRONG, encoding="utf-8")
    reader, writer = os.pipe()
    os.close(reader)

    errors = writer if closes_both else subprocess.PIPE
    done = subprocess.run([RAFTFRAME, *words], cwd=tmp_path, stdout=writer, stderr=errors, check=False)

    os.close(writer)
    assert (done.returncode, done.stderr or b"") == (1, b"")
    assert {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()} == files


FAILS = ("check", "--bound", "timeouts=2", "--mutant", "votes_for_everybody")


@pytest.mark.parametrize(("term", "code"), [(1, 2), (5, 1)])
def test_a_full_standard_output_is_no_pass_and_hides_no_failure(tmp_path: Path, term: int, code: int) -> None:
    (tmp_path / "a.scenario").write_text(WRONG.replace("5", str(term)), encoding="utf-8")

    with Path("/dev/full").open("wb") as full:
        command = [RAFTFRAME, "run", "a.scenario"]
        done = subprocess.run(command, cwd=tmp_path, stdout=full, stderr=subprocess.PIPE, text=True, check=False)

    assert done.returncode == code
    assert done.stderr == "error: the standard output cannot be written: No space left on device\n"


def test_a_scenario_stays_if_its_page_has_no_room(tmp_path: Path) -> None:
    done = _on_a_full_disk(tmp_path, *FAILS)

    assert done.returncode == 1
    assert [path.suffix for path in (tmp_path / "reports").iterdir()] == [".scenario"]
    assert "raftframe replay reports/" in done.stdout and "no html was saved" in done.stderr


@pytest.mark.parametrize("flag", ["--write", "--html", "--record-failures"])
def test_a_file_that_cannot_be_written_costs_neither_the_verdict_nor_the_next_file(call: Call, flag: str) -> None:
    Path("wall").touch()

    code, out, errors = call(*FAILS, flag, "wall/x.scenario", "--trace", "t.json", "--json")

    assert (code, json.loads(out)["verdict"]) == (1, "fail")
    assert Path("t.json").exists() and "wall/x.scenario cannot be written" in errors


@pytest.mark.parametrize(("flag", "code"), [("--html", 1), ("--record-failures", 2)])
def test_run_prints_its_results_although_a_file_cannot_be_written(call: Call, flag: str, code: int) -> None:
    Path("wall").touch()
    Path("a.scenario").write_text(WRONG, encoding="utf-8")

    found, out, errors = call("run", "a.scenario", flag, "wall/x", "--json")

    assert (found, json.loads(out)["instances"]) == (code, 1)
    assert "wall/x cannot be written" in errors


def test_fmt_goes_on_after_a_file_that_has_no_room(tmp_path: Path) -> None:
    for name, count in (("a.scenario", 400), ("b.scenario", 1)):
        (tmp_path / name).write_text("scenario: x\n\n" + "expect s1.term<5\n" * count, encoding="utf-8")

    done = _on_a_full_disk(tmp_path, "fmt", ".")

    assert (done.returncode, done.stdout) == (2, "changed b.scenario\n")


def test_a_new_file_is_whole_or_missing_and_replaces_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_new_file(tmp_path / "old", b"old")
    monkeypatch.setattr(os, "fsync", lambda _: os.close(-1))

    for name in ("old", "new"):
        with pytest.raises(OSError, match=r"File exists|Bad file"):
            write_new_file(tmp_path / name, b"new")

    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"old": b"old"}


def test_recordings_at_the_same_time_keep_the_entries_of_each_other(tmp_path: Path) -> None:
    def record(name: str) -> None:
        with Baseline.editing(tmp_path / "known.json") as baseline:
            time.sleep(0.02)
            baseline.findings[name] = "why"

    threads = [threading.Thread(target=record, args=(name,)) for name in "abc"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert Baseline.read(tmp_path / "known.json").findings.keys() == {*"abc"}
    assert [path.name for path in tmp_path.iterdir()] == ["known.json"]


def test_settings_in_another_encoding_are_refused_with_their_line(call: Call) -> None:
    Path("raftframe.toml").write_text('[tool.raftframe]\ncommands = ["café"]\n', encoding="cp1252")

    code, _out, errors = call(*FAILS)

    assert code == 2 and "raftframe.toml is not UTF-8 text: line 2 has the byte 0xe9" in errors


def test_reports_of_files_with_one_name_are_kept_apart(call: Call, tmp_path: Path) -> None:
    """Pictures and counterexamples lie in folders like those of their scenarios."""
    for folder in ("a", "b"):
        (tmp_path / folder).mkdir()
        text = "scenario: x\nservers: 3\n\nelect s1\ncrash s2\nrestart s2\ntimeout s3\ndeliver RequestVote s3 -> s2\n"
        (tmp_path / folder / "same.scenario").write_text(text, encoding="utf-8")

    code, out, _errors = call("run", "a", "b", "--mutant", "forgets_term_on_restart", "--write", "found")

    assert code == 1
    for folder in ("a", "b"):
        assert f"trace:  reports/{folder}/same.html\n" in out
        assert f"  written: found/{folder}/same_monotonic_term.scenario (" in out
        assert (tmp_path / "reports" / folder / "same.html").exists()


def test_report_names_are_distinct(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also where ids differ in signs only, and where files lie elsewhere."""
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")

    ids = [
        "x.scenario",
        "x.scenario[N=1]",
        "x.scenario[N=-1]",
        "x.scenario[to=a b]",
        "x.scenario[to=a/b]",
        "../x.scenario",
    ]
    names = [str(report_name(one)) for one in ids]

    assert names[:5] == ["x", "x[N=1]", "x[N=-1]", "x[to=a+b]", "x[to=a%2Fb]"]
    assert names[5] == str((tmp_path / "x").relative_to("/"))


def test_a_report_that_cannot_be_written_does_not_end_the_run(call: Call, tmp_path: Path) -> None:
    """The other files are run, and the verdict stands."""
    for name in ("a", "b"):
        (tmp_path / f"{name}.scenario").write_text(WRONG, encoding="utf-8")
    (tmp_path / "reports").write_text("no folder", encoding="utf-8")

    code, out, _errors = call("run", "a.scenario", "b.scenario")

    assert code == 1 and "1 file" not in out and "2 failed" in out
    assert "no trace: reports/b.html cannot be written: " in out


def test_the_violation_of_an_explore_is_written(call: Call, tmp_path: Path) -> None:
    """`--write` tells the whole run, from the first step of the scenario, and it breaks the same property again."""
    header = "scenario: race\nservers: 3\nstate_map: votes_for_everybody\n"
    text = f"{header}\ntimeout s1\ntimeout s2\nexplore\n  vary deliver, timeout\n"
    (tmp_path / "race.scenario").write_text(text, encoding="utf-8")

    code, out, _errors = call("run", "race.scenario", "--write", "found")

    assert code == 1 and "  written: found/race_one_vote_per_term.scenario (" in out
    code, out, _errors = call("replay", "found/race_one_vote_per_term.scenario")
    assert code == 1 and "one_vote_per_term violated after step" in out


LIFT = """from checker import ObjectSystem

class Lift:
    def __init__(self):
        self.floor = 0

    def up(self):
        self.floor += STRIDE

lifts = ObjectSystem(["a"], lambda name, node: Lift(), events={"up": Lift.up})

def below_roof(nodes):
    assert nodes["a"].floor <= 4
"""


def test_the_written_violation_of_an_explore_keeps_its_bounds(call, tmp_path):
    """A stride of 2 is half a fix: the two saved steps pass, but the search around them may take four."""
    header = "scenario: ride\nformat: 3\nsystem: lift.py:lifts\ninvariant: lift.py:below_roof\n"
    (tmp_path / "ride.scenario").write_text(f"{header}\nexplore\n  vary up, deliver\n  limit up 4\n")
    (tmp_path / "lift.py").write_text(LIFT.replace("STRIDE", "3"))
    call("run", "ride.scenario", "--write", ".")
    codes = []

    for stride in "1 + 1 + 1", "1 + 1", "1":
        (tmp_path / "lift.py").write_text(LIFT.replace("STRIDE", stride))
        codes.append(subprocess.run([RAFTFRAME, "run", "ride_below_roof.scenario"], cwd=tmp_path).returncode)

    assert codes == [1, 1, 0]


def test_a_planted_bug_is_not_blamed_for_another_one(call: Call, tmp_path: Path) -> None:
    """A file in a folder keeps a state map of its own; one that is named is run with the bug that was asked for."""
    header = (
        "scenario: x\nservers: 3\nstate_map: forgets_vote_on_restart\nknown-bug: one_vote_per_term; it is planted\n"
    )
    steps = "timeout s1\ndeliver RequestVote s1 -> s3\ncrash s3\nrestart s3\ntimeout s2\ndeliver RequestVote s2 -> s3\n"
    (tmp_path / "all").mkdir()
    (tmp_path / "all" / "own.scenario").write_text(f"{header}\n{steps}", encoding="utf-8")

    assert call("run", "all", "--mutant", "counts_refusals")[0] == 0
    assert call("run", "all/own.scenario", "--mutant", "counts_refusals")[0] == 1


def test_the_page_of_a_saved_scenario_lies_beside_it(
    call: Call, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("x.scenario", "reports/x.scenario"):
        write_file(Path(name), WRONG)
        call("run", name)

    assert sorted(map(str, Path().rglob("x*.html"))) == ["reports/x.html", "reports/x.run.html"]
