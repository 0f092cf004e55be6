"""A command-line TCP server that hands out invoice numbers from SQLite, and sets up its schema at the first start."""

import argparse
import socketserver
import sqlite3


def open_database(path: str) -> sqlite3.Connection:
    database = sqlite3.connect(path, isolation_level=None)
    database.execute("PRAGMA synchronous = EXTRA")
    if database.execute("PRAGMA user_version").fetchone()[0] == 0:
        with database:
            database.execute("BEGIN EXCLUSIVE")
            database.execute("CREATE TABLE serial (last INTEGER NOT NULL)")
            database.execute("INSERT INTO serial VALUES (1000)")
            database.execute("PRAGMA user_version = 1")
    return database


def next_number(database: sqlite3.Connection) -> int:
    with database:
        database.execute("BEGIN IMMEDIATE")
        database.execute("UPDATE serial SET last = last + 1")
        return int(database.execute("SELECT last FROM serial").fetchone()[0])


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--port", type=int, default=7000)
    parser.add_argument("--database", default="invoices.db")
    options = parser.parse_args()
    database = open_database(options.database)

    class Handler(socketserver.StreamRequestHandler):
        timeout = 5

        def handle(self) -> None:
            try:
                if self.rfile.readline() == b"next\n":
                    self.wfile.write(b"%d\n" % next_number(database))
            except (OSError, sqlite3.OperationalError):
                return

    socketserver.TCPServer.allow_reuse_address = True
    with socketserver.TCPServer(("", options.port), Handler) as server:
        server.serve_forever()


if __name__ == "__main__":
    main()
