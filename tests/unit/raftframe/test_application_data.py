"""Applications may keep any data: the protocol copies what can change, and compares it by what is in it."""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import attrs
import pytest

from checker import Bounds, check
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.system import RaftSystem
from raftframe import Command, Configuration, Options, ServerState, StandardStateMap, recover, start, step
from raftframe.api.app import Applied, RecordingApp
from raftframe.checked_app import ApplicationError, CheckedApp
from raftframe.effects import Done, Reply
from raftframe.events import ClientRequest, ElectionTimeout, TakeSnapshot
from raftframe.protocol import step_in_place
from raftframe.values import copy_of, is_value, key_of, text_of


class Shelf:
    """An object that compares by identity."""

    def __init__(self, *items: Any) -> None:
        self.items = list(items)


class Slotted:
    """Another, without a dict."""

    __slots__ = ("items", "never_set")

    def __init__(self, *items: Any) -> None:
        self.items = list(items)


@dataclass
class Order:
    """Compares by value, and can change."""

    lines: list[int]


@attrs.frozen
class Price:
    """Immutable, if its parts are."""

    amount: object


VALUES = (None, 5, "x", (1, ("a",)), frozenset({1}), Price(3), Price((1, 2)), int, Shelf.__init__)
MUTABLE: tuple[Callable[[], Any], ...] = (
    lambda: {"a": 1, "b": [2]},
    lambda: [1, 2],
    lambda: {3, 4},
    lambda: defaultdict(int, a=1),
    lambda: OrderedDict(a=1),
    lambda: Counter("aab"),
    lambda: deque([1, 2]),
    lambda: bytearray(b"x"),
    lambda: Shelf(1, {"a": Shelf()}),
    lambda: Slotted(1),
    lambda: Order([1]),
    lambda: (1, Shelf()),
    lambda: Price([1]),
    lambda: Price(Shelf(1)),
)


@pytest.mark.parametrize("value", VALUES, ids=lambda value: getattr(value, "__qualname__", repr(value)))
def test_a_value_is_kept_as_it_is(value: object) -> None:
    """Immutable states cost no copy."""
    assert is_value(value)
    assert copy_of(value) is value
    assert key_of(value) is value


@pytest.mark.parametrize("make", MUTABLE, ids=lambda make: text_of(make()))
def test_mutable_data_is_copied_and_compared_by_contents(make: Callable[[], Any]) -> None:
    """Two that were made alike are equal, and so are their copies; the copy is another object."""
    one, other = make(), make()

    assert not is_value(one)
    assert copy_of(one) is not one
    assert key_of(one) == key_of(other) == key_of(copy_of(one))
    assert hash(key_of(one)) == hash(key_of(other))
    assert text_of(one) == text_of(other)
    assert len({key_of(make()) for make in MUTABLE}) == len(MUTABLE)


def test_a_shared_object_stays_shared_in_a_copy() -> None:
    """An application may count on it."""
    shared = [1]
    copied = copy_of({"a": shared, "b": shared})

    assert copied["a"] is copied["b"]
    assert copied["a"] is not shared


def test_a_state_may_refer_to_itself() -> None:
    """A child that knows its parent, for example."""
    parents = [Shelf(), Shelf()]
    for parent in parents:
        parent.items.append({"parent": parent})

    assert key_of(parents[0]) == key_of(parents[1]) == key_of(copy_of(parents[0]))
    assert text_of(parents[0]) == "Shelf(items=[{'parent': ...}])"


def test_data_that_cannot_be_copied_is_named() -> None:
    """With the way out."""
    with pytest.raises(TypeError, match=r"this list of the application cannot be copied .*: keep only data"):
        copy_of([(number for number in range(3))])


def test_texts_do_not_depend_on_memory_or_hashes() -> None:
    """Scenarios show and compare the same text in every process."""
    assert text_of({"b", "a", "c"}) == "{'a', 'b', 'c'}"
    assert text_of(frozenset({"b", "a"})) == "frozenset({'a', 'b'})"
    assert text_of({"shelf": Slotted("x")}) == "{'shelf': Slotted(items=['x'])}"
    assert (text_of("x"), text_of(()), text_of(("x",)), text_of(set())) == ("x", "()", "('x',)", "set()")


# Behind the protocol


