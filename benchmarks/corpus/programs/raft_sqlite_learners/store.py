"""The durable state of a member, in SQLite. Each method is one transaction."""

import json
import sqlite3
from typing import NamedTuple


class Entry(NamedTuple):
    term: int
    value: int | None = None
    config: dict | None = None


class Store:
    def __init__(self, first_config):
        self.db = sqlite3.connect("member.db")
        self.db.execute("PRAGMA journal_mode=WAL").fetchall()  # without the fetch, an error would be lost
        self.db.execute("PRAGMA synchronous=FULL")
        self.db.execute("CREATE TABLE IF NOT EXISTS facts (name TEXT PRIMARY KEY, body TEXT)")
        self.db.execute("CREATE TABLE IF NOT EXISTS log (position INTEGER PRIMARY KEY, body TEXT)")
        self.db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()  # a commit may be only in the cache
        facts = {name: json.loads(body) for name, body in self.db.execute("SELECT name, body FROM facts")}
        self.term, self.vote = facts.get("ballot", (0, None))
        self.snapshot = facts.get("snapshot", {"index": 0, "term": 0, "values": [], "config": first_config})
        self.log = [Entry(*json.loads(body)) for (body,) in self.db.execute("SELECT body FROM log ORDER BY position")]

    @property
    def base(self):
        return self.snapshot["index"]

    @property
    def last(self):
        return self.base + len(self.log)

    def entry(self, index):
        return self.log[index - self.base - 1]

    def term_at(self, index):
        return self.snapshot["term"] if index == self.base else self.entry(index).term

    def covers(self, index, term):
        return index <= self.base or (index <= self.last and self.term_at(index) == term)

    def config_at(self, index):
        """Return the newest configuration up to this index. Its field `since` is the index of its entry."""
        configs = [entry.config for entry in self.log[: index - self.base] if entry.config]
        return configs[-1] if configs else self.snapshot["config"]

    def set_ballot(self, term, vote):
        with self.db:
            self.db.execute("REPLACE INTO facts VALUES ('ballot', ?)", [json.dumps([term, vote])])
        self.term, self.vote = term, vote

    def replace_from(self, index, entries):
        with self.db:
            self.db.execute("DELETE FROM log WHERE position >= ?", [index])
            self.db.executemany("INSERT INTO log VALUES (?, ?)", list(enumerate(map(json.dumps, entries), index)))
        self.log[index - self.base - 1 :] = entries

    def set_snapshot(self, snapshot):
        """Store a newer snapshot. The entries after it stay only if the log agrees with it."""
        index = snapshot["index"]
        end = index if self.covers(index, snapshot["term"]) else self.last
        with self.db:
            self.db.execute("REPLACE INTO facts VALUES ('snapshot', ?)", [json.dumps(snapshot)])
            self.db.execute("DELETE FROM log WHERE position <= ?", [end])
        self.snapshot, self.log = snapshot, self.log[end - self.base :]
