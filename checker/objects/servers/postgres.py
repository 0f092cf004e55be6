"""PostgreSQL as a node.

Each run starts the server anew on the files of its setup, so even the numbers of transactions and tables repeat. A
session that waits for a lock is suspended, and the waiting ones continue one at a time. Otherwise they would race.
"""

from __future__ import annotations

import os
import re
import signal
import struct
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, cast

from checker.errors import CannotCheckError, UsageError
from checker.objects.servers import postgres_wire as wire
from checker.objects.servers.lockstep import Output, RealServer, RealSession
from checker.objects.servers.postgres_wire import PostgresMessage, SqlCall, SqlStatement
from checker.objects.servers.programs import POSTGRES
from checker.objects.world.network.packets import Label

_SETTINGS: Final = {
    "listen_addresses": "",
    "port": "5432",
    "fsync": "off",  # No real crash happens.
    "synchronous_commit": "on",
    "autovacuum": "off",
    "max_parallel_workers": "0",
    "max_worker_processes": "0",
    "shared_preload_libraries": "",  # Their background workers would not run.
    "max_logical_replication_workers": "0",
    "bgwriter_lru_maxpages": "0",
    "idle_session_timeout": "0",
    "dynamic_shared_memory_type": "mmap",
}
_DEFAULTS: Final = {  # Most of these shorten the start, which each run repeats. None of those changes an answer.
    **dict.fromkeys(("jit", "huge_pages", "update_process_title"), "off"),
    "max_files_per_process": "64",
    "shared_buffers": "4MB",
    "timezone": "UTC",
    "log_min_messages": "fatal",
}
_UUID_NAMES: Final = """
SELECT oid < 10000, format('%s.%I', pronamespace::regnamespace, proname), proname FROM pg_proc
WHERE proname IN ('gen_random_uuid', 'uuidv4', 'uuid_generate_v4') AND prosrc NOT LIKE 'SELECT%'"""
# Each session gets a seed for `random`. The clock differs between any two requests.
_UUID: Final = (
    "CREATE OR REPLACE FUNCTION {}() RETURNS uuid LANGUAGE sql AS $$SELECT "
    "overlay(overlay(md5(random()::text || clock_timestamp()) PLACING '4' FROM 13) PLACING '8' FROM 17)::uuid$$"
)
_DEFINITIONS: Final = """
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef UNION ALL SELECT definition FROM pg_views WHERE schemaname
NOT IN ('pg_catalog', 'information_schema') UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc WHERE oid >= 16384
AND prokind <> 'a' AND oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')
UNION ALL SELECT unnest(setconfig) FROM pg_db_role_setting"""
_EMPTY_UNLOGGED: Final = """
DO $$ DECLARE names text := (SELECT string_agg(oid::regclass::text, ',') FROM pg_class
WHERE relpersistence = 'u' AND relkind = 'r'); BEGIN IF names > '' THEN EXECUTE 'TRUNCATE ' || names; END IF; END $$"""
_REFUSED: Final = re.compile(
    r"\b(?:(?:pg_backend_pid|pg_(?:terminate|cancel)_backend|pg_blocking_pids|gen_random_bytes|gen_salt|uuidv7"
    r"|uuid_generate_v1\w*|pgp_\w+_encrypt\w*|dblink\w*|pg_\w*(?:replication|logical)_\w+)(?=\s*\()"
    r"|pg_stat(?:io)?_\w+|synchronous_commit|idle_session_timeout"
    r"|TABLESAMPLE|(?:TO|FROM)\s+PROGRAM(?=\s+')|CREATE\s+(?:DATABASE|SERVER|SUBSCRIPTION))\b",
    re.IGNORECASE,
)
_QUOTED: Final = re.compile(r"\"(pg_\w+)\"|\"[^\"]*\"|'[^']*'(?<!commit')")  # An ORM quotes the server's names too.
_LISTEN: Final = re.compile(r"(?i)\bLISTEN\b")
_PURE: Final = "COUNT|SUM|MIN|MAX|AVG|COALESCE|UPPER|LOWER|NOW|EXISTS|ANY|IN|AND|OR|NOT|ON|FROM|WHERE|SELECT"
_WRITES: Final = re.compile(  # Any other function may write or lock.
    rf"(?i)(INSERT|UPDATE|DELETE|MERGE|WITH|EXECUTE)\b|SELECT\b.*(\b(?!({_PURE})\b)\w+\"? ?\(| FOR )"
)
_ENDS_TRANSACTION: Final = re.compile(r"(?i);\s*(BEGIN|START|COMMIT|END|ROLLBACK|ABORT|PREPARE)\b")
_READY: Final = b"Z\0\0\0\5"  # ReadyForQuery, without its status
_LOOK_S: Final = 1.001  # between two looks of a waiting statement at the clock; `deadlock_timeout` is a second
_ENCRYPTION: Final = (struct.pack("!i", 80877103), struct.pack("!i", 80877104))


