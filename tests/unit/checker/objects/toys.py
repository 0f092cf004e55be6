"""Small mutable classes, each with something that is hard to save and put back."""

from __future__ import annotations

import itertools
import os
import random
import secrets
import threading
import time
import uuid
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, ClassVar

import attrs

from checker.objects import Node, ObjectSystem

HANDLED: list[str] = []  # a global variable: each node has its own
total = 0


def system_of(kind: Any, *names: str, ignore: tuple[str, ...] = (), control: tuple[str, ...] = ()) -> ObjectSystem:
    """Return a system of objects that are made by kind(node), with the event `go`."""
    return ObjectSystem(
        names or ("a",),
        make=lambda _name, node: kind(node),
        on_message=lambda thing, sender, message: thing.on_message(sender, message),
        events={"go": lambda thing: thing.go()},
        control=[__name__, *control],
        ignore=ignore,
    )


class Toy:
    """Handles no messages."""

    def __init__(self, node: Node) -> None:
        self.node = node

    def on_message(self, sender: str, message: Any) -> None:
        raise NotImplementedError


@dataclass
class Item:
    count: int = 0

    def increase(self) -> None:
        self.count += 1


class Slotted:
    __slots__ = ("value",)


class Hoarder(Toy):
    """Keeps one of everything that can be put back. `steps` is counted in each of them."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        count = 0
        self.item = Item()
        self.same_item = self.item
        self.items = {"item": self.item}
        self.queue = deque([0], maxlen=3)
        self.groups: defaultdict[str, list[int]] = defaultdict(list)
        self.order: OrderedDict[int, int] = OrderedDict()
        self.slotted = Slotted()
        self.lock = threading.Lock()
        self.buffer = bytearray()
        self.callback = Item().increase  # nothing else refers to this item
        self.later = partial(self.add, 1)
        self.numbers = {0}

        def increase() -> int:
            nonlocal count
            count += 1
            return count

        self.increase = increase

    def add(self, amount: int) -> None:
        self.groups["steps"].append(amount)

    def go(self) -> None:
        self.callback()
        self.item.increase()
        self.later()
        steps = self.increase()
        self.queue.append(steps)
        self.order[-steps] = steps
        self.slotted.value = steps
        self.buffer.append(steps)
        self.numbers.add(steps)
        self.lock.release() if self.lock.locked() else self.lock.acquire()

    def counts(self) -> list[int]:
        """Return the number of steps, as each part tells it."""
        if not self.order:
            return [0]
        return [
            self.same_item.count,
            self.items["item"].count,
            self.callback.__self__.count,
            self.queue[-1],
            len(self.groups["steps"]),
            len(self.order),
            self.slotted.value,
            len(self.buffer),
            len(self.numbers) - 1,
            self.item.count + (self.lock.locked() != self.item.count % 2),
        ]


class Sharing(Toy):
    """Has two lists with equal contents, which are one list after an even number of steps."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.one = self.other = [0]

    def go(self) -> None:
        self.other = self.one if self.one is not self.other else self.one.copy()

    def change(self) -> int:
        """Return how many lists have changed when the first one does."""
        self.one.append(1)
        return (1 in self.one) + (1 in self.other)


class Listing(Toy):
    """Sorts texts by their hashes, which are other ones in every process."""

    def go(self) -> None:
        self.names = sorted(
            "abcdefghij", key=lambda name: hash(name)
        )  # two processes have the same order of five names too often


listing = system_of(Listing)


class Generating(Toy):
    """Counts with a generator and an iterator, which cannot be put back: its events are repeated instead."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.ids = itertools.cycle([1, 2, 3, 4, 5, 6])
        self.steps = self.count()
        self.last = (0, 0)

    def count(self) -> Iterator[int]:
        number = 0
        while True:
            number += 1
            yield number

    def go(self) -> None:
        self.last = next(self.ids), next(self.steps)


class Numbering(Toy):
    """Takes numbers from two counts: one of its own, and one of its class."""

    ids = itertools.count(1)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.own_ids = itertools.count()
        self.last = (0, 0)

    def go(self) -> None:
        self.last = next(self.own_ids), next(Numbering.ids)


class Journal(Toy):
    """Writes to a file, and reads it after a restart."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.lines = []
        if Path("journal").exists():
            self.lines = Path("journal").read_text().splitlines()

    def go(self) -> None:
        self.lines.append("went")
        with Path("journal").open("a") as file:
            file.write("went\n")
            file.flush()
            os.fsync(file.fileno())


class Clocked(Toy):
    """Uses the clock, random numbers and UUIDs."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.due = time.monotonic() + 5
        self.began = datetime.now()
        self.drawn = random.random()
        self.id = uuid.uuid4()
        self.token = secrets.token_hex(4) + secrets.token_urlsafe()
        self.also_drawn = random.SystemRandom().random(), secrets.choice([1, 2])

    def go(self) -> bool | None:
        if time.monotonic() >= self.due:
            assert isinstance(self.began, datetime)
            assert datetime.now() - self.began == timedelta(seconds=6)
            return False
        time.sleep(2)
        return None


@dataclass
class Stamp:
    at: float = field(default_factory=time.time)


@attrs.frozen
class FrozenStamp:
    at: float = attrs.field(factory=time.time)


class Stamping(Toy):
    """Has kept the clock's functions in a dataclass, an attrs class, a class attribute and default values."""

    clock = staticmethod(time.time)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.began, self.now = self.read(), self.read()

    def go(self) -> bool:
        time.sleep(3)
        self.now = self.read()
        return self.now[0] < self.began[0] + 9

    def read(self, clock: Callable[[], float] = time.time, *, other: Callable[[], float] = time.time) -> list[float]:
        return [Stamp().at, FrozenStamp().at, self.clock(), clock(), other()]


class Global(Toy):
    """Counts in a global variable, a global list, and an attribute of its class."""

    calls: ClassVar[int] = 0

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.seen = (0, 0, 0)

    def go(self) -> None:
        global total, first_caller
        total += 1
        if "first_caller" not in globals():
            first_caller = self.node.name
        Global.calls += 1
        HANDLED.append("go")
        assert first_caller == self.node.name
        self.seen = total, len(HANDLED), Global.calls
