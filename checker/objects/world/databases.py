"""Connections of `sqlite3` to the files of the running node.

SQLite itself runs each statement, on a database in memory. That database is loaded from the node's file before a
statement, and stored there when no transaction is open. So a restart loses exactly what was not committed.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import cache, partial
from typing import Any, Final
from urllib.parse import parse_qs, unquote, urlsplit

from checker.objects.ground.redirects import RUNNING, outside, redirect
from checker.objects.memory.holders import Holder, add_holder
from checker.objects.world import disk
from checker.objects.world.guard import StepInterrupted
from checker.objects.world.randomness import unique_bytes

_DATE_FUNCTIONS: Final = ("date", "time", "datetime", "julianday", "strftime", "unixepoch")
_PRESENT: Final = {"current_date": "date", "current_time": "time", "current_timestamp": "datetime"}
_SETTINGS: Final = ("synchronous", "journal_mode", "foreign_keys", "query_only", "recursive_triggers")
_IN_MEMORY: Final = ("", ":memory:")
_ATTACH: Final = "attaches the database {!r}, which would be a real file: open it with a connection of its own"


class Cursor(sqlite3.Cursor):
    """A cursor that fetches all rows at once, so that no statement stays open."""

    connection: DatabaseConnection

    def __init__(self, connection: DatabaseConnection) -> None:
        super().__init__(connection)
        self.row_factory = connection.row_factory
        self._rows: list[Any] = []

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        """Run one statement."""
        return self._run(super().execute, sql, parameters)

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        """Run one statement for each of *parameters*."""
        return self._run(super().executemany, sql, parameters)

    def executescript(self, script: str, /) -> Any:
        """Run several statements, one by one: each may commit."""
        if getattr(self.connection, "autocommit", -1) == -1:
            self.connection.commit()
        level = self.connection.isolation_level
        self.connection.isolation_level = None
        try:
            for statement in _statements(script):
                self.execute(statement)
        finally:
            if level is not None:  # setting None would commit
                self.connection.isolation_level = level
        return self

    def _run(self, run: Callable[..., Any], *given: Any) -> Cursor:
        self._rows = []
        self.connection.load_file()
        try:
            run(*given)
            self._rows = super().fetchall()
            if self.description and str(given[0]).lstrip().lower().startswith("pragma journal_mode"):
                super().execute("SELECT ? AS journal_mode", (self.connection.note_journal_mode(),))
                self._rows = super().fetchall()
        finally:
            self.connection.store_file(has_read=self.description is not None)
        return self

    def fetchmany(self, size: int | None = None) -> list[Any]:
        """Return the next rows."""
        size = self.arraysize if size is None else size
        rows, self._rows = self._rows[:size], self._rows[size:]
        return rows

    def fetchall(self) -> list[Any]:
        """Return all further rows."""
        return self.fetchmany(len(self._rows))

    def fetchone(self) -> Any:
        """Return the next row, or None."""
        return self._rows.pop(0) if self._rows else None

    def __next__(self) -> Any:
        if not self._rows:
            raise StopIteration
        return self._rows.pop(0)

    def read_contents(self) -> tuple[Any, ...]:
        """Return what tells this cursor from others, beside its attributes."""
        return self.connection, self.lastrowid, self.rowcount, self.description


class DatabaseConnection(sqlite3.Connection):
    """A connection to a file of the node, or to a database that only it has."""

    def use_file(self, file: disk.File | None, is_read_only: bool) -> None:
        """Begin to use *file*."""
        self._file, self._is_closed = file, False
        self._loaded = self._clean = b""  # the file and the image, when they last had the same contents
        self._settings = _Settings()
        memory = RUNNING.node.memory
        self._process = memory.databases = memory.databases or _Process()
        self.set_authorizer(None)
        for name in _DATE_FUNCTIONS:
            self.create_function(name, -1, partial(_date_function, name), deterministic=True)
        for name, function in _PRESENT.items():
            self.create_function(name, 0, partial(_date_function, function))
        self.create_function("random", 0, lambda: int.from_bytes(unique_bytes(8), signed=True))
        self.create_function("randomblob", 1, lambda size: unique_bytes(max(1, size)))
        self._ask("PRAGMA secure_delete = ON")  # deleted rows must not tell states apart
        self._ask(f"PRAGMA query_only = {int(is_read_only)}")

    def _ask(self, sql: str) -> list[Any]:
        return sqlite3.Cursor(self).execute(sql).fetchall()

    def _image(self) -> bytes:
        """Return the database as bytes, without the counters of changes in its header."""
        if not self._ask("PRAGMA page_count")[0][0]:
            return b""
        image = self.serialize()
        return image[:24] + bytes(4) + image[28:40] + bytes(4) + image[44:92] + bytes(4) + image[96:]

    def load_file(self) -> None:
        """Take over what other connections have committed."""
        file = self._file
        if file is None or file.data == self._loaded or self._process.writers.get(file) is self:
            return
        was_in_transaction = self.in_transaction
        if was_in_transaction:
            if self._settings.has_read:
                return  # it keeps its view, as with a write-ahead log
            self._ask("ROLLBACK")
        if file.data:
            self._copy_from(file.data)
        self._loaded, self._clean = file.data, self._image()
        if was_in_transaction:
            self._ask("BEGIN")

    def note_journal_mode(self) -> str:
        """Return the mode that a real file would have. A write-ahead log, unlike other modes, lasts with the file."""
        pragmas, file = self._settings.pragmas, self._file
        if file is None:
            return "memory"
        if "journal_mode" in pragmas:
            file.has_log = pragmas["journal_mode"] == "wal"
        return pragmas.get("journal_mode", "wal" if file.has_log else "delete")

    def _copy_from(self, data: bytes) -> None:
        """Replace the database. After `deserialize` on this connection, its image would lack open transactions."""
        with outside(), closing(sqlite3.connect(":memory:")) as source:
            source.deserialize(data[:18] + b"\1\1" + data[20:])  # in memory, no log can be written ahead
            self._ask(f"PRAGMA page_size = {source.execute('PRAGMA page_size').fetchone()[0]}")
            source.backup(self)

    def store_file(self, *, has_read: bool = False) -> None:
        """Write the database into its file if no transaction is open. Raise if another connection is writing."""
        file = self._file
        if file is None or self._is_closed or not self._is_current:
            return
        image, writers = self._image(), self._process.writers
        self._settings.has_read = self.in_transaction and (has_read or self._settings.has_read)
        has_changed = image != self._clean
        if has_changed and (writers.get(file, self) is not self or file.data != self._loaded):
            super().rollback()
            self._loaded, self._clean = b"", self._image()  # so the next statement loads anew
            raise sqlite3.OperationalError("database is locked")
        if has_changed and self.in_transaction:
            writers[file] = self
            return
        if writers.get(file) is self:
            del writers[file]
        if has_changed:
            file.data = self._loaded = self._clean = image
            if self._settings.is_durable(file):
                disk.sync_file(file)

    @property
    def _is_current(self) -> bool:
        return RUNNING.is_here and RUNNING.node.memory.databases is self._process

    def set_authorizer(self, authorizer_callback: Any) -> None:
        """Let a function decide about each access. The node's own rules come first."""
        super().set_authorizer(partial(self._settings.authorize, authorizer_callback))

    def cursor(self, factory: Any = Cursor) -> Any:
        """Return a cursor."""
        return super().cursor(_combined(factory, Cursor))

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        """Run one statement, and return its cursor."""
        return self.cursor().execute(sql, parameters)

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        """Run one statement for each of *parameters*."""
        return self.cursor().executemany(sql, parameters)

    def executescript(self, script: str, /) -> Any:
        """Run several statements."""
        return self.cursor().executescript(script)

    def backup(self, target: Any, **named: Any) -> None:
        """Copy the database into another one."""
        self.load_file()
        target.load_file()
        super().backup(target, **named)
        target.store_file()

    def commit(self) -> None:
        """Commit the open transaction."""
        super().commit()
        if getattr(self, "autocommit", -1) is False:  # the next transaction has begun at once
            self._ask("COMMIT")
            self.store_file()
            self._ask("BEGIN")
        self.store_file()

    def rollback(self) -> None:
        """Take back the open transaction."""
        super().rollback()
        self.store_file()

    def __exit__(self, kind: Any, *_error: object) -> Any:
        self.commit() if kind is None else self.rollback()
        return False

    def close(self) -> None:
        """Close the connection. An open transaction is lost."""
        if not self._is_closed and self._process.writers.get(self._file) is self:
            del self._process.writers[self._file]
        self._is_closed = True
        super().close()

    def __del__(self) -> None:
        sqlite3.Connection.close(self)  # else Python warns about each state that the search forgets

    def read_contents(self) -> tuple[Any, ...]:
        """Return what tells this connection from others, beside its attributes."""
        if self._is_closed:
            return ()
        has_temporary = len(self._ask("PRAGMA database_list")) > 1
        temporary = self.serialize(name="temp") if has_temporary and self._ask("PRAGMA temp.page_count")[0][0] else b""
        return self._image(), temporary, self.in_transaction, self.isolation_level, self.row_factory


