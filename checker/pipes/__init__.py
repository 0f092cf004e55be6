"""Checks nodes that are written in any language: a program reads events and prints states, one JSON value a line.

    from checker import Bounds, check
    from checker.pipes import PipeSystem

    report = check(PipeSystem(["./node"]), properties=[one_holder], bounds=Bounds({"want": 2}))

docs/reference/pipes.md defines the lines, and `protocol.py` reads and writes them. `program.py` runs the program, and
`connection.py` starts it again. `system.py` takes steps from any state, and `live.py` steps that only go forward.
`shown.py` repeats a step for a user who debugs. `isolation.py` selects the steps that a new process repeats.
`build.py` compiles a program.
"""

from __future__ import annotations

from checker.pipes.build import build_program
from checker.pipes.program import ProgramError
from checker.pipes.system import PipeSystem

__all__ = ["PipeSystem", "ProgramError", "build_program"]
