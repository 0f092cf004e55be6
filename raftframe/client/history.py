"""Writes what clients call and get back to a file that `raftframe linearize` judges (docs/reference/recordings.md)."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from raftframe.private_files import open_private


class HistoryFile:
    """A history of several clients, on one or more threads or processes of one machine, which share its clock.

    Each event is appended as one line at once, so a killed process loses none. *about* has keys for every event, such
    as `object`.
    """

    def __init__(self, path: Path | str, about: Mapping[str, object] | None = None) -> None:
        self._file = open_private(Path(path))
        self._about = dict(about or {})

    def call(self, client: str, operation: Sequence[object]) -> None:
        """Write that *client* calls *operation*, a name with arguments."""
        self._write(client=client, call=operation)

    def answer(self, client: str, answer: object) -> None:
        """Write that *client* has the answer to its call. If it gets none, write nothing."""
        self._write(client=client, **{"return": answer})

    def no_effect(self, client: str) -> None:
        """Write that the call of *client* has had no effect and never will."""
        self._write(client=client, no_effect=True)

    def fault(self, text: str) -> None:
        """Write that something disturbs the servers."""
        self._write(fault=text)

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _write(self, **event: object) -> None:
        line = json.dumps({"time": time.monotonic(), **event, **self._about})
        self._file.write(f"{line}\n".encode())