for _kind in (Cursor, DatabaseConnection):
    add_holder(_kind, Holder(lambda thing: thing.read_contents()))


class _Process:
    """The databases of a node between two restarts. `writers` has the connection that has locked each file."""

    def __init__(self) -> None:
        self.writers: dict[disk.File | None, DatabaseConnection] = {}


class _Settings:
    """The settings that statements of a connection have made, as far as later statements depend on them."""

    def __init__(self) -> None:
        self.pragmas = {"synchronous": "full"}
        self.has_read = False  # in the open transaction

    def is_durable(self, file: disk.File) -> bool:
        """Check whether a commit to *file* survives a power failure."""
        level = self.pragmas["synchronous"]
        return level not in ("0", "off") and not (level in ("1", "normal") and file.has_log)

    def authorize(self, further: Any, action: int, first: str | None, second: str | None, *rest: Any) -> int:
        if action == sqlite3.SQLITE_ATTACH and first not in _IN_MEMORY:
            StepInterrupted(_ATTACH.format(first))  # SQLite would swallow it; the user's next line raises it
            return sqlite3.SQLITE_DENY
        if action == sqlite3.SQLITE_PRAGMA and second and str(first).lower() in _SETTINGS:
            self.pragmas[str(first).lower()] = second.lower()
        return sqlite3.SQLITE_OK if further is None else int(further(action, first, second, *rest))


