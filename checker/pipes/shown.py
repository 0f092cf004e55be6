"""Takes a step once more for the user, who sees what the node prints in it, and can stop it in a debugger.

A second copy of the program takes only these steps. So each runs once, in the order of the trace, and standard error
has nothing else meanwhile. That copy has the variable `RAFTFRAME_REPLAY`, with which a program can turn its logs on.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from checker.errors import NondeterminismError
from checker.model.describing.debugging import DEBUGGING, first_lines
from checker.model.describing.source_lines import PythonLine
from checker.model.system import ActorId
from checker.pipes.connection import PipeConnection
from checker.pipes.histories import EventHistory
from checker.pipes.program import ProgramError, ProgramTimeoutError, own_line

REPLAY_VARIABLE: Final = "RAFTFRAME_REPLAY"


class ShownProgram:
    """The second copy of the program of *connection*."""

    def __init__(self, connection: PipeConnection) -> None:
        self._timeout_s = connection.timeout_s
        self._connection = PipeConnection(
            connection.command, connection.timeout_s, {**connection.variables, REPLAY_VARIABLE: "1"}
        )

    def lines_of(
        self, actor: ActorId, history: EventHistory | None, event: str, error: Exception | None, stops: bool
    ) -> list[str]:
        """Return what *actor* prints on *event*, at which it has failed if there is an *error*.

        If *stops*, the user can attach a debugger first. While she can, only a step that has hung before has a time
        limit.
        """
        if error is not None and DEBUGGING.stops_at_exceptions:
            stops, DEBUGGING.stops_at_exceptions = True, False
        program = self._connection.program()
        has_limit = not DEBUGGING.is_interactive or (isinstance(error, ProgramTimeoutError) and not stops)
        program.timeout_s = self._timeout_s if has_limit else math.inf
        try:
            if history is not None and not self._connection.rests_after(history):
                with program.capturing():  # the earlier steps have shown their output
                    self._connection.answer(history.before, history.event)
        except (ProgramError, NondeterminismError) as problem:
            return [f"the output is unknown: with {REPLAY_VARIABLE}=1, {problem}"]
        if stops:
            _wait_for_debugger(actor, program.pid)
        with suppress(ProgramError), program.capturing() as printed:  # the trace has the failure already
            self._connection.answer(history, event)
        return first_lines(printed)

    def waits_after(self, events: Sequence[str]) -> tuple[PythonLine, ...]:
        """Return the user's lines at which the tasks of a new node wait after *events*."""
        connection = self._connection
        node, program = next(connection.ids), connection.program()
        program.timeout_s = self._timeout_s
        stacks = connection.repeat(node, events, f'{{"id":{node},"waits":true}}').get("waits") or ()
        connection.drop(node, program)
        return tuple(sorted(filter(None, map(own_line, stacks)), key=lambda line: (line.path, line.number)))

    def close(self) -> None:
        """End the program. The next step starts it again."""
        self._connection.close()


def _wait_for_debugger(actor: ActorId, pid: int) -> None:
    print(
        f"process {pid} is about to take the step of {actor}. Attach your debugger (dlv attach {pid}, gdb -p {pid}), "
        "set a breakpoint, and press Enter",
        file=sys.stderr,
    )
    with suppress(OSError):  # pytest has taken the input
        sys.stdin.readline()
