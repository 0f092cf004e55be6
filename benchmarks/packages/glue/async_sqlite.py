"""Calls end with sqlite3's results or errors, despite cancellation and close, and closing ends the thread."""

import asyncio
import sqlite3
from contextlib import suppress

import aiosqlite

from checker import ObjectSystem
from checker.workloads import Service


class App:
    def __init__(self, name, node):
        self.choose, self.tasks, self.open, self.ended, self.saved = node.choose, [], [], [], set()

    async def session(self):
        path = self.choose(["data.db", "./data.db", "file:absent.db?mode=ro"])
        connection = aiosqlite.connect(path, uri=True, isolation_level=None)
        try:
            async with connection as db:
                await db.execute("CREATE TABLE IF NOT EXISTS t (n PRIMARY KEY)")
                self.open.append(db)
                try:
                    await asyncio.sleep(1)
                finally:
                    self.open.remove(db)
        finally:
            self.ended.append(connection)

    async def query(self, db, number):
        try:
            await db.execute(self.choose(["INSERT INTO t VALUES (?)", "INSERT INTO missing VALUES (?)"]), [number])
            await db.commit()
            self.saved.add((number,))
            expected = set(self.saved)
            async with db.execute("SELECT n FROM t") as cursor:
                assert expected <= set(await cursor.fetchall()), "a committed row is missing"
        except (ValueError, sqlite3.ProgrammingError):
            assert db not in self.open, "an open connection refuses a call"

    async def call(self, number):
        self.tasks.append(asyncio.current_task())
        with suppress(sqlite3.OperationalError, asyncio.CancelledError):
            if self.open:
                await self.query(self.open[0], number)
            elif len(self.tasks) <= 2:
                await self.session()
        self.tasks.remove(asyncio.current_task())

    def cancel(self):
        tasks = [task for task in self.tasks if not task.cancelling()]
        return bool(tasks) and self.choose(tasks).cancel()


def all_ended(nodes):
    return not nodes["app"].tasks and not any(db.is_alive() for db in nodes["app"].ended)


system = ObjectSystem(["app"], App, events={"call": App.call, "cancel": App.cancel})
service = Service(system, recovered=all_ended, timers=[], weights={"call": 4}, faults_at=[])
