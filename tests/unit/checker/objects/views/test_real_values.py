"""A condition has the same result on the states of a search as on real objects."""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import enum
import functools
import time
import types
from typing import NamedTuple

import pytest

from checker import Bounds, ObjectSystem, StepRule, check
from checker.model.real_types import with_real_types
from checker.model.system import Local


class Entry(NamedTuple):
    term: int
    words: list


@dataclasses.dataclass(order=True)
class Ballot:
    number: int
    name: str = dataclasses.field(default="", compare=False)


@functools.total_ordering
class Version:
    def __init__(self, number):
        self.number = number

    def __eq__(self, other):
        return type(self) is type(other) and vars(self) == vars(other)

    def __lt__(self, other):
        return self.number < other.number

    def __sub__(self, other):
        return self.number - other.number

    def __str__(self):
        return f"v{self.number}"


class OtherVersion(Version):
    pass


class Member:
    """All members have the same hash."""

    def __init__(self, name):
        self.name = name

    def __eq__(self, other):
        return self.name == other.name

    def __hash__(self):
        return len(self.name)


class Mode(enum.Enum):
    ON = 1


class Log(list):
    def last(self):
        return self[-1]

    def is_prefix_of(self, other):
        return other[: len(self)] == self


class Role:
    def __init__(self, server):
        self.server = server


class Leader(Role):
    pass


def counted(method):
    def call(self, *given):
        self.calls += 1
        return method(self, *given)

    return call


@dataclasses.dataclass
class Replica:
    size: int
    limit = 7

    def __post_init__(self):
        size, self.calls, self.mode = self.size, 0, Mode.ON
        self.entries, self.log = [Entry(1, ["x"])], Log(range(size))
        self.ballot, self.version, self.other = Ballot(size), Version(size), OtherVersion(size)
        self.queue, self.peers, self.data = collections.deque([1], 5), {1, size}, bytearray(b"ab")
        self.store, self.counts = collections.defaultdict(list, x=[1]), collections.Counter("x" * size)
        self.ordered, self.space = collections.OrderedDict(b=1, a=2), types.SimpleNamespace(on=True)
        self.members = {Member("x"): {Member("y"), Member("z")}, Member("y"): set()}
        self.role = Leader(self) if size == 2 else Role(self)
        self.roles, self.by_role, self.until = {self.role, Role(None)}, {self.role: 1}, time.monotonic() + 60

    async def wait(self):
        await asyncio.Event().wait()

    def __len__(self):
        return self.size - 1

    @counted
    def scaled(self, factor):
        return self.size * factor

    def grow(self):
        self.peers |= {9}
        self.size += 1
        return len(self.peers), self.size

    def is_on(self):
        return self.mode is Mode.ON and all(entry.term > 0 for entry in self.entries)

    def is_valid(self):
        return time.monotonic() < self.until

    def plays(self, role):
        return role is self.role

    def fresh(self):
        return Ballot(self.size + 1)

    def words(self):
        yield from self.entries[0].words

    @property
    def top(self):
        return max(self.log)


CONDITIONS = """
a.entries == b.entries, a.entries[0].words, a.entries[0]._replace(term=2), a.entries[0] < (2, [])
a.ballot < b.ballot, a.ballot >= b.ballot, a.ballot == Ballot(1), Ballot(2) > a.ballot, max(a.ballot, b.ballot).number
a.version <= b.version, a.version == a.other, a.version != b.version, b.version - a.version, f"{a.version}"
a.log == [0], [0, 1] == b.log, a.log < b.log, b.log[1:], b.log.last(), a.log.is_prefix_of(b.log), b.log.index(1)
list(reversed(b.log)), 1 in b.log, len(b.log), a.log + b.log, isinstance(a.log, list)
a.queue == b.queue, a.queue.maxlen, list(a.queue + b.queue), a.queue.copy().pop(), repr(a.queue)
a.store == b.store, a.store["y"], a.store.get("z"), isinstance(a.store, collections.defaultdict)
a.counts == {"x": 1}, a.counts + b.counts, a.counts["y"], b.counts.most_common(1), a.counts <= b.counts
list(a.ordered), a.ordered == b.ordered, a.ordered | {"c": 3}, a.space == b.space, a.data == b"ab"
isinstance(a.peers, set), a.peers < b.peers, a.peers | b.peers, a.peers == {1}
type(a.role) is Role, type(b.role) is Leader, type(b.role).__name__, type(a) is Replica, type(a.role) == type(b.role)
type(a.entries), type(a.peers), type(a.store), type(a.entries[0]), type(a.until), type(a.size), isinstance(Role, type)
a.role in a.roles, a.role in b.roles, a.role is next(iter(a.by_role)), a.by_role[a.role], a.role.server == a
a.plays(a.role), a.plays(b.role), sorted(role.server is None for role in a.roles)
not a, bool(b), len(b), a == b, a != b, a == Replica(1), a.limit, hasattr(a, "nothing"), "role" in vars(a)
a.scaled(3), b.scaled(3), a.is_on(), a.is_valid(), b.top, a.fresh() == b.ballot, list(a.words()), list(a.words())
a.members == b.members, Member("z") in a.members[Member("x")], Member("x") in a.members[Member("x")]
a.grow(), sorted(vars(a.version).items())
""".strip().splitlines()


def replicas():
    return ObjectSystem([1, 2], lambda size, _node: Replica(size), events={"wait": Replica.wait})


@pytest.mark.parametrize("waits", [False, True], ids=["put back", "replayed"])
@pytest.mark.parametrize("text", CONDITIONS)
def test_a_condition_has_the_result_that_it_has_on_real_objects(text, waits):
    condition, system = eval(f"lambda a, b: ({text})"), replicas()
    states = [system.initial(size) for size in (1, 2)]
    if waits:
        states = [system.step(size, state, Local("wait")).state for size, state in enumerate(states, 1)]

    assert with_real_types(condition)(*states) == condition(Replica(1), Replica(2))
    assert (states[0].calls, states[0].size, states[0].peers) == (0, 1, {1})
    assert "type" not in globals()


@pytest.mark.parametrize(
    "change", ["a.queue.pop()", "a.counts.update('x')", "a.store.clear()", "a.ordered.move_to_end('b')", "a.log.pop()"]
)
def test_a_copy_refuses_changes(change):
    with pytest.raises(TypeError, match="is a frozen copy"):
        eval(change, {"a": replicas().initial(1)})


def kind_of(role):
    return type(role)


@pytest.mark.parametrize(
    "rule",
    [
        lambda nodes: all(type(node.role) is not Leader for node in nodes.values()),
        lambda nodes: kind_of(nodes[2].role) is not Leader,
        StepRule("no leader", lambda _actor, before, _event, _step: "leads" if type(before.role) is Leader else None),
    ],
)
def test_a_property_that_asks_for_the_type_finds_the_leader(rule):
    (violation,) = check(replicas(), properties=[rule], bounds=Bounds({"wait": 1})).violations

    assert "raised" not in violation.reason


def test_data_and_pure_methods_of_a_waiting_node_are_read_without_a_replay(monkeypatch):
    system, readings = replicas(), []
    first = system.step(1, system.initial(1), Local("wait")).state
    assert first.size == 1
    state, read = system.step(1, first, Local("wait")).state, system.read
    monkeypatch.setattr(system, "read", lambda *given: readings.append(given) or read(*given))

    values = state.ballot.number, state.role.server.limit, state.log.last(), state.top, state.is_on(), len(state)

    assert (values, readings) == ((1, 7, 0, 0, True, 0), [])
    assert state.is_valid() and state.is_valid() and len(readings) == 1
