"""Tells the idle waits of a program's only thread from the waits in the middle of its work.

No event may run during the latter, because the real process has no thread for it. These waits are work:

1. A call of a peer: a `connect`, a `send` without room, or a server's `recv` on a connection that it has opened.
2. A sleep or a timed `recv` in an event's handler, unless a `while` loop repeats it. Such a loop waits for the program.
3. A sleep or a timed wait that lies deeper in the main thread's innermost `while` loop than its last idle wait.
   After a wait for input, a sleep at the same depth counts too.

Some other sleeps look like work: those in a handler, in an inner `while` loop, after a wait for input, or beyond
`MOST_WORK_WAITS`. An event runs during them, and the run gets a warning.
"""

from __future__ import annotations

from types import FrameType
from typing import Final, NamedTuple

from checker.objects.ground.sources import source_named

MOST_WORK_WAITS: Final = 8  # in a row; a leader's branch of the loop may never come back to a follower's idle wait
CALL, SLEEP, RECEIVE = "call", "sleep", "receive"


class WaitPlace(NamedTuple):
    """A wait is `depth` functions of the program deep. `loops` has the file and line of each `while` around it."""

    loops: tuple[tuple[str, int], ...]  # the innermost first
    depth: int
    is_sleep: bool

    def lies_below(self, idle: WaitPlace | None) -> bool:
        """Check whether the loop calls this wait between two *idle* ones. A pause does not outrank a wait for input."""
        if idle is None or idle.loops[:1] != self.loops[:1]:
            return False
        return self.is_sleep >= idle.is_sleep and (self.depth, self.is_sleep) > (idle.depth, idle.is_sleep)


def place_of_wait(frames: list[FrameType], *, is_sleep: bool) -> WaitPlace:
    """Return the place of the thread with these *frames*, the innermost first. Those of the test do not count."""
    own = [(source, frame.f_lineno) for frame in frames if (source := source_named(frame.f_globals.get("__name__")))]
    loops = ((source.path, loop.start) for source, line in own for loop in source.while_loops if line in loop)
    return WaitPlace(tuple(loops), len(own), is_sleep)
