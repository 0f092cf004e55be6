"""Any value is described for people, and so is what differs between two."""

from __future__ import annotations

from collections import namedtuple
from dataclasses import dataclass
from enum import Enum
from typing import Any
from unittest.mock import Mock

import pytest
from attrs import frozen

from checker.model import properties
from checker.model.describing.description import MAX_TEXT, describe, describe_as_message, differences
from checker.objects.ground.clock import START, Instant


class Colour(Enum):
    RED = 1
    BLUE = "blue"


@dataclass
class Peer:
    next: int = 3
    match: int = 0


@frozen
class Vote:
    term: int
    voter: str


class Server:
    """A mutable object that knows itself, a function, and others."""

    def __init__(self) -> None:
        self.holding = False
        self.peers = {"bob": Peer(), "cy": Peer()}
        self.log: list[Any] = ["x"]
        self.send = print
        self.itself = self

    def __repr__(self) -> str:
        raise ValueError("not yet")


Point = namedtuple("Point", "x y")  # those without types are in use too


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ({"ann", "bob", "a b"}, "{'a b', ann, bob}"),
        ({"at": 1, 2: None}, "{at: 1, 2: None}"),
        ((1, "1", "None"), "(1, '1', 'None')"),
        ([Vote(1, "ann"), Peer()], "[Vote(term=1, voter=ann), Peer(next=3, match=0)]"),
        ({Colour.RED: Colour.BLUE}, "{RED: blue}"),
        (Point(1, "ann"), "Point(x=1, y=ann)"),
        (object, "<class 'object'>"),
    ],
)
def test_values_are_written_for_people(value: object, text: str) -> None:
    assert describe(value).text == text


@pytest.mark.parametrize(
    ("message", "line"),
    [
        ({"type": "ask", "at": 1}, "ask at=1"),
        ({"at": 1}, "{at: 1}"),
        (("put", "x", [1]), "put x [1]"),
        (Vote(1, "ann"), "Vote term=1 voter=ann"),
        ("ask ann", "ask ann"),
        ("", "''"),
        (b"\x00", "b'\\x00'"),
    ],
)
def test_the_type_of_a_message_comes_first(message: object, line: str) -> None:
    assert describe_as_message(message) == line


def test_an_object_has_its_data_as_fields() -> None:
    """Functions are no data, and a `__repr__` that raises is not needed."""
    fields = describe(Server(), opened=True).fields()

    assert list(fields) == ["holding", "peers", "log", "itself"]
    assert fields["peers"] == "{bob: Peer(next=3, match=0), cy: Peer(next=3, match=0)}"


def test_the_smallest_parts_that_differ_are_named() -> None:
    server = Server()
    before = describe(server, opened=True)
    server.holding = True
    server.peers["bob"].next = 4
    server.log.append("y")

    found = list(differences(before, describe(server, opened=True)))

    assert found == [("holding", "False", "True"), ("peers['bob'].next", "3", "4"), ("log", "[x]", "[x, y]")]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (1, 2, [("state", "1", "2")]),
        ({"a": 1}, {"a": 1, "b": 2}, [("b", "absent", "2")]),
        ((1, Peer()), (1, Peer(4)), [("[1].next", "3", "4")]),
        ({"a": 1}, {"a": 1}, []),
    ],
)
def test_values_without_names_differ_too(before: object, after: object, expected: list[object]) -> None:
    assert list(differences(describe(before), describe(after))) == expected


def test_long_texts_are_shortened_to_what_differs() -> None:
    ((_, before, after),) = differences(describe([*range(99)]), describe([*range(99), "new"]))

    assert (before, after) == ("…, 96, 97, 98]", "…, 96, 97, 98, new]")
    assert len(describe({"log": [*range(99)]}).fields()["log"]) == MAX_TEXT


class Secretive:
    def __init__(self) -> None:
        self.__term = 1
        self.due = Instant(START) + 2.5


def test_attributes_are_named_as_in_the_class_and_times_count_from_now(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Instant, "now", START)

    assert describe(Secretive()).text == "Secretive(__term=1, due=now+2.5 s)"


@pytest.mark.parametrize("ignore", ["match", "Peer.match"])
def test_ignored_attributes_are_left_out(ignore: str) -> None:
    assert describe({"bob": Peer()}, ignore=[ignore, "Other.next"]).text == "{bob: Peer(next=3)}"


def test_a_moment_that_comes_nearer_has_not_changed(monkeypatch: pytest.MonkeyPatch) -> None:
    """One that was moved has."""
    monkeypatch.setattr(Instant, "now", START)
    sooner, later = describe([Instant(START) - 1]), describe([Instant(START) + 4])

    assert not list(differences(later, sooner))
    assert list(differences(sooner, later)) == [("[0]", "now-1 s", "now+4 s")]


def test_states_are_not_described_while_a_property_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    """A search checks a property in many states, and describing them takes far longer than that."""
    describing = Mock(wraps=describe)
    monkeypatch.setattr(properties, "describe", describing)

    assert properties.reason_of(True, {"a": 1}) is None
    describing.assert_not_called()
    assert properties.reason_of(False, {"a": 1}) == "it returned False for a: 1"
