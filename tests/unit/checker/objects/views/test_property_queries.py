"""A property reads the database of a node as plain Python would."""

import sqlite3

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.objects.steps import undo


class Store:
    def __init__(self, *_):
        self.db, self.ticks = sqlite3.connect("data.db"), 0
        with self.db:
            self.db.execute("create table if not exists items (id integer primary key)")
            self.db.execute("insert or ignore into items values (1), (2)")

    def tick(self):
        self.ticks += 1

    def fetched(self):
        cursor = self.db.execute("select id from items order by id")
        return [cursor.fetchone()[0], cursor.fetchone()[0]]

    @property
    def iterated(self):
        return [number for (number,) in self.db.execute("select id from items order by id")]


def by_a_method(store):
    return store.fetched()


def by_an_attribute(store):
    return store.iterated


def by_a_query(store):
    cursor = store.db.execute("select id from items order by id")
    return [cursor.fetchone()[0], *(number for (number,) in cursor)]


def by_a_new_cursor(store):
    cursor = store.db.cursor()
    cursor.execute("select id from items order by id")
    return [number for (number,) in cursor.fetchmany(1) + cursor.fetchall()]


@pytest.mark.parametrize("search", [{"strategy": Unbounded(runs=3, workers=1)}, {"bounds": Bounds({"tick": 2})}])
@pytest.mark.parametrize("read", [by_a_method, by_an_attribute, by_a_query, by_a_new_cursor])
@pytest.mark.parametrize(("rows", "verdict"), [([1, 2], "pass"), ([1, 1], "fail")])
def test_a_cursor_gives_each_row_once(rows, verdict, read, search):
    def has_rows(nodes):
        assert read(nodes["a"]) == rows

    system = ObjectSystem(["a"], Store, events={"tick": Store.tick})

    assert check(system, properties=[has_rows], **search).verdict == verdict


def test_few_queries_of_a_property_save_the_node(monkeypatch):
    saved, asked, take = [], [], undo.SavedNode.changes
    monkeypatch.setattr(undo.SavedNode, "changes", lambda node: saved.append(1) or take(node))

    def has_rows(nodes):
        asked.append(1)
        assert nodes["a"].iterated == [1, 2]

    check(
        ObjectSystem(["a"], Store, events={"tick": Store.tick}),
        properties=[has_rows],
        strategy=Unbounded(runs=40, workers=1),
    )

    assert 0 < len(saved) < len(asked) / 5
