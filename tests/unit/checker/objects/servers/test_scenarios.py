"""A line that stops a statement stops only its connection."""

from pathlib import Path

import asyncpg
import pytest
import redis

from checker import ObjectSystem, Redis
from checker.workloads import AtomicCounter, Service

from .applications import DB, URL


def count_in_redis(client, request):
    request.ok(client.incrby("n", *request.args) if request.name == "add" else int(client.get("n") or 0))


async def count_in_postgres(_node, request):
    connection = await asyncpg.connect(URL, ssl=False)
    try:
        if request.name == "add":
            await connection.execute("INSERT INTO orders VALUES ($1)", *request.args)
        request.ok(await connection.fetchval("SELECT coalesce(sum(id), 0) FROM orders"))
    finally:
        connection.terminate()


on_redis = Service(
    ObjectSystem(["app"], lambda *_: redis.Redis(), servers={"db": Redis()}), AtomicCounter(), start=count_in_redis
)
on_postgres = Service(
    ObjectSystem(["app"], lambda *_: None, servers={"db": DB}), AtomicCounter(), start=count_in_postgres
)


@pytest.mark.parametrize(
    ("system", "word", "stop", "go_on"),
    [
        ("on_redis", "INCRBY", "delay INCRBY by 3000ms", ""),
        ("on_redis", "INCRBY", "hold INCRBY 1", "release all"),
        ("on_postgres", "COMMIT", "delay COMMIT by 3000ms", ""),
    ],
)
def test_another_connection_overtakes_a_stopped_statement(call, system, word, stop, go_on):
    Path("it.scenario").write_text(
        f"scenario: it\nformat: 3\nsystem: {__name__}:{system}\n\n"
        f"client c1 add 1 to app\npause on {word}\nresume\n{stop}\n"
        "client c2 add 2 to app => ok\nclient c2 read to app => ok 2\n"
        f"{go_on}\nawait c1 => ok\nclient c2 read to app => ok 3\n"
    )

    code, out, errors = call("run", "it.scenario")

    assert code == 0, out + errors
