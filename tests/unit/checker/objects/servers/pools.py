"""A counter behind each pool of connections. It loses updates unless it is *careful*."""

import asyncpg
import psycopg
import psycopg2.pool
import psycopg_pool
import redis.asyncio
import sqlalchemy
from redis.backoff import NoBackoff
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

from checker import ObjectSystem, Redis
from checker.workloads import AtomicCounter, Service

from .applications import DB, URL, Stock

CACHE = Redis("SET n 0", config={"appendonly": "yes", "appendfsync": "always"})
READ, WRITE = "SELECT n FROM stock WHERE id = 1", "UPDATE stock SET n = {} WHERE id = 1"
LOCK = {False: "", True: " FOR UPDATE"}
ERRORS = (
    OSError,
    asyncpg.PostgresError,
    asyncpg.InterfaceError,
    psycopg.Error,
    psycopg2.Error,
    redis.RedisError,
    sqlalchemy.exc.SQLAlchemyError,
)


def on_psycopg(pool, amount, careful):
    with pool.connection() as connection:
        (count,) = connection.execute(READ + LOCK[careful]).fetchone()
        connection.execute(WRITE.format(count + amount))
    return count


async def open_async_psycopg():
    pool = psycopg_pool.AsyncConnectionPool(URL, min_size=1, max_size=2, open=False)
    await pool.open()
    return pool


async def on_async_psycopg(pool, amount, careful):
    async with pool.connection() as connection:
        (count,) = await (await connection.execute(READ + LOCK[careful])).fetchone()
        await connection.execute(WRITE.format(count + amount))
    return count


def on_psycopg2(pool, amount, careful):
    connection = pool.getconn()
    try:
        with connection, connection.cursor() as cursor:
            cursor.execute(READ + LOCK[careful])
            (count,) = cursor.fetchone()
            cursor.execute(WRITE.format(count + amount))
        return count
    finally:
        pool.putconn(connection)


async def open_asyncpg():
    return await asyncpg.create_pool(URL, min_size=0, max_size=2)


async def on_asyncpg(pool, amount, careful):
    async with pool.acquire() as connection, connection.transaction():
        count = await connection.fetchval(READ + LOCK[careful])
        await connection.execute(WRITE.format("$1"), count + amount)
    return count


def on_sqlalchemy(engine, amount, careful):
    with Session(engine) as session, session.begin():
        stock = session.get(Stock, 1, with_for_update=careful)
        stock.n += amount
        return stock.n


async def on_async_sqlalchemy(engine, amount, careful):
    async with AsyncSession(engine) as session, session.begin():
        stock = await session.get(Stock, 1, with_for_update=careful)
        stock.n += amount
        return stock.n


def on_redis(client, amount, careful):
    return client.incrby("n", amount) if careful or not amount else client.set("n", int(client.get("n")) + amount)


async def on_async_redis(client, amount, careful):
    if careful or not amount:
        return await client.incrby("n", amount)
    return await client.set("n", int(await client.get("n")) + amount)


def engine(create, driver):
    return lambda: create(URL.replace(":", f"+{driver}:", 1), pool_size=1, max_overflow=1, pool_pre_ping=True)


def redis_client(library):
    pool = library.BlockingConnectionPool
    return lambda: library.Redis(connection_pool=pool(max_connections=2, retry=library.retry.Retry(NoBackoff(), 0)))


POOLS = {
    "psycopg": (lambda: psycopg_pool.ConnectionPool(URL, min_size=1, max_size=2, open=True), on_psycopg),
    "async_psycopg": (open_async_psycopg, on_async_psycopg),
    "psycopg2": (lambda: psycopg2.pool.ThreadedConnectionPool(0, 2, URL), on_psycopg2),
    "asyncpg": (open_asyncpg, on_asyncpg),
    "sqlalchemy_psycopg": (engine(sqlalchemy.create_engine, "psycopg"), on_sqlalchemy),
    "sqlalchemy_psycopg2": (engine(sqlalchemy.create_engine, "psycopg2"), on_sqlalchemy),
    "async_sqlalchemy_asyncpg": (engine(create_async_engine, "asyncpg"), on_async_sqlalchemy),
    "async_sqlalchemy_psycopg": (engine(create_async_engine, "psycopg"), on_async_sqlalchemy),
    "redis": (redis_client(redis), on_redis),
    "async_redis": (redis_client(redis.asyncio), on_async_redis),
}


def counter(name, *, careful):
    make, add = POOLS[name]

    def start(pool, request):
        try:
            count = add(pool, sum(request.args), careful)
        except ERRORS as error:
            return request.unknown(type(error).__name__)
        return request.ok(count if request.name == "read" else None)

    async def start_async(pool, request):
        try:
            count = await add(pool, sum(request.args), careful)
        except ERRORS as error:
            return request.unknown(type(error).__name__)
        return request.ok(count if request.name == "read" else None)

    system = ObjectSystem(["a", "b"], lambda _name, _node: make(), servers={"db": CACHE if "redis" in name else DB})
    return Service(system, AtomicCounter(), start=start_async if "async" in name else start)
