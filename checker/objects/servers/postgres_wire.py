"""Reads and writes the messages of PostgreSQL's protocol, and words them as SQL, parameters and rows."""

from __future__ import annotations

import datetime
import json
import re
import struct
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final, NamedTuple

from checker.model.describing.description import shorten
from checker.objects.servers.lockstep import LONGEST_TEXT
from checker.objects.world.network.packets import Label

CANCEL: Final = struct.pack("!i", 80877102)
_COMMENT: Final = re.compile(r"^(\s|--[^\n]*|/\*.*?\*/)*", re.DOTALL)
# Libraries send these on a new connection, or when a pool takes one back.
_ROUTINE: Final = re.compile(
    r"SHOW |DEALLOCATE |SELECT (pg_catalog\.version\(|current_schema\(|set_config\('TimeZone'|pg_advisory_unlock_all)"
    r"|SELECT .* FROM pg_type t|WITH RECURSIVE typeinfo_tree"
)
_EDGES: Final = {"BEGIN": "begin", "COMMIT": "end", "ROLLBACK": "end"}
_QUALIFIER: Final = re.compile(r"'[^']*'|(\"\w+\")\.(?=\")")
_COLUMNS: Final = re.compile(r"^(SELECT |INSERT INTO \S+ \()(.*?)(?= FROM |\) VALUES )")
_EPOCH: Final = datetime.datetime(2000, 1, 1)


class PostgresMessage(NamedTuple):
    """A message. The first one of a connection has no *kind*."""

    kind: bytes
    body: bytes = b""

    def __bytes__(self) -> bytes:
        return self.kind + struct.pack("!i", len(self.body) + 4) + self.body

    @property
    def texts(self) -> list[str]:
        """The strings with which the body begins."""
        return self.body.decode(errors="replace").split("\0")


class SqlStatement(NamedTuple):
    """A prepared statement, with the types of its parameters and columns as far as they are known."""

    sql: str = ""
    parameters: tuple[int, ...] = ()
    columns: tuple[int, ...] = ()


def split(data: bytes) -> tuple[list[PostgresMessage], bytes]:
    """Return the whole messages with which *data* begins, and the rest."""
    messages, start = [], 0
    while len(data) >= start + 5:
        head = start + bool(data[start])
        if not head + 4 <= (end := head + int.from_bytes(data[head : head + 4])) <= len(data):
            break
        messages.append(PostgresMessage(data[start:head], data[head + 4 : end]))
        start = end
    return messages, data[start:]


def join(messages: Iterable[PostgresMessage]) -> bytes:
    """Return the bytes of *messages*."""
    return b"".join(map(bytes, messages))


def hidden_statement(sql: str) -> bytes:
    """Return the messages that run one statement. Unlike a simple query, they keep the client's unnamed statement."""
    name = b"raftframe\0"
    bodies = b"S" + name, b"P" + name, name + sql.encode() + bytes(3), 2 * name + bytes(6), name + bytes(4), b""
    return join(map(PostgresMessage, (b"C", b"C", b"P", b"B", b"E", b"S"), bodies))


def error_fields(message: PostgresMessage) -> dict[str, str]:
    """Return the fields of an error: `C` is its code, and `M` its text."""
    return {text[:1]: text[1:] for text in message.texts}


def _numbers(code: str, data: bytes) -> tuple[tuple[int, ...], bytes]:
    """Return the numbers behind a count, and the rest."""
    form = struct.Struct(f"!{int.from_bytes(data[:2])}{code}")
    return form.unpack_from(data, 2), data[2 + form.size :]


def _cells(data: bytes) -> tuple[list[bytes | None], bytes]:
    cells: list[bytes | None] = []
    start = 2
    for _ in range(int.from_bytes(data[:2])):
        size = int.from_bytes(data[start : start + 4], signed=True)
        cells.append(None if size < 0 else data[start + 4 : start + 4 + size])
        start += 4 + max(size, 0)
    return cells, data[start:]


def parameter_types(message: PostgresMessage) -> tuple[int, ...]:
    """Return the types in a Parse or a ParameterDescription."""
    return _numbers("I", message.body.split(b"\0", 2)[2] if message.kind == b"P" else message.body)[0]


def column_types(message: PostgresMessage) -> tuple[int, ...]:
    """Return the types in a RowDescription."""
    return tuple(map(int.from_bytes, re.findall(rb"[^\0]*\0.{6}(.{4}).{8}", message.body[2:], re.DOTALL)))


class SqlCall(NamedTuple):
    """A request to run a statement. *formats* are those of the result's columns, in which 1 is binary."""

    statement: SqlStatement
    values: Sequence[Any] = ()
    formats: tuple[int, ...] = ()


def executions(messages: Iterable[PostgresMessage], statements: dict[str, SqlStatement]) -> Iterator[SqlCall]:
    """Yield the statements that the *messages* of a client run, and keep the prepared ones in *statements*."""
    for message in messages:
        if message.kind == b"Q":
            yield SqlCall(SqlStatement(plain_sql(message.texts[0])))
        elif message.kind == b"P":
            statements[message.texts[0]] = SqlStatement(plain_sql(message.texts[1]), parameter_types(message))
        elif message.kind == b"C" and message.body.startswith(b"S"):
            statements.pop(message.texts[0][1:], None)
        elif message.kind == b"B":
            statement = statements.get(message.texts[1]) or SqlStatement(f"EXECUTE {message.texts[1]}")
            formats, rest = _numbers("h", message.body.split(b"\0", 2)[2])
            cells, rest = _cells(rest)
            yield SqlCall(statement, _values(cells, statement.parameters, formats), _numbers("h", rest)[0])


