"""A request that is cancelled by a timeout does not cost the pool a connection."""

import asyncio

import psycopg
from psycopg_pool import AsyncConnectionPool as Pool

from checker import ObjectSystem, Postgres
from checker.workloads import Service, UniqueIds


async def make(name, node):
    pool = Pool("host=localhost user=postgres", min_size=1, max_size=1, check=Pool.check_connection, open=False)
    await pool.open()
    return pool


async def start(pool, request):
    try:
        async with asyncio.timeout(2), pool.connection() as connection:
            row = await (await connection.execute("INSERT INTO ids DEFAULT VALUES RETURNING id")).fetchone()
        request.ok(row[0])
    except (psycopg.Error, TimeoutError) as error:
        request.unknown(type(error).__name__)


db = Postgres("CREATE TABLE ids (id serial)")
service = Service(ObjectSystem(["app"], make, servers={"db": db}), UniqueIds(), start=start)
