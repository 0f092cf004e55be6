"""With `concurrency_limit=1`, two workers never run two jobs at the same time."""

import asyncio
from contextlib import asynccontextmanager, suppress

import asyncpg
from pgqueuer import AsyncpgDriver, Queries, QueueManager
from pgqueuer.adapters.persistence.qb import QueryBuilderEnvironment

from checker import ObjectSystem, Postgres
from checker.workloads import Service, Workload

ERRORS = OSError, asyncpg.PostgresError, asyncpg.InterfaceError


@asynccontextmanager
async def connect():
    connection = await asyncpg.connect("postgresql://postgres@localhost", ssl=False)
    try:
        yield Queries(AsyncpgDriver(connection))
    finally:
        connection.terminate()


class Worker:
    running = 0

    async def open(self):
        self.task = asyncio.create_task(self.work())
        return self

    async def report(self, job):
        self.running += 1
        try:
            await asyncio.sleep(2)
        finally:
            self.running -= 1

    async def work(self):
        while True:
            with suppress(*ERRORS):
                async with connect() as queries:
                    manager = QueueManager(queries)
                    manager.entrypoint("report", concurrency_limit=1)(self.report)
                    await manager.run(batch_size=1)
            await asyncio.sleep(1)


async def start(_worker, request):
    try:
        async with connect() as queries:
            await queries.enqueue(["report"] * 2, [None] * 2, [0] * 2)
    except ERRORS as error:
        return request.unknown(type(error).__name__)
    request.ok()


def within_limit(nodes):
    assert nodes["a"].running + nodes["b"].running <= 1


db = Postgres(QueryBuilderEnvironment().build_install_query())
system = ObjectSystem(["a", "b"], lambda name, node: Worker().open(), servers={"db": db})
service = Service(system, Workload(["submit"]), start=start, max_delay_s=1)
