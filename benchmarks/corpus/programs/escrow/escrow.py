"""An escrow counter. Each shop sells from its own share of the stock, and asks its peers for more."""

import sqlite3
import threading
import time


class Shop:
    def __init__(self, name, peers, share, send):
        self.name, self.peers, self.share, self.send = name, peers, share, send
        self.lock = threading.Lock()
        self.db = sqlite3.connect("shop.db", check_same_thread=False)
        self.db.execute("PRAGMA synchronous = EXTRA")
        self.db.execute("CREATE TABLE IF NOT EXISTS totals (name TEXT PRIMARY KEY, total INTEGER)")
        # Totals only grow, so a message that carries one can be lost or repeated.
        self.totals = {"sold": 0} | {f"{direction} {peer}": 0 for direction in ("to", "from") for peer in peers}
        self.totals.update(self.db.execute("SELECT name, total FROM totals"))
        threading.Thread(target=self.refill_forever, daemon=True).start()

    def available(self):
        transfers = sum(self.totals[f"from {peer}"] - self.totals[f"to {peer}"] for peer in self.peers)
        return self.share + transfers - self.totals["sold"]

    def store(self, name, total):
        with self.db:
            self.db.execute("INSERT OR REPLACE INTO totals VALUES (?, ?)", (name, total))
        self.totals[name] = total

    def order(self):
        threading.Thread(target=self.sell).start()

    def sell(self):
        with self.lock:
            if self.available() > 0:
                self.store("sold", self.totals["sold"] + 1)

    def refill_forever(self):
        while True:
            time.sleep(1)
            with self.lock:
                if self.available() == 0:
                    for peer in self.peers:
                        self.send(peer, {"type": "ask", "received": self.totals[f"from {peer}"]})

    def on_ask(self, peer, received):
        with self.lock:
            gift = (self.available() + 1) // 2
            total = self.totals[f"to {peer}"]
            # A peer that has not received the last gift gets that again, and no new one.
            if received == total and gift > 0:
                total += gift
                self.store(f"to {peer}", total)
        if total > received:
            self.send(peer, {"type": "give", "total": total})

    def on_give(self, peer, total):
        with self.lock:
            if total > self.totals[f"from {peer}"]:
                self.store(f"from {peer}", total)

    def on_message(self, sender, message):
        if message["type"] == "ask":
            self.on_ask(sender, message["received"])
        else:
            self.on_give(sender, message["total"])
