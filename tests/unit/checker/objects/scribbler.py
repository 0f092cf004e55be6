"""Random small classes: each changes its own tangle of lists, dicts, sets, objects and functions."""

from __future__ import annotations

import copy
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

from checker.objects import Node, ObjectSystem

SHARED: list[int] = []


class Box:
    __slots__ = ("value",)

    def __init__(self, value: int) -> None:
        self.value = value


class Scribbler:
    """Runs a program: for each event, a list of methods. All numbers stay below 3, so that states come back."""

    def __init__(self, node: Node, program: dict[str, list[str]]) -> None:
        self.node, self.program = node, program
        self.number = 0
        self.items = [0]
        self.table: dict[int, Any] = {}
        self.names = {0}
        self.box = self.other_box = Box(0)
        self.call: Callable[[], int] = lambda: 0

    def run(self, event: str) -> None:
        for name in self.program[event]:
            getattr(self, name)()

    def on_message(self, _sender: str, message: dict[str, Any]) -> None:
        message["items"].append(self.number)
        self.items = message["items"][-2:]
        self.run("message")

    def count(self) -> None:
        self.number = (self.number + 1) % 3

    def append(self) -> None:
        self.items.append(self.number)
        del self.items[:-2]

    def share_list(self) -> None:
        self.table[self.number] = self.items

    def copy_list(self) -> None:
        self.items = self.items.copy()

    def change_shared_list(self) -> None:
        for items in self.table.values():
            items[-1] = self.number

    def toggle_name(self) -> None:
        self.names ^= {self.number}

    def count_names(self) -> None:
        self.number = len(self.names) % 3

    def fill_box(self) -> None:
        self.box.value = self.number

    def read_box(self) -> None:
        self.number = self.other_box.value

    def new_box(self) -> None:
        self.box = Box(self.number)

    def share_box(self) -> None:
        self.other_box = self.box

    def close_over(self) -> None:
        number = self.number

        def call() -> int:
            nonlocal number
            number = (number + 1) % 3
            return number

        self.call = call

    def call_closure(self) -> None:
        self.number = self.call()

    def change_global(self) -> None:
        SHARED.append(self.number)
        del SHARED[:-1]

    def read_global(self) -> None:
        self.number = sum(SHARED) % 3

    def set_attribute(self) -> None:
        vars(self)[f"extra{self.number}"] = self.number

    def delete_attribute(self) -> None:
        vars(self).pop(f"extra{self.number}", None)

    def write_file(self) -> None:
        Path("file").write_text(str(self.number))

    def read_file(self) -> None:
        self.number = int(Path("file").read_text()) if Path("file").exists() else 0


METHODS = [name for name in vars(Scribbler) if not name.startswith(("_", "on_", "run"))]


def random_system(seed: int) -> ObjectSystem:
    """Return two objects that run the same random program."""
    draw = random.Random(seed)
    program = {event: draw.choices(METHODS, k=draw.randint(2, 6)) for event in ("go", "tell", "message")}

    def tell(thing: Scribbler) -> None:
        thing.run("tell")
        thing.node.send("b" if thing.node.name == "a" else "a", {"items": thing.items})

    return ObjectSystem(
        ("a", "b"),
        make=lambda _name, node: Scribbler(node, copy.deepcopy(program)),
        on_message=Scribbler.on_message,
        events={"go": lambda thing: thing.run("go"), "tell": tell},
        control=[__name__],
    )
