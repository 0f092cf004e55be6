"""Users' text gives no orders to a terminal or to GitHub's runner, and no encoding ends a command."""

from __future__ import annotations

import io
import json
import re
from pathlib import Path

import click
import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from scenarios.cli import raftframe
from scenarios.commands.output import guarded, print_document, printable
from scenarios.commands.results import github
from scenarios.commands.results.annotations import Annotation
from scenarios.commands.results.sarif import as_sarif
from tests.example_counts import examples


@settings(max_examples=examples(1_500), derandomize=True, deadline=None)
@given(st.lists(st.text(":#[ \t\r\na", max_size=5), max_size=6))
def test_no_pieces_of_text_make_a_workflow_command(pieces: list[str]) -> None:
    written = io.StringIO()

    guarded(written, escapes_commands=True).writelines(pieces)

    text = written.getvalue()
    assert "##[" not in text
    assert not any(line.lstrip().startswith("::") for line in re.split("[\r\n]", text))
    assert text.replace("\\u005b", "[").replace("\\", "") == "".join(pieces)


def test_a_terminal_gets_only_colours() -> None:
    written = io.StringIO()

    guarded(written, escapes_controls=True).write("\x1b[31mred\x1b[0m\t\x1b]0;title\x07\x1b[2J\rover\n")

    assert written.getvalue() == "\x1b[31mred\x1b[0m\t\\x1b]0;title\\x07\\x1b[2J\\rover\n"


@pytest.mark.parametrize(
    ("encoding", "shown"),
    [("ascii", "+-> \\xe9\\u65e5\\ud800"), ("latin-1", "+-> é\\u65e5\\ud800"), ("utf-8", "┌─▶ é日\\ud800")],
)
def test_each_encoding_shows_what_it_can(encoding: str, shown: str) -> None:
    raw = io.BytesIO()
    stream = io.TextIOWrapper(raw, encoding)

    click.echo("┌─▶ é日\ud800", guarded(stream), nl=False)

    assert raw.getvalue().decode(encoding) == shown


def test_a_document_is_utf_8_in_a_pipe_of_any_encoding(monkeypatch: pytest.MonkeyPatch) -> None:
    raw = io.BytesIO()
    monkeypatch.setattr("sys.stdout", guarded(io.TextIOWrapper(raw, "ascii"), escapes_commands=True))

    print_document("::日")

    assert raw.getvalue() == "::日".encode()


def test_a_name_stays_on_its_line(tmp_path: Path) -> None:
    name = "a\n::warning::\x1b[2J"
    events = [{"client": name, "call": ["read"]}, {"client": name, "return": 1}]
    (tmp_path / "history").write_text(json.dumps(events), encoding="utf-8")

    output = CliRunner().invoke(raftframe, ["linearize", str(tmp_path / "history")], color=True).stdout

    assert printable(name) == "a\\n::warning::\\x1b[2J"
    assert output.count(printable(name)) == 2


def test_only_annotations_are_commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "own.py").write_text("def holds(states):\n    print('::add-mask::a')\n    return 'is\\n::debug::b'\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)
    options = ["--invariant", f"{tmp_path / 'own.py'}:holds", "--bound", "timeouts=1", "--format", "github"]

    output = CliRunner().invoke(raftframe, ["check", *options]).output

    assert {line.split()[0] for line in output.splitlines() if line.lstrip().startswith("::")} == {"::error"}
    assert "\\::add-mask::a" in output


@pytest.mark.parametrize("file", [".github/workflows/ci.yml", "pyproject.toml", "."])
def test_each_result_of_sarif_has_a_location(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: str) -> None:
    monkeypatch.setenv("GITHUB_WORKSPACE", str(tmp_path))
    monkeypatch.setenv("GITHUB_WORKFLOW_REF", "shop/shop/.github/workflows/ci.yml@refs/heads/main")
    (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / file).touch()

    (result,) = as_sarif([Annotation(rule="unknown", subject="check", headline="cut")])["runs"][0]["results"]

    assert [one["physicalLocation"]["artifactLocation"]["uri"] for one in result["locations"]] == [file]


def test_text_cannot_end_a_block_of_the_summary() -> None:
    assert github._fenced("text", "```\n# a title\n") == "````text\n```\n# a title\n````\n\n"