def connect(database: Any, *given: Any, **named: Any) -> DatabaseConnection:
    """Do what `sqlite3.connect` does."""
    order = ("timeout", "detect_types", "isolation_level", "check_same_thread", "factory", "cached_statements", "uri")
    named |= dict(zip(order, given, strict=False))
    name, mode = os.fsdecode(database), "rwc"
    if named.pop("uri", False) and name.startswith("file:"):
        address = urlsplit(name)
        name, mode = unquote(address.path), parse_qs(address.query).get("mode", [mode])[0]
    file = None if name in _IN_MEMORY or mode == "memory" else _file_at(disk.resolve(name), mode == "rwc")
    kind = _combined(named.pop("factory", DatabaseConnection), DatabaseConnection)
    with outside():
        connection: DatabaseConnection = kind(":memory:", **{**named, "check_same_thread": False})
    connection.use_file(file, mode == "ro")
    return connection


def _file_at(path: str, may_create: bool) -> disk.File:
    if not disk.exists(path):
        disk.note_real(path)
        if may_create:
            disk.add(path, disk.File())
    file = disk.names().get(path)
    if file is None:
        raise sqlite3.OperationalError("unable to open database file")
    return file


@cache
def _combined(given: type, own: type) -> type:
    """Return a class with the methods of the user's class, and below them those of this module."""
    return own if issubclass(own, given) else type(given.__name__, (given, own), {"__module__": given.__module__})


def _statements(script: str) -> Iterator[str]:
    statement = ""
    for piece in script.split(";"):
        statement += f"{piece};"
        if sqlite3.complete_statement(statement):
            yield statement
            statement = ""
    if statement:
        yield statement[:-1]


def _date_function(name: str, *arguments: Any) -> Any:
    """Call a function of SQLite for dates, with the node's time as the present."""
    values, place = list(arguments), int(name == "strftime")
    if len(values) == place or str(values[place]).lower() == "now":
        values[place : place + 1] = [float(RUNNING.node.time()), "unixepoch"]
    with outside(), closing(sqlite3.connect(":memory:")) as plain:
        return plain.execute(f"SELECT {name}({', '.join('?' * len(values))})", values).fetchone()[0]


def install(_module: object) -> None:
    """Redirect `sqlite3.connect`."""
    redirect(sqlite3.connect, connect)
