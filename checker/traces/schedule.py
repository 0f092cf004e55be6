"""Schedules as text: one line for each action, as traces show it, such as `deliver ask ann -> bob at=1`.

A schedule names messages by their text, so it survives small changes of the code. If no message has exactly this text,
the first one with the same type, sender and receiver is meant. If several messages have the same text, ` nth 2` means
the second one.

The lines are those of a scenario. The spellings ` #2` and `lose the connection of a and b` are read too.

The lines below `repeat forever` are the loop of a run that never ends.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from attrs import evolve, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.channels import place_of
from checker.model.description import describe_as_message
from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    Action,
    Delivery,
    Disconnect,
    Drop,
    Duplication,
    GlobalState,
    LocalEvent,
    StateSpace,
    Transition,
)
from checker.model.system import ActorId, System
from checker.traces.lines import event_line, kind_of, one_line
from checker.traces.recording import choice_text, describe_message, disconnect_text
from checker.traces.trace import SentMessage, StepKind, TraceStep

REPEAT: Final = "repeat forever"
_FAULTS = {StepKind.DROP: DROPS, StepKind.DUPLICATE: DUPLICATES}


def schedule_of(system: System, states: Sequence[GlobalState], transitions: Iterable[Transition]) -> tuple[str, ...]:
    """Return the schedule of an execution. Each of *transitions* starts in the state at the same place in *states*."""
    return tuple(
        action_line(system, state, transition.action) for state, transition in zip(states, transitions, strict=False)
    )


def action_line(system: System, state: GlobalState, action: Action) -> str:
    """Return the line of *action*, which is possible in *state*."""
    if isinstance(action, LocalEvent):
        return f"{_local_line(action.kind, action.actor)}{choice_text(action.choice)}"
    if isinstance(action, Disconnect):
        return disconnect_text(action.source, action.target)
    contents = dict(state.channels)[action.source, action.target].choices()
    line = _message_line(action, describe_message(system, contents[place_of(action.message, contents)]))
    same = [message for message in contents if _message_line(action, describe_message(system, message)) == line]
    number = place_of(action.message, same) + 1
    choice = action.choice if isinstance(action, Delivery) else ""
    return f"{line}{f' nth {number}' if number > 1 else ''}{choice_text(choice)}"


def _local_line(kind: str, actor: ActorId) -> str:
    return one_line(event_line(TraceStep(StepKind.LOCAL, kind, str(actor)), {}))


def _message_line(action: Delivery | Drop | Duplication, text: str) -> str:
    kind = _kind_of(action)
    sent = SentMessage(1, str(action.source), str(action.target), text)
    return one_line(event_line(TraceStep(kind, kind.value, message=1), {1: sent})).strip()


def _kind_of(action: Delivery | Drop | Duplication) -> StepKind:
    if isinstance(action, Delivery):
        return StepKind.DELIVER
    return StepKind.DROP if isinstance(action, Drop) else StepKind.DUPLICATE


def find_transition(space: StateSpace, state: GlobalState, line: str) -> Transition | None:
    """Return the transition of *state* that *line* means, or None if it is impossible."""
    actions = {action_line(space.system, state, action): action for action in space.actions(state)}
    for action in list(
        actions.values()
    ):  # a file may name a message by its plain text, where the system has a better one
        if isinstance(action, Delivery | Drop | Duplication):
            actions.setdefault(_message_line(action, describe_as_message(action.message)), action)
    for written, action in actions.items():
        found = None
        if line == written:
            found = space.apply(state, action)
        elif isinstance(action, LocalEvent | Delivery) and line.startswith(f"{written} ("):
            found = space.apply(state, evolve(action, choice=line[len(written) + 2 : -1]))
        if found is not None:
            return found
    alike = (space.apply(state, action) for action in actions.values() if _is_alike(space.system, action, line))
    return next(filter(None, alike), None)


def _is_alike(system: System, action: Action, line: str) -> bool:
    """Check whether *line* means a message of the same type on the same channel."""
    if isinstance(action, LocalEvent | Disconnect):
        return False
    kind = kind_of(describe_message(system, action.message))
    short = " ".join(filter(None, (_kind_of(action).value, kind, f"{action.source} -> {action.target}")))
    return f"{line} ".startswith(f"{short} ")


def _respelt(line: str) -> str:
    """Return *line* as `action_line` spells it."""
    line = re.sub(r"^lose the connection of (.*) and (.*)$", r"disconnect \1 \2", line)
    return re.sub(r"^((?:deliver|drop|duplicate) .*) #(\d+)(?=$| \()", r"\1 nth \2", line)


@frozen
class Schedule:
    """The lines of a schedule, for one system. Those from the number *loop* on repeat for ever."""

    system: System
    lines: tuple[str, ...]
    loop: int | None = None

    @classmethod
    def parse(cls, system: System, text: str) -> Schedule:
        """Read one action from each line. Lines that begin with `#` are comments.

        Raise UsageError for a line that names an event or an actor which the system does not have.
        """
        stripped = (line.strip() for line in text.splitlines())
        lines = [_respelt(line) for line in stripped if line and not line.startswith("#")]
        loop = lines.index(REPEAT) if REPEAT in lines else None
        schedule = cls(system, tuple(line for line in lines if line != REPEAT), loop)
        for number, line in enumerate(schedule.lines, start=1):
            if schedule._budget(line) is None and not line.startswith("deliver "):
                events = list(schedule._events())
                raise UsageError(
                    f"the schedule no longer fits the code: step {number} is {line!r}, and the system has no such "
                    f"event; {did_you_mean(line, events)}"
                )
        return schedule

    def budgets(self, first: int = 0) -> dict[str, int]:
        """Return how often the lines from number *first* on spend each budget."""
        return dict(Counter(filter(None, map(self._budget, self.lines[first:]))))

    def _events(self) -> Iterator[str]:
        return (_local_line(kind.name, actor) for kind in self.system.local_kinds for actor in self.system.actors)

    def _budget(self, line: str) -> str | None:
        """Return the budget that *line* spends, "" if its event has none, and None if there is no such event."""
        for kind in self.system.local_kinds:
            for actor in self.system.actors:
                event = _local_line(kind.name, actor)
                if line == event or line.startswith(f"{event} ("):
                    return kind.budget or ""
        for step, budget in _FAULTS.items():
            if line.startswith(f"{step.value} "):
                return budget
        pairs = ((source, target) for source in self.system.actors for target in self.system.actors)
        return DISCONNECTS if any(line == disconnect_text(*pair) for pair in pairs) else None
