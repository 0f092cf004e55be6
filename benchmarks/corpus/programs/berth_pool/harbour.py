"""A harbour grants its only berth to ships, and serves each message on a thread."""

import threading


class Harbour:
    def __init__(self, send):
        self.send = send
        self.lock = threading.Lock()
        self.done = set()
        self.holder = None

    def on_message(self, sender, message):
        target = self.dock if message["type"] == "dock" else self.leave
        threading.Thread(target=target, args=(sender, message["ticket"])).start()

    def is_free(self, ticket):
        return self.holder in (None, ticket) and ticket not in self.done

    def dock(self, ship, ticket):
        with self.lock:
            if not self.is_free(ticket):
                return
            self.holder = ticket
        self.send(ship, {"type": "granted", "ticket": ticket})

    def leave(self, _ship, ticket):
        with self.lock:
            self.done.add(ticket)
            if self.holder == ticket:
                self.holder = None


class Ship:
    def __init__(self, name, send):
        self.name, self.send = name, send
        self.trips = 0
        self.docked = False

    def ticket(self):
        return f"{self.name}-{self.trips}"

    def ask(self):
        if self.docked:
            return False
        self.send("harbour", {"type": "dock", "ticket": self.ticket()})
        return True

    def sail(self):
        if not self.docked:
            return False
        ticket = self.ticket()
        self.trips += 1
        self.docked = False
        self.send("harbour", {"type": "leave", "ticket": ticket})
        return True

    def on_message(self, _sender, message):
        if message["ticket"] == self.ticket():
            self.docked = True
