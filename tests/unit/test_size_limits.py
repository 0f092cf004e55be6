"""Oversized input is refused before it is read or built, with a message that names the limit."""

from __future__ import annotations

from pathlib import Path

import pytest

from checker import UsageError
from checker.input_files import read_limited
from checker.traces import baseline


def sparse_file(path: Path, size: int) -> Path:
    with path.open("wb") as file:
        file.truncate(size)
    return path


def test_an_oversized_baseline_is_refused(tmp_path) -> None:
    path = sparse_file(tmp_path / "known.json", baseline.MOST_BYTES + 1)

    with pytest.raises(UsageError, match=r"known.json has more than 256 MiB, which is the limit for a baseline$"):
        baseline.Baseline.read(path)


def test_a_device_without_an_end_is_read_only_up_to_the_limit() -> None:
    with pytest.raises(UsageError, match="more than 2 MiB"):
        read_limited(Path("/dev/zero"), 2 << 20, "a test")


def test_a_file_at_the_limit_is_read_whole(tmp_path) -> None:
    assert read_limited(sparse_file(tmp_path / "file", 2 << 20), 2 << 20, "a test") == bytes(2 << 20)