class Warehouse(RecordingApp):
    """Changes its state in place, and answers with all of it."""

    def initial_state(self) -> Any:
        """An empty shelf."""
        return Shelf()

    def apply(self, state: Any, operation: Any) -> Applied:
        """Put *operation* on the shelf."""
        state.items.append(operation)
        return Applied(state, state.items)

    def only_reads(self, operation: Any) -> bool:
        """`look` does, although it is put on the shelf, too."""
        return bool(operation == "look")


class InParts(Warehouse):
    """Its snapshots come in parts."""

    def parts_of(self, state: Any) -> tuple[object, ...]:
        """The latest two, and the others."""
        return state.items[-2:], state.items[:-2]

    def joined(self, parts: tuple[Any, ...]) -> object:
        """In place, too."""
        last, first = parts
        first.extend(last)
        return Shelf(*first)


def leader(options: Options, app: Warehouse | None = None) -> tuple[StandardStateMap, ServerState]:
    """A server alone, which leads."""
    states = StandardStateMap(app or Warehouse(), options)
    return states, step(start("s1", Configuration(("s1",)), states), ElectionTimeout(), states).state


@pytest.mark.parametrize("sessions", [False, True])
def test_a_step_changes_no_earlier_state_and_no_answer(sessions: bool) -> None:
    """Whatever `apply` does to the state that it is given."""
    states, first = leader(Options(sessions=sessions))
    one = step(first, ClientRequest(Command("c1", 1, "a")), states)
    two = step(one.state, ClientRequest(Command("c1", 2, "b")), states)

    assert [text_of(each.app_state) for each in (first, one.state, two.state)] == [
        "Shelf(items=[])",
        "Shelf(items=['a'])",
        "Shelf(items=['a', 'b'])",
    ]
    answers = [effect.outcome for taken in (one, two) for effect in taken.effects if isinstance(effect, Reply)]
    assert answers == [Done(["a"]), Done(["a", "b"])]
    assert step(first, ClientRequest(Command("c1", 1, "a")), states) == one
    assert hash(step(first, ClientRequest(Command("c1", 1, "a")), states).state) == hash(one.state)


def test_a_read_that_changes_the_state_is_a_mistake() -> None:
    """The servers that do not answer it would have another one."""
    with pytest.raises(ApplicationError, match=r"apply .* changes the state Shelf\(items=\[\]\) on look"):
        CheckedApp(Warehouse()).apply(Shelf(), "look")


@pytest.mark.parametrize("app", [Warehouse, InParts])
def test_a_snapshot_stays_as_it_is(app: type[Warehouse]) -> None:
    """Also where the application changes the state in place that the snapshot was taken of, or begun from."""
    states, state = leader(Options(snapshots=True), app())
    for number, operation in enumerate("abc", start=1):
        state = step_in_place(state, ClientRequest(Command("c1", number, operation)), states).state
        state = step_in_place(state, TakeSnapshot(), states).state if operation == "b" else state
    kept = state.snapshot
    assert kept is not None and "'b'" in text_of(kept.parts) and "'c'" not in text_of(kept.parts)
    again = recover("s1", state.configuration, state.durable, states)
    again = step_in_place(again, ElectionTimeout(), states).state
    again = step_in_place(again, ClientRequest(Command("c1", 4, "d")), states).state

    assert text_of(again.app_state) == "Shelf(items=['a', 'b', 'c', 'd'])"
    assert kept == again.snapshot and "'c'" not in text_of(kept.parts)


def test_an_apply_that_returns_no_applied_is_named() -> None:
    """The most common mistake, with what to write instead."""
    states, first = leader(Options())
    states.app.apply = lambda state, operation: (state, 1)  # type: ignore[method-assign,assignment,return-value]

    with pytest.raises(TypeError, match=r"write `return Applied\(state, answer\)`"):
        step(first, ClientRequest(Command("c1", 1, "a")), states)


class OnSelf(RecordingApp):
    """Remembers operations on itself, and gives its state away."""

    def __init__(self) -> None:
        self.known: dict[Any, bool] = {}

    def apply(self, state: Any, operation: Any) -> Applied:
        """The same command twice makes no difference."""
        self.known[operation] = True
        return Applied(self.known, len(self.known))


def test_a_search_finds_what_is_kept_outside_of_the_state() -> None:
    """Also without the command line, and where each call gives the same when it is made twice."""
    system = RaftSystem(StandardStateMap(OnSelf()), servers=1, operations=("x", "y"))
    report = check(system, properties=RAFT_PROPERTIES, bounds=Bounds({"timeouts": 1, "commands": 2}))

    assert report.verdict == "fail"
    assert "OnSelf.apply (test_application_data.py:" in report.violations[0].reason
