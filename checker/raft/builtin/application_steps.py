"""Shows the part of the application in the steps of the built-in Raft: its commands one by one, and what it prints.

A server applies all newly committed entries in one step, and a `CheckedApp` calls the application twice for each. So
both functions here take the step once more, with the application itself.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import suppress

from checker.errors import USER_ERRORS
from checker.model.describing.debugging import DEBUGGING, silenced
from checker.model.describing.description import describe, differences
from checker.traces.trace import AppliedCommand, FieldChange
from raftframe import Command, RecordingApp, StandardStateMap
from raftframe.checked_app import CheckedApp
from raftframe.effects import Done
from raftframe.server_state import ServerState
from raftframe.states.rules.client_sessions import AppliedState
from raftframe.values import copy_of, key_of, text_of


def unchecked(states: StandardStateMap) -> StandardStateMap:
    """Return *states* with an application that is called once for each command."""
    return states.with_app(states.app.app) if isinstance(states.app, CheckedApp) else states


def commands_between(states: StandardStateMap, was: ServerState, now: ServerState | None) -> list[AppliedCommand]:
    """Return the commands that a server has applied in one step. *now* is None if the step has raised an exception.

    The result is empty unless the repetition ends as the step did, as after a snapshot from the leader.
    """
    states = unchecked(states)
    if isinstance(states.app, RecordingApp):
        return []  # its state is the log
    found: list[AppliedCommand] = []
    applied = AppliedState(copy_of(was.app_state), was.sessions)
    for index, command in _commands(was, now):
        before, operation = describe(applied.app_state), text_of(command.operation)
        try:
            with silenced():
                applied, outcome = states.rules(was).apply_command(applied, command, index, [])
        except USER_ERRORS as error:
            failed = AppliedCommand(index, command.client, operation, f"raises {type(error).__name__}")
            return [*found, failed] if now is None else []
        answer = text_of(outcome.answer) if isinstance(outcome, Done) else type(outcome).__name__
        parts = differences(before, describe(applied.app_state))
        changes = tuple(FieldChange(was.identity, *part) for part in parts)
        found.append(AppliedCommand(index, command.client, operation, answer, changes))
    return found if now is not None and key_of(applied.app_state) == key_of(now.app_state) else []


def _commands(was: ServerState, now: ServerState | None) -> Iterator[tuple[int, Command]]:
    """Yield the commands of the step with their indexes. A step that has raised may have applied all of its log."""
    last = was.log.last_index if now is None else now.applied_index
    for index in range(was.applied_index + 1, last + 1):
        log = was.log if now is None or index <= now.log.base_index else now.log
        if index not in log:
            return
        if isinstance(command := log.at(index).command, Command):
            yield index, command


def shown(take_step: Callable[[], object], stops: bool) -> list[str]:
    """Take a step for the user, and return the lines that it prints and logs. See `HandlerCall`."""
    from checker.objects.world.output import OUTPUT  # slow to import, and needed only by `replay`
    from checker.objects.world.shown_step import ShownStep

    step, hook = ShownStep(stops=stops, is_on_a_node=False), sys.breakpointhook
    sys.breakpointhook = lambda *_given, **_named: step.stop_in(sys._getframe(1))
    DEBUGGING.is_showing = True
    OUTPUT.begin_step()
    try:
        with suppress(Exception, SystemExit), step:  # the recorded step has reported it
            take_step()
    finally:
        OUTPUT.end_step()
        sys.breakpointhook, DEBUGGING.is_showing = hook, False
    return step.lines