class Postgres(RealServer):
    """A real PostgreSQL, for the argument `servers` of an `ObjectSystem`.

    Each run begins with the result of *setup*: a text of SQL, or a function that connects to localhost and runs your
    migrations. *user* and *database* are those of your application's settings. Any password is accepted.
    *config* has further settings, such as `lock_timeout`. *program* is the path of the executable `postgres`.
    """

    _SOCKET, _STOP_SIGNAL = ".s.PGSQL.5432", signal.SIGQUIT

    def __init__(
        self,
        setup: str | Callable[[], object] = "",
        *,
        user: str = "postgres",
        database: str | None = None,
        config: Mapping[str, object] | None = None,
        port: int = 5432,
        program: str | os.PathLike[str] | None = None,
    ) -> None:
        super().__init__(setup, config, port, program)
        self._user, self._database, self._own_database = str(user), str(database or user), "postgres"
        self._has_listeners = False  # in any run so far, or in a function
        for name in self._config.keys() & {*_SETTINGS, "unix_socket_directories"}:
            raise UsageError(f"config has {name}, which raftframe has to set itself: leave it out")

    def _command(self) -> list[str]:
        settings = _DEFAULTS | self._config | _SETTINGS
        return [str(self._program), "-D", "data", "-k", str(self._folder), *(f"--{a}={b}" for a, b in settings.items())]

    def _create(self) -> None:
        self._program = POSTGRES.require(self._program).resolve()
        flags = "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync", "--wal-segsize=1"
        self._call("start", [str(Path(self._program).with_name("initdb")), "-U", self._user, *flags, "data"], {}, "")
        if self._call("wait"):
            raise self._refusal(f"cannot create its files: {self._log()}")
        self._own_database = "postgres"
        self._launch()
        if self._database != self._own_database:
            self._ask('CREATE DATABASE "{}"'.format(self._database.replace('"', '""')))
            self._own_database = self._database
            self._close_sessions()
            self._sessions[0] = self._open(0)
        self._control_uuids()
        self._run_setup(self._ask, clock_s=self._ask("SELECT extract(epoch FROM now())")[0][0])
        self._control_uuids()  # of extensions
        for (text,) in self._ask(_DEFINITIONS):
            self._note_sql(text)
        for name in {"template0", "template1"} - {self._database}:  # Each run would have to look at their files.
            self._ask(f"ALTER DATABASE {name} IS_TEMPLATE false")
            self._ask(f"DROP DATABASE {name}")

    def _note_sql(self, sql: str) -> None:
        _require_known(sql)
        self._has_listeners |= bool(_LISTEN.search(sql))

    def _control_uuids(self) -> None:
        """Replace the functions for random UUIDs. A built-in one is found by its number, so it has to make room."""
        for is_built_in, whole_name, name in self._ask(_UUID_NAMES):
            if is_built_in:
                self._ask(f"ALTER FUNCTION {whole_name}() RENAME TO real_{name}")
            self._ask(_UUID.format(whole_name))

    def _open(self, number: int) -> RealSession:
        session = _PostgresSession(self, number)
        if not number:
            login = f"user\0{self._user}\0database\0{self._own_database}\0idle_in_transaction_session_timeout\x000\0\0"
            if session.log_in(PostgresMessage(b"", struct.pack("!hh", 3, 0) + login.encode()))[-1].kind != b"Z":
                session.close()
                raise ConnectionRefusedError
        return session

    def _ask(self, sql: str) -> list[tuple[Any, ...]]:
        """Return the rows of *sql*, in raftframe's own session."""
        own = self._sessions[0]
        own.send(bytes(PostgresMessage(b"Q", sql.encode() + b"\0")))
        super()._settle()
        messages, own.received = wire.split(own.received)[0], b""
        rows, types = [], tuple[int, ...]()
        for message in messages:
            if message.kind == b"E":
                raise self._refusal(
                    "rejects the SQL of the setup or of a query: {M}".format_map(wire.error_fields(message))
                )
            types = wire.column_types(message) if message.kind == b"T" else types
            rows += [wire.row_of(message, types)] if message.kind == b"D" else []
        if not messages or messages[-1].kind != b"Z":
            raise self._refusal("lets the setup or a query wait, as for a locked table: read another table")
        return rows

    def _query(self, sql: str) -> list[tuple[Any, ...]]:
        _require_known(sql)
        if _ENDS_TRANSACTION.search(f";{sql}"):
            raise self._refusal(f"got the query {sql!r}, which may only read")
        return self._ask(f"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; {sql}\n; ROLLBACK")

    @property
    def _clients(self) -> list[_PostgresSession]:
        return [cast(_PostgresSession, session) for number, session in self._sessions.items() if number]

    def _settle(self) -> None:
        """Also let each waiting session continue alone, the oldest wait first. Each may free the others."""
        super()._settle()
        waiting = sorted((one for one in self._clients if one.is_waiting), key=lambda one: one.asked_at)
        for session in waiting:
            session.signal(signal.SIGSTOP)
        for session in waiting * len(waiting):
            if session.is_suspended and (len(waiting) > 1 or session.has_waited):
                session.signal(signal.SIGCONT)
                super()._settle()
                if session.is_waiting:
                    session.signal(signal.SIGSTOP)
        for session in waiting:
            session.has_waited = True

    def _look_at_clock(self) -> None:
        if active := [session for session in self._clients if session.status != b"I" or session.is_waiting]:
            for session in active:
                session.signal(signal.SIGALRM)
            self._settle()

    def _crash(self) -> None:
        for session in self._clients:  # A waiting statement must not go on when another session lets go of its locks.
            session.signal(signal.SIGTERM)
        for session in self._clients:
            session.signal(signal.SIGCONT)
        super()._settle()
        self._ask(_EMPTY_UNLOGGED)

    def _label(self, data: bytes, notes: Any) -> Label | None:
        return wire.request_label(data, dict(notes or ()))


