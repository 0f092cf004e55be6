"""A node may keep the result of `id`."""

import asyncio
import copy
import threading
import time
import weakref
from dataclasses import dataclass

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.model.determinism.second_process import SWITCH
from checker.model.system import Local
from checker.objects.world.identities import ID_GAP


class Item:
    def __repr__(self):
        return f"Item({id(self)})"


class Hashed:
    def __hash__(self):
        return id(self)


class HashedByAlias:
    def key(self):
        return id(self)

    __hash__ = key


@dataclass(frozen=True)
class Frozen:
    pass


def hook():
    pass


DEFAULT = Item()
IMPORTED = {id(DEFAULT), id(hook), id(Item)}


class Keeper:
    def __init__(self, _name, node):
        self.send, self.items, self.table, self.weak = node.send, [], {}, weakref.WeakValueDictionary()

    def drop(self):
        self.items.clear()
        self.table.clear()


def as_keys(self):
    for item in (Item(), [], (len(self.items),), Frozen(), object(), lambda: None):
        self.items.append(item)
        self.table[id(item)] = item
    assert all(self.table[id(item)] is item for item in self.items)


def as_text(self):
    self.items.append(Item())
    self.table[hex(id(self.items[-1]))] = f"owner-{id(self)}"
    assert all(self.table[f"{id(item):#x}"] == f"owner-{id(self)}" for item in self.items)


def as_short_label(self):
    self.items.append(Item())
    self.table[id(self.items[-1]) & 0xFFFF] = 1
    assert all(id(item) & 0xFFFF in self.table for item in self.items)


def in_a_weak_dict(self):
    self.items.append(Item())
    self.weak[id(self.items[-1])] = self.items[-1]
    assert list(self.weak) == list(map(id, self.items))


def in_a_thread(self):
    def wait():
        label = id(item := Item())
        time.sleep(1)
        assert label == id(item)

    threading.Thread(target=wait).start()


async def in_a_task(self):
    label = id(asyncio.current_task())
    await asyncio.sleep(1)
    assert label == id(asyncio.current_task())


def as_a_hash(self):
    self.items += [Hashed(), HashedByAlias()]
    self.table.setdefault("set", set()).update(self.items[-2:])
    assert all(item in self.table["set"] for item in self.items)


def in_a_memo(self):
    shared = Item()
    assert copy.deepcopy([shared], {id(shared): shared})[0] is shared


def since_the_import(self):
    self.items = [id(DEFAULT), id(hook), id(Item)]
    assert set(self.items) == IMPORTED


def in_a_file(self):
    with open(f"tmp.{id(self)}", "w") as file:  # noqa: PTH123
        file.write(repr(Item()))


USES = [as_keys, as_text, as_short_label, in_a_weak_dict, in_a_thread, in_a_task, as_a_hash, in_a_memo]
USES += [since_the_import, in_a_file]
for use in USES:  # Another process finds only the systems that are global variables.
    globals()[f"keeps_{use.__name__}"] = ObjectSystem(["a"], Keeper, events={"go": use, "drop": Keeper.drop})
STRATEGIES = pytest.mark.parametrize("how", [{}, {"strategy": Unbounded(runs=60, workers=1)}], ids=["full", "random"])


@STRATEGIES
@pytest.mark.parametrize("use", USES)
def test_a_kept_id_still_names_its_object(use, how, monkeypatch):
    monkeypatch.delenv(SWITCH)

    report = check(globals()[f"keeps_{use.__name__}"], bounds=Bounds({"go": 2, "drop": 1, "restarts": 1}), **how)

    assert (report.verdict, report.not_compared) == ("pass", None), report


class Caller(Keeper):
    def call(self):
        item = Item()
        self.table[id(item)] = item
        self.send("b", ("ask", id(item)))

    def receive(self, sender, message):
        if message[0] == "ask":
            self.send(sender, ("answer", message[1]))
        else:
            del self.table[message[1]]


@STRATEGIES
@pytest.mark.parametrize(("duplicates", "expected"), [(0, []), (1, ["no_handler_error"])])
def test_an_id_returns_in_a_message(duplicates, expected, how):
    system = ObjectSystem(["a", "b"], Caller, Caller.receive, events={"call": Caller.call})
    bounds = Bounds({"call": 2, "duplicates": duplicates, "restarts": 0, "power_failures": 0})

    report = check(system, bounds=bounds, **how)

    assert [one.property for one in report.violations] == expected


@pytest.mark.parametrize("kind", [Item, Frozen, list])
def test_states_differ_by_the_object_that_an_id_names(kind):
    events = {side: lambda own, side=side: own.update(chosen=id(own[side])) for side in ("left", "right")}
    system = ObjectSystem(["a"], lambda *_: {"left": kind(), "right": kind()}, events=events)

    left, right = (system.state_after("a", [Local(side)]) for side in events)

    assert left != right


def test_an_id_that_is_only_logged_adds_no_states():
    def renew(self):
        self.items = [Item()]
        print(self.items)

    report = check(ObjectSystem(["a"], Keeper, events={"renew": renew}, unbounded=["renew"]), bounds=Bounds())

    assert (report.verdict, report.states) == ("pass", 2)
    assert ID_GAP in report.not_explored


@STRATEGIES
@pytest.mark.parametrize(("key", "verdict"), [(id, "pass"), (bool, "fail")])
def test_locks_that_are_taken_in_the_order_of_their_ids_do_not_deadlock(key, verdict, how):
    def work(*locks):
        first, second = sorted(locks, key=key)
        with first:
            time.sleep(1)
            with second:
                pass

    def go(locks):
        threading.Thread(target=work, args=locks).start()
        threading.Thread(target=work, args=locks[::-1]).start()

    system = ObjectSystem(["a"], lambda *_: [threading.Lock(), threading.Lock()], events={"go": go}, interleave="locks")

    assert check(system, bounds=Bounds({"go": 1}), **how).verdict == verdict
