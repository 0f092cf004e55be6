"""A line that stops a statement stops only its connection."""

import os
import re
import subprocess
import sys
from pathlib import Path

import asyncpg
import pytest
import redis
import sqlalchemy

from checker import ObjectSystem, Redis
from checker.workloads import AtomicCounter, Service
from scenarios.commands.check.unreached import SWITCH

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


def restock(engine, request):
    with engine.begin() as connection:
        connection.execute(sqlalchemy.text("UPDATE stock SET n = 5"))
    request.ok(7)


def make_engine(_name, _node):
    return sqlalchemy.create_engine(URL.replace("postgresql", "postgresql+psycopg2"))


on_sqlalchemy = Service(ObjectSystem(["app"], make_engine, servers={"db": DB}), AtomicCounter(), start=restock)


def test_a_report_shows_only_the_transaction_of_the_application(call):
    Path("it.scenario").write_text(f"scenario: it\nsystem: {__name__}:on_sqlalchemy\n\nclient c1 read to app => ok 0\n")

    code, out, _ = call("run", "it.scenario")

    assert code == 1
    assert re.findall(r"app -> db: (BEGIN|UPDATE|COMMIT|ROLLBACK)", out) == ["BEGIN", "UPDATE", "COMMIT"]
    assert f"(from servers/test_scenarios.py:{restock.__code__.co_firstlineno + 2})" in out


SEEDED = """
import redis
from checker import ObjectSystem, Redis

def seed():
    redis.Redis().set("n", 1)

def unused():
    return 2

system = ObjectSystem(["a"], lambda *_: None, events={"go": lambda _: None}, servers={"db": Redis(seed)})
"""


def test_the_lines_of_a_setup_count_as_run(tmp_path):
    (tmp_path / "seeded.py").write_text(SEEDED)
    command = [Path(sys.executable).with_name("raftframe"), "check", "--system", "seeded.py:system", "--runs", "1"]

    done = subprocess.run(command, cwd=tmp_path, env=os.environ | {SWITCH: "on"}, capture_output=True, text=True)

    assert "never ran: unused (seeded.py:8)\n" in done.stdout, done.stderr
