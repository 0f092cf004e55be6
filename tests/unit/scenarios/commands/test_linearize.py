"""`raftframe linearize`: exit codes, the guess of a model, and mistakes."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from checker.errors import UsageError
from scenarios.cli import raftframe


def run(folder: Path, history: str, *options: str) -> tuple[int, str]:
    """Return the exit code for *history*, and the first line."""
    file = folder / "history"
    file.write_text(history, encoding="utf-8")
    result = CliRunner().invoke(raftframe, ["linearize", str(file), *options], catch_exceptions=False)
    return result.exit_code, result.stdout.partition("\n")[0]


def test_the_model_is_guessed(tmp_path: Path) -> None:
    """The operations of the history name the model."""
    locked = '{"client": "a", "call": "acquire"}\n{"client": "a", "return": null}\n'

    assert run(tmp_path, locked) == (0, "linearizable (1 call)")
    code, line = run(tmp_path, locked + locked.replace('"a"', '"b"'))
    assert (code, line) == (1, "not linearizable: no order of the calls explains b's acquire() => null")


def test_a_limit_gives_exit_code_3(tmp_path: Path) -> None:
    """A limit of 0 seconds stops every search."""
    calls = "".join(f'{{"client": "c{n}", "call": ["enqueue", {n}]}}\n' for n in range(20))
    calls += "".join(f'{{"client": "c{n}", "return": null}}\n' for n in range(20))
    calls += "".join(f'{{"client": "c{n}", "call": "dequeue"}}\n' for n in range(20))
    calls += "".join(f'{{"client": "c{n}", "return": {n // 2}}}\n' for n in range(20))

    assert run(tmp_path, calls, "--limit", "time=0") == (3, "unknown: the search has stopped at its limit (40 calls)")
    answered = '{"client": "a", "call": "read"}\n{"client": "a", "return": null}'
    assert run(tmp_path, answered, "--limit", "time=1.5") == (0, "linearizable (1 call)")


@pytest.mark.parametrize(
    ("history", "options", "problem"),
    [
        ('{"client": "a", "call": "jump"}', (), "no built-in model has the operations jump"),
        ('{"client": "a", "call": "read"}', ("--model", "regster"), "did you mean 'register'"),
        ('{"client": "a", "call": "read"}', ("--model", "queue"), "the model has no operation 'read'"),
        ('{"client": "a", "call": ["put", "x", 1]}\n{"client": "a", "return": "OK"}', (), "put returns null in this"),
        ('{"client": "a", "call": "read"}', ("--limit", "time=soon"), "the limit time is 'soon'; write seconds"),
        ('{"client": "a", "call": "read"}', ("--limit", "states=9"), "no limit 'states' here; write --limit time="),
    ],
)
def test_mistakes_are_named(tmp_path: Path, history: str, options: tuple[str, ...], problem: str) -> None:
    """Each message says what to write instead."""
    with pytest.raises(UsageError, match=problem):
        run(tmp_path, history, *options)


def test_arguments_that_a_method_does_not_take_are_named(tmp_path: Path) -> None:
    """The class does not fit the history, which may be linearizable."""
    (tmp_path / "shelf.py").write_text("class Shelf:\n    def add(self, item, number): pass\n", encoding="utf-8")
    history = '{"client": "a", "call": ["add", "pen"]}\n{"client": "a", "return": null}'

    with pytest.raises(UsageError, match=r"Shelf.add\(item, number\) cannot run \('add', 'pen'\): missing"):
        run(tmp_path, history, "--model", f"{tmp_path / 'shelf.py'}:Shelf")


def test_a_class_that_needs_arguments_is_named(tmp_path: Path) -> None:
    (tmp_path / "shelf.py").write_text("class Shelf:\n    def __init__(self, size): pass\n", encoding="utf-8")

    with pytest.raises(UsageError, match=r"Shelf cannot be called without arguments: TypeError: .* 'size'"):
        run(tmp_path, '{"client": "a", "call": "read"}', "--model", f"{tmp_path / 'shelf.py'}:Shelf")


def test_an_exception_of_the_class_is_shown(tmp_path: Path) -> None:
    """The mistake may be in the class, and not in the system."""
    (tmp_path / "shelf.py").write_text("class Shelf:\n    def take(self, item): return {}[item]\n", encoding="utf-8")
    (tmp_path / "history").write_text('{"client": "a", "call": ["take", "pen"]}\n{"client": "a", "return": 1}')

    result = CliRunner().invoke(
        raftframe, ["linearize", str(tmp_path / "history"), "--model", f"{tmp_path / 'shelf.py'}:Shelf"]
    )

    assert result.exit_code == 1
    assert "In some states, this call raises KeyError: 'pen' (shelf.py:2 in take)." in result.stdout


def test_a_history_without_an_answer_is_unknown(tmp_path: Path) -> None:
    """Any system could have that history."""
    assert run(tmp_path, '{"client": "a", "call": "read"}') == (3, "unknown: no call has an answer to check (1 call)")


def test_the_page_does_not_overwrite_the_history(tmp_path: Path) -> None:
    """The history cannot be recorded again."""
    with pytest.raises(UsageError, match="would overwrite the history"):
        run(tmp_path, '{"client": "a", "call": "read"}', "--html", str(tmp_path / "history"))


def test_a_clock_that_is_too_coarse_is_named(tmp_path: Path) -> None:
    """The read is wrong, but nothing says that the write came first."""
    file = tmp_path / "history"
    calls = '{"time": 1, "client": "a", "call": ["write", 1]}\n{"time": 2, "client": "a", "return": null}\n'
    file.write_text(calls + '{"time": 2, "client": "a", "call": "read"}\n{"time": 2, "client": "a", "return": null}')

    result = CliRunner().invoke(raftframe, ["linearize", str(file)])

    assert result.stdout.startswith("linearizable (2 calls)\nThe clock is too coarse for 1 call:")


def test_files_of_other_programs(tmp_path: Path) -> None:
    """Some begin with a byte order mark. Files that are not UTF-8 are refused."""
    call = '{"client": "a", "call": ["write", "é"]}\n{"client": "a", "return": null}'

    assert run(tmp_path, f"\ufeff{call}") == (0, "linearizable (1 call)")
    file = tmp_path / "latin"
    file.write_text(call, encoding="latin-1")
    with pytest.raises(UsageError, match="latin is not UTF-8 text"):
        CliRunner().invoke(raftframe, ["linearize", str(file)], catch_exceptions=False)


def test_a_missing_file_is_named() -> None:
    with pytest.raises(UsageError, match="there is no file nowhere"):
        CliRunner().invoke(raftframe, ["linearize", "nowhere"], catch_exceptions=False)
