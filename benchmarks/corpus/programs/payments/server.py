"""An HTTP service for one account. An idempotency key makes it safe to retry a payment."""

import json
import sqlite3
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def connect():
    db = sqlite3.connect("payments.db", isolation_level=None)
    db.execute("PRAGMA synchronous = EXTRA")
    return db


def create_tables():
    with closing(connect()) as db:
        db.execute("CREATE TABLE IF NOT EXISTS account (id INTEGER PRIMARY KEY, balance INTEGER)")
        db.execute("CREATE TABLE IF NOT EXISTS receipts (key TEXT PRIMARY KEY, result TEXT)")
        db.execute("INSERT OR IGNORE INTO account VALUES (1, 0)")


def read_balance(db):
    return db.execute("SELECT balance FROM account").fetchall()[0][0]


def pay(db, key, amount):
    """Add the amount, and return the new balance. Return False if the balance would be negative."""
    db.execute("BEGIN IMMEDIATE")
    receipts = db.execute("SELECT result FROM receipts WHERE key = ?", (key,)).fetchall()
    if receipts:
        return json.loads(receipts[0][0])
    balance = read_balance(db) + amount
    if balance >= 0:
        db.execute("UPDATE account SET balance = ?", (balance,))
    result = balance if balance >= 0 else False
    db.execute("INSERT OR REPLACE INTO receipts VALUES (?, ?)", (key, json.dumps(result)))
    db.execute("COMMIT")
    return result


class Handler(BaseHTTPRequestHandler):
    def respond(self, action):
        try:
            with closing(connect()) as db:
                status, body = 200, json.dumps(action(db)).encode()
        except sqlite3.OperationalError:
            status, body = 503, b"null"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(read_balance)

    def do_POST(self):
        amount = int(self.path.removeprefix("/payments?amount="))
        self.respond(lambda db: pay(db, self.headers["Idempotency-Key"], amount))


if __name__ == "__main__":
    create_tables()
    ThreadingHTTPServer(("0.0.0.0", int(sys.argv[1])), Handler).serve_forever()
