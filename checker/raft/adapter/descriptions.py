"""Describes the servers and messages of an adapted Raft for traces: by their views, and by the user's own fields."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, Final

from checker.model.describing.description import Description, describe, describe_as_message, shorten, show
from checker.model.describing.pickled import describe_binary
from checker.model.describing.step_differences import describe_fields
from checker.model.forward import FORWARD
from checker.model.system import Disconnected, Message, State, System
from checker.objects.memory.messages import unpack
from checker.objects.world.network.packets import PACKETS, content_of, describe_packet
from checker.objects.world.output import OUTPUT
from checker.pipes.system import PipeState
from checker.raft.adapter.reading.fields import SERVER_FIELDS
from checker.raft.adapter.reading.spellings import decoded_values, members_of
from checker.raft.adapter.views import NO_OPS, AdaptedServer
from checker.raft.logs import describe_terms
from checker.raft.view import ServerView
from checker.traces.trace import ActorLog, LogEntry

_MOST_CHARACTERS: Final = 600  # of a message
_MOST_COMMAND_CHARACTERS: Final = 40


def view_fields(server: AdaptedServer, features: Collection[str]) -> dict[str, str]:
    """Return the fields that every trace shows of *server*."""
    view, log = server.view, server.view.log
    shown = {
        "role": server.role,
        "term": str(view.term),
        "voted_for": view.vote or "-",
        "log": describe_terms(log.terms),
        "commit": str(view.commit),
        "applied": None if view.applied is None else str(view.applied),
        "snapshot": f"{log.base_index}/{log.base_term}" if log.base_index else None,
        "config": f"[{' | '.join(' '.join(half) for half in (view.members, view.outgoing) if half)}]"
        if "membership" in features
        else None,
        "learners": f"[{' '.join(view.learners)}]" if "learners" in features else None,
        "app": None if view.data is None else show(view.data),
    }
    return {name: text for name, text in shown.items() if text is not None}


def shown_log(view: ServerView) -> ActorLog:
    """Return the log that traces and pages show."""
    entries = tuple(LogEntry(entry.term, _describe_command(entry.command)) for entry in view.log)
    return ActorLog(entries, view.commit, view.log.base_index, view.log.base_term)


def _describe_command(command: object) -> str:
    if command in NO_OPS:
        return "no-op"
    return shorten(command if isinstance(command, str) else show(command), _MOST_COMMAND_CHARACTERS)


def own_state(system: System, state: State) -> Description:
    """Return the fields of *state*. Of a program, return its `details` and whatever else the view does not have."""
    if type(state) is not PipeState:
        with OUTPUT.discarded(), FORWARD:
            return describe_fields(system, state)
    printed, details = json.loads(state.text), None
    with suppress(ValueError):
        details = json.loads(state.details)
    printed = printed if isinstance(printed, dict) else {"state": printed}
    fields = {name: value for name, value in printed.items() if name not in SERVER_FIELDS}
    return describe(fields | (details if isinstance(details, dict) else {"details": details} if details else {}))


def own_message(message: Message, decode: Callable[[Any], Any] | None = None) -> Description:
    """Return one line with all fields of *message*. If *decode* reads its bytes, that line is its `words` too."""
    if decode is not None and isinstance(message, PACKETS) and isinstance(data := content_of(message), bytes):
        with OUTPUT.discarded():
            texts = [describe(value).text for value in decoded_values(data, decode) if value is not None]
        if text := shorten(", ".join(texts), _MOST_CHARACTERS):
            return Description(text, words=text)
    if isinstance(message, Disconnected):
        return Description("")
    if decoded := describe_binary(message):
        return Description(shorten(decoded, _MOST_CHARACTERS))
    if type(message) in PACKETS:
        return Description(shorten(describe_packet(message) or repr(message), _MOST_CHARACTERS))
    content = unpack(message)
    text = describe(content, opened=True).text if members_of(content) else describe_as_message(content)
    return Description(shorten(text, _MOST_CHARACTERS))
