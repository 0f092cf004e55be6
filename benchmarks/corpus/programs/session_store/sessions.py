"""A session store: a threaded TCP server on SQLite with a cache in memory, and its client."""

import contextlib
import json
import socket
import socketserver
import sqlite3
import threading

PORT = 6400
TIMEOUT_S = 3
CACHE_SIZE = 100


class Sessions:
    def __init__(self, path):
        self.lock = threading.Lock()
        self.cache = {}
        self.db = sqlite3.connect(path, check_same_thread=False)
        self.db.execute("PRAGMA journal_mode = TRUNCATE")
        self.db.execute("PRAGMA synchronous = FULL")
        self.db.execute("CREATE TABLE IF NOT EXISTS sessions (id TEXT PRIMARY KEY, data TEXT NOT NULL)")

    def remember(self, session, data):
        self.cache[session] = data
        if len(self.cache) > CACHE_SIZE:
            del self.cache[next(iter(self.cache))]

    def get(self, session):
        with self.lock:
            if session in self.cache:
                return self.cache[session]
            rows = self.db.execute("SELECT data FROM sessions WHERE id = ?", (session,)).fetchall()
            data = json.loads(rows[0][0]) if rows else None
            self.remember(session, data)
        return data

    def put(self, session, data):
        with self.lock:
            self.cache.pop(session, None)
            with self.db:
                self.db.execute("REPLACE INTO sessions VALUES (?, ?)", (session, json.dumps(data)))
            self.remember(session, data)  # The cache holds only committed data.

    def delete(self, session):
        with self.lock:
            self.cache.pop(session, None)
            with self.db:
                self.db.execute("DELETE FROM sessions WHERE id = ?", (session,))


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        sessions = self.server.sessions
        operations = {"get": sessions.get, "put": sessions.put, "delete": sessions.delete}
        with contextlib.suppress(ConnectionError):
            for line in self.rfile:
                request = json.loads(line)
                try:
                    response = {"type": "done", "result": operations[request["type"]](*request["args"])}
                except sqlite3.Error as error:
                    response = {"type": "error", "reason": str(error)}
                self.wfile.write(json.dumps(response).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, path="sessions.db"):
        self.sessions = Sessions(path)
        super().__init__(("", PORT), Handler)
        threading.Thread(target=self.serve_forever, args=(None,), daemon=True).start()


class Client:
    def __init__(self, host):
        self.host = host

    def call(self, operation, *args):
        """Return the result. Raise OSError if the operation may or may not have taken effect."""
        with socket.create_connection((self.host, PORT), TIMEOUT_S) as connection:
            connection.sendall(json.dumps({"type": operation, "args": args}).encode() + b"\n")
            with connection.makefile("rb") as reader:
                line = reader.readline()
        if not line:
            raise ConnectionError("the server closed the connection")
        response = json.loads(line)
        if response["type"] == "error":
            raise OSError(response["reason"])
        return response["result"]
