"""A saga that books a flight and a hotel over HTTP, and cancels both if either fails."""

import asyncio
import os
import sqlite3

PORT = 8080
SUPPLIERS = ["flights", "hotels"]


class Table:
    """Keep a status for each trip in SQLite, with a copy in memory."""

    def __init__(self, path):
        self.db = sqlite3.connect(path)
        self.db.execute("PRAGMA synchronous = EXTRA")
        self.db.execute("CREATE TABLE IF NOT EXISTS trips (id INTEGER PRIMARY KEY, status TEXT)")
        self.status = dict(self.db.execute("SELECT id, status FROM trips"))

    def set(self, trip, status):
        try:
            with self.db:
                self.db.execute("INSERT OR REPLACE INTO trips VALUES (?, ?)", (trip, status))
        except sqlite3.OperationalError:
            os._exit(1)  # The next start resumes each open saga.
        self.status[trip] = status


class Supplier:
    def __init__(self, capacity):
        self.capacity, self.trips = capacity, Table("supplier.db")

    async def start(self):
        self.server = await asyncio.start_server(self.serve, "0.0.0.0", PORT)

    def book(self, trip):
        if trip not in self.trips.status:
            taken = list(self.trips.status.values()).count("booked")
            self.trips.set(trip, "booked" if taken < self.capacity else "refused")

    def cancel(self, trip):
        self.trips.set(trip, "cancelled")

    async def serve(self, reader, writer):
        try:
            request = await reader.readuntil(b"\r\n\r\n")
            _, action, trip = request.decode().split()[1].split("/")
            {"book": self.book, "cancel": self.cancel}[action](int(trip))
            status = self.trips.status.get(int(trip), "cancelled")
            writer.write(f"HTTP/1.1 200 OK\r\nContent-Length: {len(status)}\r\n\r\n{status}".encode())
        except asyncio.IncompleteReadError:
            pass  # The client has given up.
        finally:
            writer.close()


async def call(supplier, action, trip):
    """Return the status of the trip at the supplier, or None if no answer came."""
    try:
        async with asyncio.timeout(2):
            reader, writer = await asyncio.open_connection(supplier, PORT)
            try:
                writer.write(f"POST /{action}/{trip} HTTP/1.1\r\nHost: {supplier}\r\n\r\n".encode())
                response = await reader.read()
            finally:
                writer.close()
    except OSError:
        return None
    return response.decode().partition("\r\n\r\n")[2] or None


class Agency:
    def __init__(self):
        self.trips, self.tasks = Table("agency.db"), {}

    async def start(self):
        for trip, status in self.trips.status.items():
            if status in ("booking", "cancelling"):
                self.tasks[trip] = asyncio.create_task(self.run(trip))

    async def order(self):
        if len(self.tasks) < 2:
            trip = len(self.trips.status) + 1
            self.trips.set(trip, "booking")
            self.tasks[trip] = asyncio.create_task(self.run(trip))

    async def book(self, trip):
        for supplier in SUPPLIERS:
            if await call(supplier, "book", trip) != "booked":
                return False
        return True

    async def run(self, trip):
        if self.trips.status[trip] == "booking":
            self.trips.set(trip, "confirmed" if await self.book(trip) else "cancelling")
        if self.trips.status[trip] == "cancelling":
            for supplier in reversed(SUPPLIERS):
                while await call(supplier, "cancel", trip) is None:
                    await asyncio.sleep(1)
            self.trips.set(trip, "cancelled")
        del self.tasks[trip]
