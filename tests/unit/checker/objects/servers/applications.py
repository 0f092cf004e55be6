"""Small applications on PostgreSQL. Each has a bug unless it is *careful*."""

import asyncio
from contextlib import suppress

import asyncpg
import psycopg
import psycopg2
import sqlalchemy
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from checker import ObjectSystem, Postgres
from checker.workloads import AtomicCounter, JobQueue, Service, UniqueIds

URL = "postgresql://postgres@localhost/postgres"
ASYNCPG_ERRORS = OSError, asyncpg.PostgresError, asyncpg.InterfaceError
DB = Postgres(
    """
    CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 0), (2, 0);
    CREATE TABLE ticket (id uuid PRIMARY KEY DEFAULT gen_random_uuid());
    CREATE TABLE doctor (name text, is_on_call bool); INSERT INTO doctor VALUES ('a', true), ('b', true);
    CREATE TABLE receipt (key int PRIMARY KEY); CREATE TABLE orders (id int); CREATE TABLE outbox (id int);
    CREATE TABLE queue (id serial, job int)
    """
)


class Base(DeclarativeBase):
    pass


class Stock(Base):
    __tablename__ = "stock"
    id: Mapped[int] = mapped_column(primary_key=True)
    n: Mapped[int]


def service(start, workload, make=lambda name, node: name, **options):
    return Service(ObjectSystem(["a", "b"], make, servers={"db": DB}), workload, start=start, **options)


def lost_update(careful):
    def start(engine, request):
        try:
            with Session(engine) as session, session.begin():
                stock = session.get(Stock, 1, with_for_update=careful)
                stock.n += sum(request.args)
                count = stock.n
            request.ok(count if request.name == "read" else None)
        except sqlalchemy.exc.DBAPIError as error:
            request.unknown(type(error).__name__)

    url = URL.replace(":", "+psycopg:", 1)
    return service(start, AtomicCounter(), lambda name, node: sqlalchemy.create_engine(url, use_native_hstore=False))


def write_skew(careful):
    """Each doctor leaves if the other one is on call."""

    async def start(name, request):
        try:
            connection = await asyncpg.connect(URL, ssl=False)
            try:
                async with connection.transaction(isolation="serializable" if careful else "repeatable_read"):
                    if await connection.fetchval("SELECT count(*) FROM doctor WHERE is_on_call") > 1:
                        await connection.execute("UPDATE doctor SET is_on_call = false WHERE name = $1", name)
                request.ok(request.id)
            finally:
                connection.terminate()
        except ASYNCPG_ERRORS as error:
            request.unknown(type(error).__name__)

    return service(start, UniqueIds())


def someone_is_on_call(nodes):
    assert nodes["db"].query("SELECT name FROM doctor WHERE is_on_call")


def is_stocked(nodes):
    assert nodes["db"].query("SELECT max(n) FROM stock") == [(1,)], "it is sold out"


def double_charge(careful):
    """It repeats a transaction whose connection was lost."""

    def charge(cursor, request):
        cursor.execute("INSERT INTO receipt VALUES (%s) ON CONFLICT DO NOTHING", [request.id])
        if cursor.rowcount or not careful:
            cursor.execute("UPDATE stock SET n = n + %s WHERE id = 1", request.args)

    def start(_name, request):
        for _ in range(2):
            try:
                with psycopg2.connect(URL) as connection, connection.cursor() as cursor:
                    charge(cursor, request) if request.name == "add" else cursor.execute(
                        "SELECT n FROM stock WHERE id = 1"
                    )
                    result = cursor.fetchone()[0] if request.name == "read" else None
                return request.ok(result)
            except psycopg2.Error:
                pass
        return request.unknown("no connection")

    return service(start, AtomicCounter())


def lost_outbox_message(careful):
    """It stores an order and its message in two statements."""

    async def start(_name, request):
        try:
            async with await psycopg.AsyncConnection.connect(URL, autocommit=not careful) as connection:
                await connection.execute("INSERT INTO orders VALUES (%s)", [request.id])
                await connection.execute("INSERT INTO outbox VALUES (%s)", [request.id])
            request.ok(request.id)
        except psycopg.Error as error:
            request.unknown(type(error).__name__)

    def each_order_has_a_message(nodes):
        return not nodes["db"].query("TABLE orders EXCEPT TABLE outbox")

    return service(start, UniqueIds(), recovered=each_order_has_a_message)


def skipped_outbox_message(careful):
    """Its relay remembers the last id, although an earlier one can commit later."""

    class Shop:
        async def open(self):
            self.pool = await asyncpg.create_pool(URL, min_size=0, max_size=3)
            self.task = asyncio.create_task(self.relay())
            return self

        async def submit(self, job):
            async with self.pool.acquire() as connection, connection.transaction():
                await connection.execute("INSERT INTO queue (job) VALUES ($1)", job)

        async def relay(self):
            last = 0
            while True:
                with suppress(*ASYNCPG_ERRORS):
                    for number, job in await self.pool.fetch("SELECT * FROM queue WHERE id > $1 ORDER BY id", last):
                        await self.pool.execute("INSERT INTO outbox VALUES ($1)", job)
                        await self.pool.execute("DELETE FROM queue WHERE id = $1", number)
                        last = 0 if careful else number
                await asyncio.sleep(1)

        async def finished(self):
            return [job for (job,) in await self.pool.fetch("TABLE outbox")]

    async def start(shop, request):
        try:
            request.ok(await getattr(shop, request.name)(*request.args))
        except ASYNCPG_ERRORS as error:
            request.unknown(type(error).__name__)

    return Service(ObjectSystem(["a"], lambda *_: Shop().open(), servers={"db": DB}), JobQueue(), start=start)


skips_messages, relays_messages = skipped_outbox_message(False), skipped_outbox_message(True)
loses_updates, keeps_updates = lost_update(False), lost_update(True)
skews, serializes = write_skew(False), write_skew(True)
charges_twice, charges_once = double_charge(False), double_charge(True)
loses_messages, keeps_messages = lost_outbox_message(False), lost_outbox_message(True)
