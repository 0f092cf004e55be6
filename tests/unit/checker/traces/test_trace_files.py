"""A file with a trace is read within limits, and a damaged one is refused with its name."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.errors import UsageError
from checker.traces import json_format
from checker.traces.json_format import read_trace, to_json
from checker.traces.trace import SentMessage, StepKind, Trace, TraceStep
from tests.example_counts import examples

STEP = TraceStep(StepKind.LOCAL, "call", "ann", sent=(SentMessage(1, "ann", "bob", "é"),), after={"ann": {"n": "1"}})
TRACE = Trace(title="a call", actors=("ann", "bob"), before={"ann": {"n": "0"}, "bob": {}}, steps=(STEP,))
TEXT = to_json(TRACE)


def test_a_compressed_file_of_windows_is_read(tmp_path: Path) -> None:
    (tmp_path / "trace").write_bytes(gzip.compress(TEXT.replace("\n", "\r\n").encode("utf-16")))

    assert read_trace(tmp_path / "trace") == TRACE


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("[" * 3_000, "nested more than 100 deep"),
        (" " * 5_001, "more than 5,000 characters"),
        (f"{TEXT}1", "Extra data"),
    ],
    ids=["nesting", "size", "rest"],
)
def test_limits_are_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, problem: str) -> None:
    monkeypatch.setattr(json_format, "LONGEST_TRACE", 5_000)
    (tmp_path / "trace").write_text(text, encoding="utf-8")

    with pytest.raises(UsageError, match=problem):
        read_trace(tmp_path / "trace")


@settings(max_examples=examples(600), derandomize=True, deadline=None)
@given(place=st.integers(0, len(TEXT)), length=st.integers(0, 9), damage=st.text('{}[]",:1a', max_size=3))
def test_a_damaged_trace_is_read_or_refused(
    tmp_path_factory: pytest.TempPathFactory, place: int, length: int, damage: str
) -> None:
    file = tmp_path_factory.getbasetemp() / "damaged trace"
    file.write_text(TEXT[:place] + damage + TEXT[place + length :], encoding="utf-8")

    try:
        assert len(read_trace(file).steps) == 1
    except UsageError as error:
        assert str(error).startswith(str(file))
