"""A command-line asyncio meter that stores each event before it answers, and compacts its log on SIGTERM."""

import asyncio
import contextlib
import signal
import sqlite3


class Meter:
    def __init__(self) -> None:
        self.database = sqlite3.connect("meter.db")
        self.database.execute("PRAGMA synchronous = EXTRA")
        self.database.execute("CREATE TABLE IF NOT EXISTS events (amount INTEGER)")

    def total(self) -> int:
        return int(self.database.execute("SELECT COALESCE(SUM(amount), 0) FROM events").fetchone()[0])

    def compact(self, total: int) -> None:
        with self.database:
            self.database.execute("DELETE FROM events")
            self.database.execute("INSERT INTO events VALUES (?)", (total,))

    async def handle(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError, sqlite3.OperationalError):
            words = (await asyncio.wait_for(reader.readuntil(), 5)).split()
            if words[0] == b"add":
                with self.database:
                    self.database.execute("INSERT INTO events VALUES (?)", (int(words[1]),))
            writer.write(b"%d\n" % self.total())
            await writer.drain()


async def main() -> None:
    meter = Meter()
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    server = await asyncio.start_server(meter.handle, "0.0.0.0", 7000)
    await stopping.wait()
    await asyncio.sleep(2)  # keep serving until the load balancer has noticed
    total = meter.total()
    server.close()
    meter.compact(total)


if __name__ == "__main__":
    asyncio.run(main())
