"""Tests how traces show a system's states and messages."""

from __future__ import annotations

from collections.abc import Mapping

from checker.model.describing.message_text import describe_message
from checker.model.system import ActorId, Message, State
from checker.traces.recording import describe_state
from tests.unit.checker.toys import Counters


class DescribesStates(Counters):
    """Has `describe_state` only."""

    def describe_state(self, actor: ActorId, state: State) -> Mapping[str, str]:
        """One field."""
        return {"count": f"{state} of {actor}"}


class DescribesMessages(Counters):
    """Has `describe_message` only."""

    def describe_message(self, message: Message) -> str:
        """One line."""
        return f"Number {message}"


class Raises(DescribesStates, DescribesMessages):
    """Has both, and both raise."""

    def describe_state(self, actor: ActorId, state: State) -> Mapping[str, str]:
        """Nothing."""
        raise ValueError("no fields")

    def describe_message(self, message: Message) -> str:
        """Nothing."""
        raise ValueError("no line")


def test_each_of_the_two_descriptions_is_used_without_the_other() -> None:
    """Values without a description are shown by their content."""
    assert describe_state(DescribesStates(), "a", 1) == {"count": "1 of a"}
    assert describe_message(DescribesStates(), "one") == "one"
    assert describe_state(DescribesMessages(), "a", 1) == {"state": "1"}
    assert describe_message(DescribesMessages(), 1) == "Number 1"


def test_a_description_that_raises_is_told_in_its_place() -> None:
    """A trace is worth more than a traceback."""
    assert "describe_state raised ValueError: no fields" in describe_state(Raises(), "a", 1)["state"]
    assert "int: describe_message raised ValueError: no line" in describe_message(Raises(), 1)
