"""Runs a program against the transcripts of the pipe protocol. README.md describes both."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from checker.pipes.program import Program, ProgramError
from checker.pipes.protocol import WHOLE, FormatError, decode, read_announcement, read_answer

TRANSCRIPTS = sorted(Path(__file__).parent.glob("*.txt"))


def first_difference(command: Sequence[str], transcript: Path) -> str | None:
    """Return where the program *command* departs from *transcript*, or None."""
    program, states, request, number = None, {}, None, 0
    try:
        program = Program(command, timeout_s=10)
        for number, line in enumerate(transcript.read_text(encoding="utf-8").split("\n"), 1):  # noqa: B007  # see below
            if line.startswith(">"):
                request = line[2:]
            elif line.startswith("<") and request is None:
                _expect(read_announcement(program.first_line), read_announcement(line[2:].encode()), "the first line")
            elif line.startswith("<"):
                answers, expected = decode(program.ask(f"{request}\n"), list), json.loads(line[2:])
                _expect(len(answers), len(expected), "the number of answers")
                for triple in zip(json.loads(request), answers, expected, strict=True):
                    _compare(*triple, states)
    except (OSError, ProgramError) as error:
        return f"{transcript.name}:{number}: {error}"
    finally:
        if program is not None:
            program.close()
    return None


def _compare(request: dict[str, Any], answer: Any, expected: dict[str, Any], states: dict[int, Any]) -> None:
    """Raise ProgramError unless *answer* means *expected*. *states* has what each node has printed so far."""
    node, what = request["id"], f"the answer to {json.dumps(request)}"
    is_unread = request.get("quiet") or request.get("drop")
    before = {} if is_unread else WHOLE if request.get("complete") else states.get(node, WHOLE)
    try:
        step = read_answer(answer, before)
    except ProgramError as error:
        if isinstance(error, FormatError) or "error" not in expected or expected["error"] not in str(error):
            raise
        return
    if "error" in expected:
        raise ProgramError(f"{what} is no error")
    if is_unread:
        _expect(step is None, bool(expected.get("impossible")), f"impossible in {what}")
        return
    _expect(step, read_answer(expected, WHOLE), what)
    if step is not None:
        states[node] = step.state
        if request.get("complete"):
            _expect(answer.get("details"), expected["details"], f"details in {what}")


def _expect(found: object, expected: object, what: str) -> None:
    if found != expected:
        raise ProgramError(f"{what} is {found}, not {expected}")
