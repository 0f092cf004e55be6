"""A snapshot that uses the one before equals a snapshot from scratch."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from importlib.util import find_spec
from typing import Any

import pytest

from checker import Bounds, Full, check
from checker.objects import ObjectSystem
from checker.objects.ground.clock import Instant
from checker.objects.memory.saved_contents import MANY_ATTRIBUTES, PRESENT, ObjectSnapshot
from checker.objects.memory.snapshots import Snapshotter
from examples.mutex import mutexes
from tests.unit.checker.objects.scribbler import random_system
from tests.unit.checker.objects.toys import Hoarder, Sharing, system_of


def contents_of(snapshot: ObjectSnapshot) -> list[Any]:
    """Return all that is put back. Objects are told apart by identity."""
    return [
        *([id(saved.thing), saved.kind, *map(id, saved.copied)] for saved in snapshot.contents),
        *((put, id(thing), repr(held)) for put, thing, held in snapshot.others),
    ]


@pytest.fixture
def walks(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Take every snapshot in both ways, compare them, and count how often the one before could be used.

    Besides, check that everything is in place whenever a snapshot was put back, although most is left as it is.
    """
    take, repeat, counts = Snapshotter.take, Snapshotter._repeat, Counter[str]()
    put_back = ObjectSnapshot.put_back

    def put_back_and_check(self: ObjectSnapshot) -> None:
        put_back(self)
        assert not self.changed()
        assert self.has_same_others() or random.Random.setstate in [put for put, _, _ in self.others]

    def take_twice(self: Snapshotter, root: Any, now: float = 0.0, before: Any = None) -> ObjectSnapshot:
        walked, snapshot = take(self, root, now), take(self, root, now, before)
        assert (snapshot.key, snapshot.hidden) == (walked.key, walked.hidden)
        assert contents_of(snapshot) == contents_of(walked)
        return snapshot

    def count(self: Snapshotter, before: ObjectSnapshot, now: float) -> ObjectSnapshot | None:
        found = repeat(self, before, now)
        counts["walked" if found is None else "repeated"] += 1
        return found

    monkeypatch.setattr(ObjectSnapshot, "put_back", put_back_and_check)
    monkeypatch.setattr(Snapshotter, "take", take_twice)
    monkeypatch.setattr(Snapshotter, "_repeat", count)
    return counts


def search(system: ObjectSystem, **budgets: int) -> None:
    report = check(system, bounds=Bounds(budgets), strategy=Full())

    assert report.verdict == "pass", report.violations


@pytest.mark.parametrize("seed", range(16))
def test_random_classes(seed: int, walks: Counter[str]) -> None:
    search(random_system(seed), go=3, tell=1)

    assert walks


@pytest.mark.parametrize("make", [lambda: system_of(Hoarder, "a", "b"), lambda: system_of(Sharing)])
def test_objects_with_parts_of_all_kinds(make: Callable[[], ObjectSystem], walks: Counter[str]) -> None:
    search(make(), go=3)

    assert walks["walked"]


def test_a_class_of_sets_and_numbers(walks: Counter[str]) -> None:
    search(mutexes, want=2, free=1)

    assert walks["repeated"] > 5 * walks["walked"]


@pytest.mark.skipif(find_spec("pysyncobj") is None, reason="needs pysyncobj")
def test_a_library(walks: Counter[str]) -> None:
    from examples.pysyncobj.store import three_stores

    report = check(three_stores, bounds=Bounds({"timeout": 2, "command": 1}), network="fifo", strategy=Full())

    assert report.verdict == "pass", report.violations
    assert walks["repeated"] > walks["walked"]


class Part:
    """An object with attributes."""

    def __init__(self, **attributes: Any) -> None:
        self.__dict__.update(attributes)


class Switched(Part):
    """Another class."""


def switch_class(part: Part) -> None:
    part.__class__ = Switched


def replace_attributes(part: Part) -> None:
    part.__dict__ = dict(part.__dict__)
    part.number = 5


def rename(part: Part) -> None:
    del part.nothing
    part.other = None


