"""Messages can be any data. Each receiver gets a copy of its own."""

from __future__ import annotations

import pickle
from dataclasses import dataclass, field
from typing import Any

import pytest

from checker import Bounds, Full, check
from checker.objects import Node
from checker.objects.memory.messages import pack, unpack
from tests.unit.checker.objects.toys import Toy, system_of


@dataclass
class Letter:
    lines: list[str] = field(default_factory=list)


MESSAGES = [7, "text", ("a", 1), {"type": "ask", "to": ["b", {"c"}]}, [1, [2]], {1, 2}, Letter(["hello"]), [Letter()]]


@pytest.mark.parametrize("message", MESSAGES, ids=repr)
def test_a_message_arrives_as_it_was_sent(message: Any) -> None:
    packed = pack(message)

    assert unpack(packed) == message
    assert type(unpack(packed)) is type(message)
    assert packed == pack(unpack(packed))
    assert hash(packed) == hash(pack(unpack(packed)))


class Careless(Toy):
    """Changes a message after it was sent, and after it was received."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.sent = {"letter": Letter(), "lines": [0]}
        self.got: list[Any] = []

    def go(self) -> None:
        self.node.send("b", self.sent)
        self.sent["lines"].append(1)

    def on_message(self, sender: str, message: Any) -> None:
        self.got.append(len(message["lines"]) + len(message["letter"].lines))
        message["lines"].append(2)
        message["letter"].lines.append("mine")


def test_a_message_does_not_change_on_its_way() -> None:
    report = check(
        system_of(Careless, "a", "b"),
        properties=[lambda nodes: set(nodes["b"].got) <= {1}],
        bounds=Bounds({"go": 1, "duplicates": 2}),
    )

    assert report.verdict == "pass", report.violations[0].reason


def test_a_message_that_cannot_be_sent_is_named() -> None:
    class Leaky(Careless):
        def go(self) -> None:
            self.node.send("b", {"callback": lambda: None})

    (failure,) = check(system_of(Leaky, "a", "b"), bounds=Bounds({"go": 1})).violations

    assert failure.property == "no_handler_error"
    assert "a message contains a builtins.function, which cannot be sent" in failure.reason
    assert " at 0x" not in failure.reason


@pytest.mark.parametrize(
    ("message", "name"),
    [
        ({"type": "ask", "at": 1}, "deliver ask"),
        (["ask", 1], "deliver ask"),
        ({"at": 1}, "deliver dict"),
        (Letter(), "deliver Letter"),
    ],
)
def test_coverage_names_the_type_of_a_message_as_it_was_sent(message: Any, name: str) -> None:
    class Sending(Toy):
        def go(self) -> None:
            self.node.send("b", message)

        def on_message(self, sender: str, message: Any) -> None:
            """Ignore it."""

    report = check(system_of(Sending, "a", "b"), bounds=Bounds({"go": 1}), strategy=Full())

    assert set(report.events) == {"go", name}


class Keeping(Toy):
    """Keeps what it gets, and saves it as pickle does: text that is there twice, as one object, is saved once."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.got: list[Any] = []
        self.saved = b""

    def go(self) -> None:
        self.node.send("b", {"key": "a long text"})

    def on_message(self, sender: str, message: Any) -> None:
        self.got.append(message["key"])
        self.saved = pickle.dumps(self.got)


def test_two_deliveries_share_no_object() -> None:
    report = check(
        system_of(Keeping, "a", "b"),
        properties=[lambda nodes: len(nodes["b"].got) < 2 or nodes["b"].saved.count(b"a long text") == 2],
        bounds=Bounds({"go": 1, "duplicates": 1}),
    )

    assert report.verdict == "pass", report.violations[0].reason
