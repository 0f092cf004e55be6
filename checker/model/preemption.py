"""Lets a caller of `System.step` do without the extra outcomes: a held thread, or another random number.

A search wants all of them. A scenario takes one only if its line names it, and each outcome costs a replay of the node.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum
from typing import Final

from checker.model.caveats import untried
from checker.model.system import EventKind

LOOP_TURN: Final = "loop_turn"  # the event that continues what such an outcome has left
HELD: Final = " is held "  # in the `choice` of such an outcome, behind the name of the thread
HELD_DATA: Final = f"the data{HELD}back"  # as a hold, it costs a scenario no replay for each message
HELD_TURN: Final = f"the next turn{HELD}back"  # of an event loop, so that another callback joins the last one
HELD_TIMER: Final = f"the timer{HELD}back"  # it is due, and runs in the turn of the next event
HELD_TASK: Final = f"its task{HELD}back"  # a timeout has fired, and other code runs before its task learns that
DRAW: Final = "random draw "  # in the `choice` of an outcome with another random number, before the number of the call
SHUFFLE: Final = "shuffles sets with seed "  # in the `choice` of an outcome that a step has only if its caller names it
CONTINUES: Final = " continues"  # in the `choice` of `LOOP_TURN`, between the thread's name and its further choices
BEFORE_LINE: Final = "before the line"  # follows `HELD`

CHOICE_OF_ERROR: Final = "_raftframe_choice"
"""The attribute of an exception that has the `choice_of_error`. Without that choice, no replay would raise."""

PREEMPTIONS: Final = "preemptions"  # the fault, and its budget
PREEMPT: Final = EventKind("preempt", PREEMPTIONS, is_expected=False)
"""After this event, each line of the user's code can hold a thread of the node, until one is held."""
JOB_THREADS: Final = "job_threads"
"""The setting that gives threads to the jobs of pools and timers. The runs without it keep their faster runtime."""
LOCK_GAP: Final = untried(
    "threads were switched only where a blocking call returns, before your code takes a lock and after it releases "
    "one, and around its calls of files, SQLite, sockets, queues, events and the like: "
    'the argument interleave="lines" also tries each line'
)
ADAPTER_GAP: Final = untried(
    "threads were switched only where a blocking call returns, before your code takes a lock, around I/O outside of "
    'locks, and at its calls of queues, events and the like: the argument interleave="lines" also tries each line'
)


class HiddenView(Enum):
    """Takes the place of the view of a node that no invariant or predicate may read."""

    INTERRUPTED = "interrupted"


class _HoldsOnly:
    """The token of a context in which random numbers still vary."""


class Preemption:
    """Says whether steps have these outcomes now. The others, and their states, are the same either way.

    `blocks` has a token for each open context that turns preemption off. A context must not restore the value that it
    found: threads, greenlets and the garbage collector end contexts in any order. Preemption could then stay off, and
    later searches would pass a race.
    """

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self) -> None:
        self.blocks: set[object] = set()

    @property
    def is_on(self) -> bool:
        """True unless a context has turned preemption off."""
        return not self.blocks

    @property
    def varies_draws(self) -> bool:
        """True if steps have the outcomes with other random numbers."""
        return all(type(token) is _HoldsOnly for token in self.blocks)

    @contextmanager
    def only_if(self, is_wanted: bool, *, keeps_draws: bool = False) -> Iterator[None]:
        """Leave out the extra outcomes within this context, unless it *is_wanted*. With *keeps_draws*, only holds."""
        blocks, token = self.blocks, _HoldsOnly() if keeps_draws else object()
        try:
            if not is_wanted:
                blocks.add(token)
            yield
        finally:
            blocks.discard(token)


PREEMPTION: Final = Preemption()
LOOP_PAUSES: Final = Preemption()
"""The same for the outcomes in which an event loop pauses, or reads its data later."""
LATER_CALLS: Final = Preemption()
"""The same for the outcomes of `fail_call` after the first, if the node sends nothing in that one."""
NAMED_CALL: Final = ContextVar("NAMED_CALL", default="")
"""If this names a pending call, `fail_call` has only the first outcome that fails it."""
CRASH_RULES: Final = Preemption()
"""While this is off, a `departure` may leave out the `rules_about_crashes`, which restart the node."""
MERGING: Final = Preemption()
"""While this is off, equal nodes with threads may be different states. The caller must not search for a cycle then."""


class OutcomeLimit:
    """Serves the steps that leave out outcomes because they have too many. `cuts` counts those steps.

    A live node can take any outcome. To replay its run, such a step also returns the outcome that is `named`.
    """

    IS_ENVIRONMENT = True

    def __init__(self) -> None:
        self.cuts = 0
        self.named = ContextVar("NAMED_OUTCOME", default="")

    @contextmanager
    def keeping(self, choice: object) -> Iterator[None]:
        """Let no step within this context leave out the outcome *choice*, if that is a text."""
        token = self.named.set(choice if isinstance(choice, str) else "")
        try:
            yield
        finally:
            self.named.reset(token)


OUTCOME_LIMIT: Final = OutcomeLimit()


def is_interrupted(state: object) -> bool:
    """Check whether a preemption has stopped the code of a node where even a correct update may be half finished."""
    method = getattr(type(state), "_is_interrupted", None)
    return method is not None and method(state)


def holds_thread(choice: str | None) -> bool:
    """Check whether the outcome with *choice* holds a thread."""
    return choice is not None and HELD in choice


def preempts_thread(choice: str | None) -> bool:
    """Do the same, but leave out the outcomes that only delay data or the turn of a loop."""
    return choice is not None and HELD in choice.replace(f"{HELD}back", "")


def choice_of_error(choice: str | None) -> str:
    """Return the *choice* of a step that has raised, if it names an extra outcome in which the step goes on."""
    return choice if choice and (DRAW in choice or HELD_TASK in choice or SHUFFLE in choice) else ""


def is_extra_outcome(choice: str | None) -> bool:
    """Check whether a step has the outcome with *choice* only while `PREEMPTION` is on."""
    return choice is not None and (HELD in choice or DRAW in choice or SHUFFLE in choice)
