"""No small file keeps the loader busy: it ends with a result, or with an error that names the place and the bound."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from benchmarks.fuzz_scenarios import fuzz, limited
from scenarios.language.formatter import format_text
from scenarios.language.loaded import LoadedFile
from scenarios.language.loader import load

from .support import loaded

LOAD_S = 5.0  # of processor time; most take less than one
TOO_LARGE = "with all calls and parameters this file has more than 12,500 lines, or 1,000,000 characters"


def calls(levels: int, line: str) -> str:
    """A chain of so many defines, each of which has *line* twice, with the name of the next in place of NEXT."""
    chain = [f"define d{n} $x\n" + f"  {line}\n".replace("NEXT", f"d{n + 1}") * 2 for n in range(levels)]
    return "".join(chain) + f"define d{levels} $x\n  timeout $x\ncall d0 s1\n"


def check(file: LoadedFile, line: int, message: str) -> None:
    """The last error of *file* is *message*, on *line*."""
    assert file.errors
    assert (file.errors[-1].span.line, file.errors[-1].message) == (line, message)
    assert not file.instances


@pytest.mark.parametrize(
    ("body", "line", "message"),
    [
        (calls(27, "call NEXT $x"), 86, TOO_LARGE),
        (calls(27, "call NEXT $x$x"), 41, "with its parameters this line has more than 10,000 characters"),
        (calls(60, "call NEXT $x"), 155, "blocks and calls are nested more than 50 levels deep"),
        ("note " + "a" * 10_000, 4, "a line of 10,005 characters"),
        ("\n".join(f"wrong{n}" for n in range(500)), 104, "more than 100 errors"),
        (
            "\n".join(f'case "{n}"\n  settle' for n in range(65)),
            132,
            "65 parameter combinations, but the maximum is 64",
        ),
    ],
    ids=["nested calls", "doubled arguments", "deep calls", "long line", "errors", "cases"],
)
def test_a_body_that_asks_for_too_much(body: str, line: int, message: str) -> None:
    """The error stands where the bound was reached."""
    with limited(LOAD_S):
        check(loaded(body), line, message)


@pytest.mark.parametrize(
    ("header", "line", "message"),
    [
        (
            "param: A = {80}\nparam: B = {80}\nparam: C = 1\npairwise: on",
            5,
            "`pairwise` leaves more than 64 parameter combinations",
        ),
        (
            "param: A = {80}\nparam: B = {80}\nparam: C = {80}",
            5,
            "more than 10,000 parameter combinations, but the maximum is 64",
        ),
        (
            "param: A = {90}\nparam: B = {90}\n" + "assume: A != B or A == B\n" * 9,
            11,
            TOO_LARGE,
        ),
    ],
    ids=["pairwise", "combinations", "assumptions"],
)
def test_a_header_that_asks_for_too_much(header: str, line: int, message: str) -> None:
    """Combinations are counted before they are made."""
    values = ", ".join(map(str, range(80))), ", ".join(map(str, range(90)))
    text = header.replace("{80}", values[0]).replace("{90}", values[1])

    with limited(LOAD_S):
        check(loaded("settle", f"servers: 3\n{text}"), line, message)


def test_files_that_use_each_other(tmp_path: Path) -> None:
    """A file is read once, however many ways lead to it, and no scenario uses more than 50."""
    top = tmp_path / "top.scenario"
    for number in range(60):
        uses = f'use "{number + 1}.scenario"\nuse "./{number + 1}.scenario"\n' if number < 59 else ""
        text = f"scenario: file {number}\n\n{uses}define d{number}\n  settle\n"
        (tmp_path / f"{number}.scenario").write_text(text)
    text = 'scenario: some\nservers: 3\n\nuse "{}.scenario"\ncall d59\n'

    with limited(LOAD_S):
        assert load(top, text=text.format(10)).ok
        assert [one.message for one in load(top, text=text.format(9)).errors] == ["more than 50 files are used"]


def test_many_short_lines() -> None:
    """Recorded output and comments take a time that grows with the file, not with its square."""
    with limited(LOAD_S):
        assert loaded("show s1\n" + "| a\n" * 40_000).ok
        format_text("scenario: some\nservers: 3\n\nsettle\n" + "# a\n" * 40_000)


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("pipe", "it is not a regular file"),
        ("folder", "it is not a regular file"),
        ("loop", "too many levels of symbolic links"),
        ("large", "it has more than 1,000,000 characters"),
        ("binary", "it is not UTF-8 text; save it as UTF-8"),
        ("zeros", "it is not text"),
    ],
)
def test_files_that_are_no_scenario(tmp_path: Path, name: str, reason: str) -> None:
    """A file that cannot be a scenario is one error, in `use` and by itself."""
    path = tmp_path / f"{name}.scenario"
    make: dict[str, Callable[[], object]] = {
        "pipe": lambda: os.mkfifo(path),
        "folder": path.mkdir,
        "loop": lambda: path.symlink_to(path),
        "large": lambda: path.write_text("# a line\n" * 120_000),
        "binary": lambda: path.write_bytes(b"\x80\xfe\n\x80" * 50),
        "zeros": lambda: path.write_bytes(bytes(100)),
    }
    make[name]()

    with limited(LOAD_S):
        alone = load(path)
        used = load(tmp_path / "a.scenario", text=f'scenario: some\nservers: 3\n\nuse "{path.name}"\nsettle\n')

    assert [one.message for one in alone.errors] == [f"cannot read this file: {reason}"]
    assert [(one.message, one.label) for one in used.errors] == [(f"cannot read `{path.as_posix()}`", reason)]


def test_a_device_is_not_read() -> None:
    """`/dev/zero` has no end."""
    with limited(LOAD_S):
        assert [one.message for one in load("/dev/zero").errors] == ["cannot read this file: it is not a regular file"]


def test_servers_that_are_no_number() -> None:
    """A `$` that names no parameter is part of the word."""
    messages = [one.message for one in loaded("settle", "servers: $N $\nparam: N = 3").errors]

    assert messages == ["`servers` must be a number, not `3 $`"]


def test_clients_are_no_servers() -> None:
    """A client has links, and neither a role nor a term. (The benchmark below found this one.)"""
    for line in ("expect c3 is leader", "crash c1", "expect c1.term == 1", "deliver any c1 -> s1"):
        assert [one.message[5:] for one in loaded(line).errors] == ["is a client, not a server"], line
    assert loaded("isolate c1\npartition c1 s1 | s2 s3\ncut c1 -> s1\nheal c1 | s1").ok


def test_damaged_files() -> None:
    """The short form of `benchmarks/fuzz_scenarios.py`."""
    tally = fuzz(count=60, seed=20)

    assert not tally.failures, "\n".join(failure.text for failure in tally.failures)
    assert tally.outcomes["wrong"] > 10
    assert tally.outcomes["pass"] > 2
