"""Hands out ticket numbers over TCP. No number repeats, and a graceful stop leaves no gap."""

import argparse
import atexit
import contextlib
import json
import os
import signal
import socketserver
import sys
import threading
from pathlib import Path

BLOCK = 4


def is_running(text):
    if not text.endswith("\n") or not text.strip().isdigit() or int(text) == os.getpid():
        return False
    try:
        os.kill(int(text), 0)
    except ProcessLookupError:
        return False
    return True


def take_lock(path):
    with contextlib.suppress(FileNotFoundError):
        if is_running(path.read_text()):
            sys.exit(f"{path} belongs to a running desk")
        path.unlink()
    with path.open("x") as file:
        file.write(f"{os.getpid()}\n")
    atexit.register(path.unlink, missing_ok=True)


class Ledger:
    """Reserves numbers in blocks. The journal is buffered, so it counts only after a clean stop."""

    def __init__(self, folder):
        self.folder, self.lock = folder, threading.Lock()
        self.first = self.next = self.recover()
        self.limit = self.first + BLOCK
        self.save(clean=False)
        self.journal = self.journal_path(self.first).open("w")

    def journal_path(self, first):
        return self.folder / f"tickets-{first}.log"

    def recover(self):
        try:
            state = json.loads((self.folder / "state.json").read_text())
        except FileNotFoundError:
            return 1
        if state["clean"]:
            return state["first"] + len(self.journal_path(state["first"]).read_text().splitlines())
        return state["limit"]

    def save(self, clean):
        draft = self.folder / "state.tmp"
        with draft.open("w") as file:
            json.dump({"first": self.first, "limit": self.limit, "clean": clean}, file)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self.folder / "state.json")
        folder = os.open(self.folder, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    def take(self, customer):
        with self.lock:
            try:
                if self.next == self.limit:
                    self.limit += BLOCK
                    self.save(clean=False)
                self.journal.write(f"{self.next} {customer}\n")
            except OSError:
                os._exit(1)
            self.next += 1
            return self.next - 1

    def close(self):
        with self.lock, self.journal:
            self.journal.flush()
            os.fsync(self.journal.fileno())
            self.save(clean=True)


class Handler(socketserver.StreamRequestHandler):
    timeout = 5

    def handle(self):
        with contextlib.suppress(OSError):
            line = self.rfile.readline(200)
            if line.endswith(b"\n"):
                self.wfile.write(b"%d\n" % self.server.ledger.take(line.strip().hex()))


class Desk(socketserver.ThreadingTCPServer):
    allow_reuse_address = True


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=7400)
    parser.add_argument("--folder", type=Path, default=Path("."))
    options = parser.parse_args()
    take_lock(options.folder / "desk.pid")
    ledger = Ledger(options.folder)
    try:
        with Desk(("127.0.0.1", options.port), Handler) as desk:
            desk.ledger = ledger
            signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=desk.shutdown).start())
            desk.serve_forever()
    finally:
        ledger.close()


if __name__ == "__main__":
    main()