@pytest.mark.parametrize(
    "change",
    [
        switch_class,
        replace_attributes,
        rename,
        lambda part: setattr(part, "number", True),
        lambda part: setattr(part, "deadline", Instant(30.0)),
        lambda part: setattr(part, "items", [1]),
        lambda part: part.items.__setitem__(0, 1.0),
        lambda part: part.names.add(1),
        lambda part: part.names.clear(),
        lambda part: part.table.update({True: 0}),
        lambda part: part.parts.pop(),
        lambda part: [setattr(one, "number", 3 - one.number) for one in part.parts],
        lambda part: part.parts.add(Part(number=3)),
        lambda part: setattr(part, "pair", (part.items, 1)),
    ],
)
@pytest.mark.parametrize("more", [0, MANY_ATTRIBUTES])
def test_each_change_is_noticed(change: Callable[[Any], object], more: int) -> None:
    part = Part(number=1, nothing=None, deadline=Instant(20.0), items=[1], names={"a"}, table={0: 0})
    part.parts, part.pair = {Part(number=1), Part(number=2)}, (part.items, 0)
    vars(part).update({f"more{number}": number for number in range(more)})
    snapshotter = Snapshotter()
    before = snapshotter.take(part, 10.0)
    assert snapshotter.take(part, 10.0, before).key == before.key

    change(part)
    after, walked = snapshotter.take(part, 10.0, before), snapshotter.take(part, 10.0)

    assert after.key == walked.key
    assert contents_of(after) == contents_of(walked)


def test_any_sequence_of_edits_gives_the_key_of_a_full_walk(walks: Counter[str]) -> None:
    values = [0, 1, 2, True, False, 1.0, 0.0, -0.0, "", "a", None, (1,), (True,), Instant(1.0), Instant(2.0), [], int]
    part = Part(**{f"a{number}": 0 for number in range(MANY_ATTRIBUTES)})
    rng, snapshotter = random.Random(1), Snapshotter(ignore=["a0", "a1"])
    snapshots = [snapshotter.take(part)]

    for _ in range(3_000):
        before = rng.choice(snapshots[:30])
        PRESENT.end_step(PRESENT.begin_step(), None)  # the edits below happen outside of any step
        before.put_back()
        for name in rng.sample(["a0", "a1", "a2", "a3"], rng.randint(1, 2)):
            setattr(part, name, rng.choice(values))
        snapshots.append(snapshotter.take(part, rng.choice([0.0, 1.0]), before))  # the fixture compares

    assert walks["repeated"] > 1_000


def share_a_new_one(part: Part) -> None:
    part.peer = part.friend = Part(name="new")


def swap(part: Part) -> None:
    part.peer, part.friend = part.friend, part.peer


def replace_one_that_has_changed(part: Part) -> None:
    part.peer.name = part.items
    part.peer = Part(name="new")


@pytest.mark.parametrize(
    ("change", "needs_walk"),
    [
        (lambda part: setattr(part, "peer", Part(name="new")), False),
        (lambda part: setattr(part, "items", [1, 2]), False),
        (lambda part: setattr(part, "table", {}), False),
        (lambda part: setattr(part, "peer", Part(since=Instant(5.0))), True),
        (lambda part: setattr(part, "peer", Part(name=[])), True),
        (lambda part: setattr(part, "peer", Switched(name="new")), True),
        (lambda part: setattr(part, "peer", part.friend), True),
        (lambda part: setattr(part, "known", Part(name="new")), True),
        (lambda part: setattr(part, "listed", Part(name="new")), True),
        (share_a_new_one, True),
        (swap, True),
        (replace_one_that_has_changed, True),
    ],
)
def test_an_object_without_parts_is_replaced_without_a_walk(
    change: Callable[[Any], object], needs_walk: bool, walks: Counter[str]
) -> None:
    part = Part(peer=Part(name="a"), friend=Part(name="b"), known=Part(name="c"), items=[1], table={0: 0})
    part.listed = Part(name="d")
    part.pair, part.parts = (part.known, part), {part.listed, Part(name="e")}
    snapshotter = Snapshotter()
    before = snapshotter.take(part, 10.0)

    change(part)
    after = snapshotter.take(part, 10.0, before)  # the fixture compares it with a full walk

    assert walks == {"walked" if needs_walk else "repeated": 1}
    before.put_back()
    after.put_back()
    assert snapshotter.take(part, 10.0, after).key == after.key
