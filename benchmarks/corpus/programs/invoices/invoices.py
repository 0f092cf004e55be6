"""An order server. It journals each order before it replies, and a worker thread writes the invoices."""

import contextlib
import json
import logging
import os
import queue
import socket
import sys
import threading

PORT = 7400
JOURNAL = "orders.log"
log = logging.getLogger(__name__)


def write_atomically(path, text):
    with open(path + ".tmp", "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    os.replace(path + ".tmp", path)
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def recover_orders():
    """Read the journal and store it afresh, because its end may be torn or not synced."""
    orders = []
    if os.path.exists(JOURNAL):
        with open(JOURNAL) as file:
            orders = [int(line) for line in file if line.endswith("\n")]
    write_atomically(JOURNAL, "".join(f"{order}\n" for order in orders))
    return orders


class Server:
    def __init__(self):
        self.lock = threading.Lock()
        self.orders = recover_orders()
        self.invoiced = {order for order in self.orders if os.path.exists(f"invoice-{order}")}
        self.backlog = queue.Queue()
        for order in self.orders:
            if order not in self.invoiced:
                self.backlog.put(order)
        self.journal = os.fdopen(os.open(JOURNAL, os.O_WRONLY | os.O_APPEND), "w")
        self.listener = socket.create_server(("0.0.0.0", PORT))
        threading.Thread(target=self.accept, daemon=True).start()
        threading.Thread(target=self.write_invoices, daemon=True).start()

    def accept(self):
        while True:
            connection, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=(connection,), daemon=True).start()

    def serve(self, connection):
        with contextlib.suppress(OSError), connection, connection.makefile("rb") as lines:
            line = lines.readline()
            if line.endswith(b"\n"):
                name, *arguments = json.loads(line)
                result = self.place(*arguments) if name == "place" else self.list_orders()
                connection.sendall(json.dumps(result).encode() + b"\n")

    def place(self, order):
        with self.lock:
            if order not in self.orders:
                try:
                    self.journal.write(f"{order}\n")
                    self.journal.flush()
                    os.fsync(self.journal.fileno())
                except OSError:
                    log.exception("cannot write the journal")
                    os._exit(1)
                self.orders.append(order)
                self.backlog.put(order)
        return True

    def list_orders(self):
        with self.lock:
            return sorted(self.orders)

    def write_invoices(self):
        while True:
            order = self.backlog.get()
            try:
                write_atomically(f"invoice-{order}", f"Invoice for order {order}\n")
            except OSError as error:
                print(f"cannot write an invoice, so the supervisor must restart us: {error}", file=sys.stderr)
                os._exit(2)
            self.invoiced.add(order)


def call(host, *request):
    with socket.create_connection((host, PORT), timeout=5) as connection, connection.makefile("rb") as lines:
        connection.sendall(json.dumps(request).encode() + b"\n")
        line = lines.readline()
    if not line.endswith(b"\n"):
        raise ConnectionError("the server hung up")
    return json.loads(line)
