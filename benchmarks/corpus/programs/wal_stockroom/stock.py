"""Stock of a few depots in SQLite. Requests are idempotent; a supervisor restarts the process."""

import json
import logging
import sqlite3
import sys

log = logging.getLogger("stock")
OPENING = {"north": 6, "south": 6, "west": 6}


class Stockroom:
    def __init__(self, path="stock.db"):
        self.db = sqlite3.connect(path, isolation_level=None)
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("PRAGMA synchronous = FULL")
        with self.db:
            self.db.execute("BEGIN")
            self.db.execute("CREATE TABLE IF NOT EXISTS stock (depot TEXT PRIMARY KEY, units INTEGER)")
            self.db.execute("CREATE TABLE IF NOT EXISTS answers (id TEXT PRIMARY KEY, answer TEXT)")
            self.db.executemany("INSERT OR IGNORE INTO stock VALUES (?, ?)", OPENING.items())
        self.reader = sqlite3.connect(path)

    def handle(self, request_id, name, args):
        try:
            if name == "levels":
                return [units for (units,) in self.reader.execute("SELECT units FROM stock ORDER BY depot")]
            return self.once(request_id, getattr(self, name), args)
        except sqlite3.OperationalError:
            log.exception("the database failed")
            sys.exit(1)

    def once(self, request_id, action, args):
        with self.db:
            self.db.execute("BEGIN IMMEDIATE")
            row = self.db.execute("SELECT answer FROM answers WHERE id = ?", (request_id,)).fetchone()
            if row:
                return json.loads(row[0])
            answer = action(*args)
            self.db.execute("INSERT INTO answers VALUES (?, ?)", (request_id, json.dumps(answer)))
        return answer

    def move(self, source, target, units):
        taken = self.db.execute(
            "UPDATE stock SET units = units - ? WHERE depot = ? AND units >= ?", (units, source, units)
        )
        if not taken.rowcount:
            return False
        self.db.execute("UPDATE stock SET units = units + ? WHERE depot = ?", (units, target))
        return True

    def checkpoint(self):
        try:
            self.db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        except sqlite3.OperationalError as error:
            log.warning("no checkpoint: %s", error)

    def shutdown(self):
        self.reader.close()
        self.db.close()
        sys.exit(0)
