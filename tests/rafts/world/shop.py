"""The ticket office of test_world.py. `row` selects a bug, and `is_fixed` its fix.

Threads and sockets multiply the states, so only the rows that are about them use them.
"""

import os
import socket
import threading
import time
from contextlib import suppress
from pathlib import Path

from checker import ObjectSystem

ADDRESS = ("office", 80)
WITH_SOCKETS = ("late_response", "refused_connection", "real_socket")
WITH_THREADS = ("check_then_act", "clock_over_sleep")


class Office:
    def __init__(self, node, row, is_fixed):
        self.node, self.row, self.bug = node, row, None if is_fixed else row
        self.lock, self.is_open = threading.Lock(), False
        self.sold = len(Path("sold").read_bytes()) if Path("sold").exists() else 0
        if row in WITH_SOCKETS and row != "refused_connection":
            self.open()

    def on_message(self, sender, _request):
        if self.row in WITH_THREADS:
            threading.Thread(target=self.respond, args=[sender]).start()
        else:
            self.respond(sender)

    def respond(self, customer):
        with suppress(OSError):
            self.node.send(customer, self.sell())

    def open(self):
        if self.is_open:
            return False
        self.is_open = True
        threading.Thread(target=self.accept, args=[socket.create_server(ADDRESS)]).start()
        return True

    def accept(self, listener):
        while True:
            threading.Thread(target=self.serve, args=[listener.accept()[0]]).start()

    def serve(self, connection):
        with connection, suppress(OSError):
            while request := connection.recv(12):
                connection.sendall(request if self.row == "late_response" else b"%12d" % self.sell())

    def sell(self):
        with self.lock:
            ticket = self.sold + 1
            if self.bug != "check_then_act":
                self.sold = ticket
                return self.issue(ticket)
        with self.lock:
            self.sold = ticket
        return ticket

    def issue(self, ticket):
        match self.row:
            case "clock_over_sleep" | "clock_over_restart":
                time.sleep(0.4 if self.bug == "clock_over_sleep" else 1)
                return int(time.monotonic() if self.bug == "clock_over_restart" else time.time())
            case "iteration_order":
                self.save(ticket)
                seats = (list if self.bug else sorted)(set("0123456789"))
                return ticket // 10 * 10 + int(seats[ticket % 10])
            case "real_file":
                Path(os.environ["WORLD_FILE"]).write_bytes(b"")
            case "lost_write" | "surviving_write" | "failing_write":
                self.save(ticket)
        return ticket

    def save(self, ticket):
        ignored = [OSError] if self.bug == "failing_write" else []
        with suppress(*ignored), Path("sold").open("wb" if self.bug == "surviving_write" else "ab", 0) as file:
            file.write(b"x" * (ticket - file.tell()))
            if self.bug != "lost_write":
                os.fsync(file.fileno())


class Customer:
    def __init__(self, node, row, is_fixed):
        self.node, self.row, self.is_fixed = node, row, is_fixed
        self.tickets, self.connection, self.lock = [], None, threading.Lock()

    def on_message(self, _sender, ticket):
        self.tickets.append(ticket)

    def buy(self, number):
        if self.row not in WITH_SOCKETS:
            return self.node.send("office", "sell")
        if self.row == "late_response":
            return not self.lock.locked() and self.buy_with_timeout(number)
        try:
            with socket.create_connection(ADDRESS) as connection:
                connection.sendall(b"%12d" % number)
                if reply := connection.recv(12):
                    self.tickets.append(int(reply))
        except ConnectionRefusedError:
            if self.row == "refused_connection" and not self.is_fixed:
                self.tickets.append(0)
        except OSError:
            pass
        return True

    def buy_with_timeout(self, ticket):
        """Let the office confirm a ticket, and keep it unconfirmed after a second."""
        with self.lock:
            with suppress(OSError):
                if self.is_fixed or self.connection is None:
                    self.connection = socket.create_connection(ADDRESS, timeout=1)
                self.connection.sendall(b"%12d" % ticket)
                ticket = int(self.connection.recv(12) or ticket)
            self.tickets.append(ticket)


def system_of(row, is_fixed):
    return ObjectSystem(
        ("office", "ann"),
        lambda name, node: (Office if name == "office" else Customer)(node, row, is_fixed),
        Office.on_message,
        events={"buy": Customer.buy, "open": Office.open},
        interleave="locks" if row in (*WITH_THREADS, *WITH_SOCKETS) else "awaits",
    )


# A second process, which has another hash seed, finds only systems that are global variables.
unsorted_seats, sorted_seats = system_of("iteration_order", False), system_of("iteration_order", True)