def plain_sql(text: str) -> str:
    """Return *text* in one line that begins with its verb."""
    verb, *rest = _COMMENT.sub("", text).rstrip("; \n").split() or [""]
    return " ".join([verb.upper(), *rest])


def _float(data: bytes) -> float:
    return float(struct.unpack("!f" if len(data) == 4 else "!d", data)[0])


def _numeric(data: bytes) -> Decimal:
    count, weight, sign, scale = struct.unpack_from("!hhHh", data)
    digits = "".join(f"{one:04}" for one in struct.unpack_from(f"!{count}h", data, 8))
    return round(Decimal(f"{'-' * bool(sign)}0{digits}E{4 * (weight + 1 - count)}"), int(scale))


def _time(data: bytes) -> str:
    return str(_EPOCH + datetime.timedelta(microseconds=int.from_bytes(data, signed=True)))


_OF_TEXT: Final[Mapping[int, Callable[[str], Any]]] = {  # by the number of the type
    16: "t".__eq__,
    **dict.fromkeys((20, 21, 23, 26), int),
    **dict.fromkeys((114, 3802), json.loads),
    **dict.fromkeys((700, 701), float),
    1700: Decimal,
}
_OF_BINARY: Final[Mapping[int, Callable[[bytes], Any]]] = {
    16: any,
    **dict.fromkeys((20, 21, 23, 26), lambda data: int.from_bytes(data, signed=True)),
    **dict.fromkeys((700, 701), _float),
    **dict.fromkeys((1114, 1184), _time),
    1700: _numeric,
    2950: lambda data: str(uuid.UUID(bytes=data)),
    3802: lambda data: json.loads(data[1:]),
}


def _values(cells: Sequence[bytes | None], types: Sequence[int], formats: Sequence[int]) -> tuple[Any, ...]:
    kinds = [*types, *[0] * len(cells)]
    return tuple(map(_value, cells, kinds, formats if formats[1:] else [sum(formats)] * len(cells)))


def _value(cell: bytes | None, kind: int, is_binary: int) -> Any:
    with suppress(ValueError, ArithmeticError, struct.error):
        if cell is not None and not is_binary:
            return _OF_TEXT.get(kind, str)(cell.decode())
        if cell is not None and (kind in _OF_BINARY or b"\0" not in cell):
            return _OF_BINARY.get(kind, bytes.decode)(cell)
    return cell


def row_of(message: PostgresMessage, types: Sequence[int], formats: Sequence[int] = ()) -> tuple[Any, ...]:
    """Return the values of a DataRow."""
    return _values(_cells(message.body)[0], types, formats)


def is_routine(running: Iterable[SqlCall]) -> bool:
    """Check whether a request runs nothing but the statements of a library's handshake."""
    return all(_ROUTINE.match(one.statement.sql) for one in running)


def edge_of(running: Sequence[SqlCall]) -> str:
    """Return the `edge` of a label."""
    return _EDGES.get(" ".join(one.statement.sql for one in running), "")


def _short_sql(sql: str) -> str:
    """Return *sql* for a report. A long one first loses the name of its only table before each column, then columns."""
    if len(sql) > LONGEST_TEXT // 2 and len({*_QUALIFIER.findall(sql)} - {""}) == 1:
        sql = _QUALIFIER.sub(lambda found: "" if found[1] else found[0], sql)
    if len(sql) > LONGEST_TEXT:
        sql = _COLUMNS.sub(lambda found: found[1] + shorten(found[2], LONGEST_TEXT // 4), sql, count=1)
    return shorten(sql, LONGEST_TEXT)


def request_label(data: bytes, statements: dict[str, SqlStatement]) -> Label | None:
    """Return the words for the *data* of a client, or None if that is only a part of a request."""
    messages, rest = split(data)
    if rest or not messages:
        return None
    try:
        running = [*executions(messages, statements)]
    except IndexError, struct.error:
        return None
    texts = [
        (_short_sql(one.statement.sql) or "EMPTY") + shorten(f" with {[*one.values]}") * bool(one.values)
        for one in running
    ]
    kinds = {one.kind for one in messages}
    if messages[0].body.startswith(CANCEL) and b"" in kinds:
        return Label("cancel")
    if not texts and (others := kinds & {b"E", b"d", b"c"}):
        return Label("fetch" if b"E" in others else "copy")
    prepared = " ".join(["prepare", *(_short_sql(plain_sql(one.texts[1])) for one in messages if one.kind == b"P")])
    text = " + ".join(texts) or ("login" if b"" in kinds else "logout" if b"X" in kinds else prepared.rstrip())
    return Label(shorten(text, 2 * LONGEST_TEXT), is_routine(running), edge=edge_of(running))


def reply_text(messages: Iterable[PostgresMessage], running: Sequence[SqlCall]) -> str:
    """Return the words for the answer to the statements that are *running*."""
    texts: list[str] = []
    rows: list[tuple[Any, ...]] = []
    verb, queue = "reply", iter(running)
    (_, _, types), _, formats = next(queue, SqlCall(SqlStatement()))
    for message in messages:
        if message.kind == b"T":
            types = column_types(message)
        elif message.kind == b"D":
            rows.append(row_of(message, types, formats))
        elif message.kind in (b"C", b"s"):
            tag = message.texts[0]
            texts.append(str(rows) if rows or tag.startswith("SELECT") else tag)
            rows, ((_, _, types), _, formats) = [], next(queue, SqlCall(SqlStatement()))
        elif message.kind == b"E":
            verb = "error"
            texts.append("{C} {M}".format_map(error_fields(message)))
        elif message.kind == b"A":
            texts.append("notification {} {!r}".format(*message.body[4:].decode(errors="replace").split("\0")))
    return shorten(f"{verb} {' + '.join(texts) or 'ready'}", LONGEST_TEXT)
