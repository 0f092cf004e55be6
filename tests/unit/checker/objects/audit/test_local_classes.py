"""Classes and functions that a step defines are new objects in each run. That is no nondeterminism."""

import asyncio
import collections
import dataclasses
import enum
import itertools

import pytest

from checker import Bounds, ObjectSystem, check
from checker.model.system import Local

TWICE = Bounds({"add": 2, "restarts": 1})


def plain(items, _node):
    class Item:
        def size(self):
            return len(items)

    items.append(Item())


def the_class_itself(items, _node):
    class Item:
        limit = 1

    items.append({"class": Item, "both": (Item, 1)})


def class_with_a_list(items, _node):
    class Item:
        seen = []  # noqa: RUF012  # the case under test

    Item.seen.append(len(items))
    items.append(Item())


def named_tuple(items, _node):
    items.append(collections.namedtuple("Pair", "a b")(1, 2))


def frozen_data(items, _node):
    @dataclasses.dataclass(frozen=True)
    class Item:
        size: int

    items.append({Item(1), Item(2)})


def enumeration(items, node):
    items.append(enum.Enum("Color", "red green").red)
    node.send("a", items[-1])


def caught_error(items, _node):
    class Full(Exception):
        pass

    items.append(Full("no room"))


def compiled_function(items, _node):
    items.append(eval("lambda: 1"))


async def waiting_task(items, _node):
    class Item:
        pass

    item = Item()
    await asyncio.sleep(1)
    items.append(item)


class Box:
    def __init__(self, node):
        self.node, self.items = node, []


def box_system(add):
    async def add_later(box):
        await add(box.items, box.node)

    event = add_later if add is waiting_task else lambda box: add(box.items, box.node)
    return ObjectSystem(["a"], lambda _name, node: Box(node), lambda *_: None, events={"add": event})


@pytest.mark.parametrize(
    "add",
    [
        *(plain, the_class_itself, class_with_a_list, named_tuple, frozen_data, enumeration, caught_error),
        *(compiled_function, waiting_task),
    ],
)
def test_a_step_may_keep_what_it_has_defined(add):
    report = check(box_system(add), bounds=TWICE)

    assert (report.verdict, [found.reason for found in report.violations]) == ("pass", [])


def test_make_may_define_the_class_of_its_object():
    def make(_name, _node):
        class Counter:
            count = 0

            def add(self):
                self.count += 1

        return Counter()

    system = ObjectSystem(["a"], make, events={"add": lambda counter: counter.add()})

    assert check(system, bounds=TWICE).verdict == "pass"
    assert "the class Counter is defined again in each run" in system.advice()[0]


def test_an_exception_with_an_address_in_its_text_is_only_a_handler_error():
    kept = []  # or a new object would get the same address

    def add(_items, _node):
        kept.append(thing := object())
        raise ValueError(repr(thing))

    system = box_system(add)
    state = system.initial("a")

    for _ in range(3):
        with pytest.raises(ValueError, match="object at 0x"):
            system.step("a", state, Local("add"))


def test_an_exception_of_a_local_class_is_a_handler_error():
    def add(_items, _node):
        class Full(Exception):
            pass

        raise Full("no room")

    assert [found.property for found in check(box_system(add), bounds=TWICE).violations] == ["no_handler_error"]


@pytest.mark.parametrize(
    "add",
    [
        lambda items, _node: items.append(type(f"Item{next(enum.numbers)}", (), {})()),
        lambda items, _node: items.append(collections.namedtuple("Pair", "a b")(1, next(enum.numbers))),
        lambda items, _node: items.append(eval(f"lambda: {next(enum.numbers)}")),
        lambda _items, node: node.send("a", next(iter(enum.Enum("Color", f"red{next(enum.numbers)}")))),
    ],
)
def test_a_step_that_defines_something_else_each_time_is_nondeterministic(add, monkeypatch):
    monkeypatch.setattr(enum, "numbers", itertools.count(), raising=False)  # no snapshot has a variable of a library
    system = box_system(add)

    assert [found.property for found in check(system, bounds=TWICE).violations] == ["deterministic_step"]
