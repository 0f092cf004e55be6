"""Checks nodes that are written in any language: a program reads events and prints states, one JSON object a line.

    from checker import Bounds, check
    from checker.pipes import PipeSystem

    report = check(PipeSystem(["./node"]), properties=[one_holder], bounds=Bounds({"want": 2}))

docs/your_code.md describes the lines. `program.py` runs the program, and `system.py` reads its answers.
"""

from __future__ import annotations

from checker.pipes.program import ProgramError
from checker.pipes.system import PipeSystem

__all__ = ["PipeSystem", "ProgramError"]
