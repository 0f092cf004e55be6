"""Files that are mapped into memory or moved, and connections that are lost."""

from __future__ import annotations

import gzip
import mmap
import random
import select
import shutil
from pathlib import Path

from checker import Bounds, check
from checker.model.preemption import PREEMPTION
from checker.objects import Node, ObjectSystem
from tests.unit.checker.objects.toys import Toy


class Mapped(Toy):
    """Counts in a file that is mapped into memory, and copies it to another one."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        if not Path("count").exists():
            Path("count").write_bytes(b"\0")
        with Path("count").open("r+b") as file:
            self.map = mmap.mmap(file.fileno(), 0)
        self.copied = Path("copy").read_bytes() if Path("copy").exists() else b""

    def go(self) -> None:
        if self.map.size() < 2:
            self.map.resize(2)
        self.map[0:1] = bytes([self.map[0] + 1])
        Path("new").write_bytes(self.map[:])
        shutil.move("new", "copy")


def test_a_mapped_file_survives_a_restart() -> None:
    system = ObjectSystem(("a",), make=lambda _name, node: Mapped(node), events={"go": Mapped.go})

    report = check(system, goal=lambda nodes: nodes["a"].copied == b"\2\0", bounds=Bounds({"go": 2, "restarts": 1}))

    assert report.reached is not None, report


def test_a_module_keeps_its_own_function_open() -> None:
    system = ObjectSystem(
        ("a",), make=lambda _name, node: Toy(node), events={"go": lambda _toy: None}, control=["gzip"]
    )
    before = list(vars(gzip).items())

    check(system, bounds=Bounds({"go": 1}))

    assert list(vars(gzip).items()) == before


GENERATOR = random.Random(1)


class Drawing(Toy):
    """Draws from each kind of generator. The first numbers of a process must be those of every step."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.own = random.Random()
        self.drawn: list[float] = []

    def go(self) -> None:
        self.drawn = [random.random(), GENERATOR.random(), self.own.random(), self.own.gauss(0, 1)]


def test_the_usual_random_numbers_are_the_same_in_every_step() -> None:
    system = ObjectSystem(("a", "b"), make=lambda _name, node: Drawing(node), events={"go": Drawing.go})

    with PREEMPTION.only_if(False):
        report = check(
            system,
            properties=[lambda nodes: all(number > 0 for node in nodes.values() for number in node.drawn[:3])],
            bounds=Bounds({"go": 3}),
        )

    assert report.verdict == "pass", report
    assert report.distinct_steps == 4  # each node, before and after its first step


class Connected(Toy):
    lost = ""

    def lose(self, peer: str) -> None:
        self.lost += peer


def test_an_object_hears_of_a_lost_connection() -> None:
    system = ObjectSystem(
        ("a", "b"),
        make=lambda _name, node: Connected(node),
        events={"go": lambda toy: toy.node.send("b" if toy.node.name == "a" else "a", "hello")},
        on_message=lambda _toy, _sender, _message: None,
        on_disconnect=Connected.lose,
        control=[__name__],
    )

    report = check(
        system,
        goal=lambda nodes: (nodes["a"].lost, nodes["b"].lost) == ("b", "a"),
        bounds=Bounds({"disconnects": 1, "go": 1}),
        network="tcp",
    )

    assert report.reached is not None, report


class Sleeper(Toy):
    """Sleeps in `select`, which waits for no file."""

    def go(self) -> None:
        begin = self.node.time()
        select.select([], [], [], 1_000.0)
        self.slept = self.node.time() - begin


def test_select_without_files_sleeps_in_virtual_time() -> None:
    system = ObjectSystem(("a",), make=lambda _name, node: Sleeper(node), events={"go": Sleeper.go})

    report = check(system, goal=lambda nodes: getattr(nodes["a"], "slept", 0) == 1_000, bounds=Bounds({"go": 1}))

    assert report.reached is not None, report
