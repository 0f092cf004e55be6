"""Each client library reaches its server at localhost, and its steps read as SQL or as commands."""

import asyncio

import asyncpg
import psycopg
import psycopg2
import pytest
import redis.asyncio

from checker import ObjectSystem, Postgres, Redis, Unbounded, check
from checker.errors import CannotCheckError
from checker.model.system import Local

from . import pools
from .applications import DB, URL, is_stocked
from .talking import Play

pytestmark = pytest.mark.always  # The first test to run pays for the creation of the database.
UPDATE = "UPDATE stock SET n = n + %s WHERE id = 1 RETURNING n"


async def with_asyncpg(results):
    connection = await asyncpg.connect(URL)
    results.append(await connection.fetchval(UPDATE % "$1", 3))
    await connection.close()


def with_psycopg(results):
    with psycopg.connect(URL, autocommit=True) as connection:
        results += connection.execute(UPDATE, [3]).fetchone()


async def with_async_psycopg(results):
    async with await psycopg.AsyncConnection.connect(URL, autocommit=True) as connection:
        results += await (await connection.execute(UPDATE, [3])).fetchone()


def with_psycopg2(results):
    connection = psycopg2.connect(URL)
    connection.autocommit = True
    cursor = connection.cursor()
    cursor.execute(UPDATE, [3])
    results += cursor.fetchone()
    connection.close()


@pytest.mark.parametrize("program", [with_asyncpg, with_psycopg, with_async_psycopg, with_psycopg2])
def test_a_statement_shows_its_parameters_its_commit_and_its_rows(program):
    with Play(program, DB) as play:
        assert play.finish() == [3]
        sent = UPDATE % 3 if program is with_psycopg2 else f"{UPDATE % '$1'} with [3]"
        assert play.texts == [sent, "COMMIT for app", "reply [(3,)]"]
        assert not play.nodes.node_of(0, "db").node.memory.runtime.clients
    assert psycopg2.extensions.get_wait_callback() is None


def with_redis(results):
    results.append(redis.Redis(password="secret").incrby("n", 3))


async def with_async_redis(results):
    results.append(await redis.asyncio.Redis().incrby("n", 3))


@pytest.mark.parametrize("program", [with_redis, with_async_redis])
def test_a_command_shows_its_words_and_its_line(program):
    with Play(program, Redis()) as play:
        assert play.finish() == [3]
        assert play.texts == ["INCRBY n 3", "reply 3"]
        places = {one.label.place for one in play.messages if one.label and one.to_server}
        assert f"servers/test_clients.py:{program.__code__.co_firstlineno + 1}" in places
        assert not any("secret" in one.label.text for one in play.messages if one.label)


def test_a_task_of_a_library_names_no_line_outside_of_its_step():
    async def open_pool(results):
        results.append(await pools.open_async_psycopg())

    with Play(open_pool, DB) as play:
        play.finish()

        assert [one.label.place for one in play.messages if one.label and one.to_server] == [""]


def test_a_statement_names_its_connection_if_there_are_several():
    def connect_twice(_results):
        with psycopg.connect(URL) as first, psycopg.connect(URL) as second:
            second.execute("SELECT 1")
            first.execute("SELECT 1")

    with Play(connect_twice, DB) as play:
        play.finish()

        places = [one.label.place for one in play.messages if one.label and one.label.text == "SELECT 1"]
        assert [place.partition(", ")[2] for place in places] == ["connection 1", "connection 0"]


def test_a_failed_assertion_shows_the_rows_of_its_query():
    system = ObjectSystem(["app"], lambda *_: None, servers={"db": DB})

    report = check(system, properties=[is_stocked], strategy=Unbounded(runs=1))

    assert "FROM stock') = [(0)]" in str(report)


async def cancel_with_asyncpg(results):
    connection = await asyncpg.connect(URL, timeout=None)
    with pytest.raises(TimeoutError):
        await connection.execute("SELECT pg_advisory_lock(1), pg_sleep(1000)", timeout=0.5)
    results.append(await connection.fetchval("SELECT 1"))
    await connection.close()


async def cancel_with_psycopg(results):
    connection = await psycopg.AsyncConnection.connect(URL, autocommit=True)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(connection.execute("SELECT pg_sleep(1000)"), 0.5)
    results += await (await connection.execute("SELECT 1")).fetchone()
    await connection.close()


@pytest.mark.parametrize("program", [cancel_with_asyncpg, cancel_with_psycopg])
def test_a_timeout_cancels_the_statement(program):
    with Play(program, DB) as play:
        play.finish()
        play.take("app", Local("timer"))

        assert play.finish() == [1]
        assert "error 57014 canceling statement due to user request" in play.texts


async def prepare_many(_results):
    connection = await asyncpg.connect(URL, statement_cache_size=1)
    for number in range(8):
        await connection.fetchval(f"SELECT {number}")
    await connection.close()


def test_a_connection_forgets_the_statements_that_its_client_has_closed():
    with Play(prepare_many, DB) as play:
        play.finish()

        assert 0 < max(len(one.label.notes) for one in play.messages if one.label) <= 3


def copy_and_listen(results):
    with psycopg.connect(URL, autocommit=True) as connection:
        with connection.cursor().copy("COPY orders FROM STDIN") as copy:
            for number in range(5_000):
                copy.write_row([number])
        connection.cursor().executemany("INSERT INTO orders VALUES (%s)", [[1], [2]])
        results.append(len(connection.execute("TABLE orders").fetchall()))
        connection.execute("LISTEN news; NOTIFY news, 'hello'")
        results += [one.payload for one in connection.notifies(stop_after=1)]


def test_copies_pipelines_large_results_and_notifications_pass():
    with Play(copy_and_listen, DB) as play:
        assert play.finish() == [5_002, "hello"]


def test_another_database_than_that_of_the_server_is_explained():
    def connect(_results):
        psycopg.connect("host=localhost user=postgres dbname=shop")

    with Play(connect, DB) as play, pytest.raises(CannotCheckError, match=r'"shop" does not exist; write Postgres\('):
        play.finish()


@pytest.mark.parametrize("library", [psycopg, psycopg2])
def test_libpq_is_refused_in_a_system_without_a_server(library, tmp_path):
    system = ObjectSystem(["app"], lambda name, node: library.connect(host=str(tmp_path)))

    with pytest.raises(CannotCheckError, match="the system has no server"):
        system.initial("app")


@pytest.mark.parametrize("library", [psycopg, psycopg2])
def test_a_refused_connection_raises_the_error_of_the_library(library):
    def connect(results):
        with pytest.raises(library.OperationalError, match="connection failed"):
            library.connect("host=db port=1")
        results.append("refused")

    with Play(connect, DB) as play:
        assert play.finish() == ["refused"]


def test_libpq_reaches_no_socket_past_the_bridge(tmp_path):
    def connect(_results):
        psycopg.pq.PGconn.connect(f"host={tmp_path}".encode())

    with pytest.raises(CannotCheckError, match=r"uses a real socket \(connect\)"), Play(connect, DB):
        pass


async def migrate():
    connection = await asyncpg.connect("postgresql://app:secret@localhost/shop")
    await connection.execute("CREATE TABLE t AS SELECT 1")
    for library, number in ((psycopg, 2), (psycopg2, 3)):
        with library.connect("host=localhost user=app dbname=shop") as blocking:
            blocking.cursor().execute("INSERT INTO t VALUES (%s)", [number])


def test_a_setup_function_reaches_the_private_server_with_each_client():
    with Play(list, Postgres(migrate, user="app", database="shop")) as play:
        assert play.states["db"].query("TABLE t") == [(1,), (2,), (3,)]
