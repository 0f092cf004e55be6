"""The text and the type of a message, by which traces, scenarios and fairness name it."""

from __future__ import annotations

import re
from typing import Final

from checker.errors import USER_ERRORS
from checker.model.describing.description import describe_as_message
from checker.model.step_runner import describe_error
from checker.model.system import Disconnected, Message, System

_KIND: Final = re.compile(r"[^\s()\[\]{}<>'\"=,]+(?= |$)")


def kind_of(text: str) -> str:
    """Return the type of a message, which is the first word of its text. Without such a word, return ""."""
    found = _KIND.match(text)
    return found[0] if found else ""


def describe_message(system: System, message: Message) -> str:
    """Return one line, the message's type first. If `describe_message` raises, the text says so."""
    if isinstance(message, Disconnected):
        return "disconnected"
    if not hasattr(system, "describe_message"):  # much faster than `isinstance` with a protocol
        return describe_as_message(message)
    try:
        return str(system.describe_message(message))
    except USER_ERRORS as error:
        return f"{type(message).__name__}: describe_message raised {describe_error(error)}"