def _require_known(sql: str) -> None:
    if found := _REFUSED.search(_QUOTED.sub(lambda quoted: quoted[1] or "''", sql)):
        raise _uncontrolled(found[0])


def _uncontrolled(name: str) -> CannotCheckError:
    return CannotCheckError(f"Postgres got {name}, which raftframe does not control: replace it during the test")


class _PostgresSession(RealSession):
    """A session. It wraps a writing statement outside of a transaction in one, and holds back the answer."""

    def __init__(self, server: Postgres, number: int) -> None:
        super().__init__(server, number)
        self._server, self._pid = server, 0
        self.status = b"I"  # of the transaction: idle, in one, in a failed one, or empty since a statement has begun
        self.asked_at, self.is_suspended, self.has_waited = 0, False, False
        self._statements: dict[str, SqlStatement] = {}
        self._told: tuple[tuple[str, SqlStatement], ...] = ()  # the statements that the client's side knows
        self._request: list[PostgresMessage] = []  # that awaits its answer
        self._running: list[SqlCall] = []
        self._is_wrapped = False
        self._held: list[PostgresMessage] | None = None  # the answer that awaits its commit

    def signal(self, number: int) -> None:
        """Send a signal to the session's process."""
        if self._pid and not self.has_ended:
            self.is_suspended = number == signal.SIGSTOP or (self.is_suspended and number != signal.SIGCONT)
            with suppress(ProcessLookupError):
                os.kill(self._pid, number)

    def _exchange(self, data: bytes) -> list[PostgresMessage]:
        """Return the answer to a request that cannot wait for a lock."""
        self.send(data)
        while not (self.has_ended or self.received[-6:-1] == _READY):
            self.receive()
        messages, self.received = wire.split(self.received)
        return messages or [PostgresMessage(b"E")]

    def log_in(self, startup: PostgresMessage) -> list[PostgresMessage]:
        """Return the answer to the first message, in which the session's number replaces its process."""
        answer = self._exchange(bytes(startup))
        for place, message in enumerate(answer):
            if message.kind == b"K":
                self._pid = int.from_bytes(message.body[:4])
                answer[place] = PostgresMessage(b"K", struct.pack("!ii", self.number, 0))
                self._exchange(wire.hidden_statement(f"SELECT setseed({self.number / 1e9})"))
        return answer

    def has_last_answer(self) -> bool:
        prepares = [one.kind for one in self._request] == [b"P", b"D", b"H"]  # as asyncpg does
        if self._server._has_listeners or not (prepares or self.received[-6:-1] == _READY):
            return False
        messages, rest = wire.split(self.received)
        return not rest and messages[-1].kind in (b"Tn" if prepares else b"Z")

    @property
    def is_waiting(self) -> bool:
        """True if the server has not answered the last request."""
        if self.has_ended or not (kinds := b"".join(one.kind for one in self._request)):
            return False
        if kinds.endswith((b"Q", b"S")):
            return not any(one.kind in b"ZG" for one in wire.split(self.received)[0])
        return kinds.endswith(b"H") and (b"E" in kinds or b"P" in kinds) and not self.received

    @property
    def is_busy(self) -> bool:
        return self.is_waiting or self._held is not None

    def advance(self, now: float) -> bool:
        if self.is_waiting:
            self.deadline = self.deadline if self.deadline and self.deadline > now + 1e-4 else now + _LOOK_S
            return False
        self.deadline = None
        if self.may_commit:
            self._commit()
            return True
        if self._take_answer():
            return True
        messages = [] if self.has_ended or self._held is not None else wire.split(self.inbox)[0]
        if not messages:
            return False
        end = next((at for at, one in enumerate(messages, 1) if one.kind in b"Q" or one.kind == b"S"), len(messages))
        self.inbox = self.inbox[len(wire.join(messages[:end])) :]
        if messages[0].kind:
            self._ask(messages[:end])
        else:
            self._begin(messages[0])
        return True

    def _begin(self, first: PostgresMessage) -> None:
        if first.body.startswith(_ENCRYPTION):
            self.outputs.append(Output("data", self.number, b"N", Label("reply no encryption", True)))
        elif first.body.startswith(wire.CANCEL):
            number, self.is_abandoned = int.from_bytes(first.body[4:8]), True
            for session in self._server._clients:
                if session.number == number and session.is_waiting:
                    session.signal(signal.SIGINT)
        else:
            _require_known(" ".join(first.texts))
            words = first.body[4:].decode(errors="replace").split("\0")
            if dict(zip(words[::2], words[1::2], strict=False)).get("replication", "0") not in ("0", "false", "off"):
                raise _uncontrolled("a connection for replication")
            answer = self.log_in(first)
            if (fields := wire.error_fields(answer[-1])).get("C") in ("28000", "3D000"):
                raise CannotCheckError(f"Postgres says: {fields['M']}; write Postgres(user=..., database=...)")
            self._reply(answer)

    def _ask(self, request: list[PostgresMessage]) -> None:
        self._running = [*wire.executions(request, self._statements)]
        texts = [one.statement.sql for one in self._running]
        for text in texts:
            self._server._note_sql(text)
        is_whole = self.status == b"I" and request[-1].kind in (b"Q", b"S")
        writes = bool(texts) and all(map(_WRITES.match, texts)) and not any(map(_ENDS_TRANSACTION.search, texts))
        self._is_wrapped = is_whole and writes and not wire.is_routine(self._running)
        if self._is_wrapped:
            self._exchange(wire.hidden_statement("BEGIN"))
        self._send_request(request)

    def _send_request(self, request: list[PostgresMessage]) -> None:
        self._request, self.has_waited = request, False
        self.status = b"" if any(one.kind in (b"Q", b"E") for one in request) else self.status
        self.asked_at = 1 + max(one.asked_at for one in self._server._clients)
        self.send(wire.join(request))

    def _commit(self) -> None:
        self.may_commit = False
        self._send_request(wire.split(wire.hidden_statement("COMMIT"))[0])

    def _take_answer(self) -> bool:
        """Pass on what the server has sent. Return True if a statement has failed, and its hidden transaction ends."""
        if self._held is not None and not (self._request or self.has_ended):
            return False
        (answer, self.received), request, self._request = wire.split(self.received), self._request, []
        self._learn(request, answer)
        if self._is_wrapped and not self.has_ended:
            self._is_wrapped, self._held = False, answer[:-1]
            if has_failed := self.status == b"E":
                self._commit()
            else:
                self.outputs.append(Output("commit", self.number))
            return has_failed
        if self._held is not None:
            is_lost = self.has_ended or any(one.kind == b"E" for one in answer)
            kept = [one for one in self._held if not (is_lost and one.kind == b"C")]
            answer, self._held = [*kept, *(one for one in answer if one.kind not in b"123C")], None
        if answer:
            self._reply(answer)
        return False

    def _learn(self, request: list[PostgresMessage], answer: list[PostgresMessage]) -> None:
        """Note the status, and the types of a statement that the client has prepared."""
        name = next((one.texts[0] for one in request if one.kind == b"P"), None)
        for message in answer:
            if message.kind == b"Z":
                self.status = message.body
            elif name in self._statements and message.kind == b"t":
                self._statements[name] = self._statements[name]._replace(parameters=wire.parameter_types(message))
            elif name in self._statements and message.kind == b"T":
                self._statements[name] = self._statements[name]._replace(columns=wire.column_types(message))

    def _reply(self, answer: list[PostgresMessage]) -> None:
        answer, notes = [*map(_masked, answer)], tuple(self._statements.items())
        is_routine = wire.is_routine(self._running) and not any(one.kind in b"AE" for one in answer)
        text, edge = wire.reply_text(answer, self._running), wire.edge_of(self._running)
        label = Label(text, is_routine, notes=notes if notes != self._told else (), edge=edge)
        self.outputs.append(Output("data", self.number, wire.join(answer), label))
        self._told = notes


def _masked(message: PostgresMessage) -> PostgresMessage:
    """Return *message* without the ids of real processes."""
    if message.kind == b"A":
        return message._replace(body=bytes(4) + message.body[4:])
    if message.kind in b"EN":
        return message._replace(body=re.sub(rb"(?<=rocess )\d+", b"0", message.body))
    return message
