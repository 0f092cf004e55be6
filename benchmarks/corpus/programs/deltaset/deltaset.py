"""A grow-only set. Each node keeps an append-only list on disk, and sends each peer the unconfirmed part."""

from disk import load, save

BATCH = 3


class Replica:
    def __init__(self, peers, send):
        self.send, self.items, self.confirmed = send, load("items", []), dict.fromkeys(peers, 0)

    def add(self, *items):
        new = [item for item in items if item not in self.items]
        if new:
            save("items", self.items + new)
            self.items += new

    def read(self):
        return sorted(self.items)

    def tick(self):
        for peer, count in self.confirmed.items():
            if batch := self.items[count : count + BATCH]:
                self.send(peer, {"type": "delta", "items": batch, "end": count + len(batch)})

    def on_message(self, sender, message):
        if message["type"] == "delta":
            self.add(*message["items"])
            self.send(sender, {"type": "ack", "end": message["end"]})
        else:
            self.confirmed[sender] = max(self.confirmed[sender], message["end"])
