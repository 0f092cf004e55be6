"""Measures Porcupine, with one processor, on histories of a register or a key-value map."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from benchmarks.spaces import ToolUnavailable
from checker.linearizability.calls import ClientCall
from checker.linearizability.models import as_tuple

FOLDER = Path(__file__).parent
PROGRAM = FOLDER / "build" / "judge"
NEVER = 1 << 62  # the return of a call without an answer


def build() -> None:
    """Compile `main.go`. Raise `ToolUnavailable` if Go is missing or cannot build it."""
    if shutil.which("go") is None:
        raise ToolUnavailable("Porcupine needs Go, and there is no `go` on the path")
    ended = subprocess.run(["go", "build", "-o", PROGRAM], cwd=FOLDER, capture_output=True, text=True, check=False)
    if ended.returncode:
        raise ToolUnavailable(f"Porcupine can't be built here; go says:\n{ended.stderr.strip()}")


def measure(calls: Sequence[ClientCall], model: str, repetitions: int) -> tuple[str, float]:
    """Return Porcupine's verdict on *calls*, whose times are whole numbers, and its median time in seconds."""
    has_keys = model == "map"
    given = {"Calls": [_as_json(call, has_keys) for call in calls], "HasKeys": has_keys, "Repetitions": repetitions}
    output = subprocess.check_output(PROGRAM, input=json.dumps(given), text=True, env={**os.environ, "GOMAXPROCS": "1"})
    is_linearizable, seconds = json.loads(output)
    return "pass" if is_linearizable else "fail", seconds


def _as_json(call: ClientCall, has_key: bool) -> dict[str, object]:
    name, *arguments, answer = ("" if part is None else str(part) for part in (*as_tuple(call.operation), call.answer))
    return {
        "Name": name,
        "Key": arguments.pop(0) if has_key else "",
        "Arguments": arguments,
        "Answer": answer,
        "Called": call.called,
        "Returned": NEVER if call.returned is None else call.returned,
        "IsOpen": call.returned is None,
    }
