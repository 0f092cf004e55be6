"""The cursor that a property gets from the database connection of a node.

A view cannot stand for a cursor. Each call on a view is taken back, or runs on a new replay of the node, so every
`fetchone` would return the first row.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from typing import Any


class FetchedRows:
    """The *rows* of a statement, which were read at once. *connection* is a view."""

    def __init__(self, connection: Any, description: Any, rows: Iterable[Any]) -> None:
        self.connection, self.description, self._rows = connection, description, iter(rows)

    def execute(self, *statement: Any) -> FetchedRows:
        """Run another statement."""
        vars(self).update(vars(self.connection.execute(*statement)))
        return self

    def __iter__(self) -> FetchedRows:
        return self

    def __next__(self) -> Any:
        return next(self._rows)

    def fetchone(self) -> Any:
        """Return the next row, or None."""
        return next(self, None)

    def fetchmany(self, size: int | None = 1) -> list[Any]:
        """Return the next rows."""
        return list(islice(self, size))

    def fetchall(self) -> list[Any]:
        """Return the remaining rows."""
        return list(self)

    def close(self) -> None:
        """Do nothing, since the real cursor is gone."""
