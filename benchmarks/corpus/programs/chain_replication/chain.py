"""Chain replication in memory. A master removes silent replicas, and reads also travel down the chain."""

SILENT_TICKS = 6


class Master:
    def __init__(self, chain, send):
        self.send, self.epoch, self.chain = send, 1, list(chain)
        self.silence = dict.fromkeys(chain, 0)

    def tick(self):
        for name in list(self.chain):
            self.silence[name] += 1
            if self.silence[name] > SILENT_TICKS and len(self.chain) > 1:
                self.chain.remove(name)
                self.epoch += 1

    def on_message(self, sender, message):
        self.silence[sender] = 0
        if message["epoch"] < self.epoch:
            self.send(sender, {"type": "config", "epoch": self.epoch, "chain": self.chain})


class Replica:
    def __init__(self, name, chain, send):
        self.name, self.send, self.epoch, self.chain = name, send, 1, list(chain)
        self.log, self.stable = [], 0
        self.data, self.callbacks = {}, {}

    def neighbour(self, offset):
        position = self.chain.index(self.name) + offset
        return self.chain[position] if 0 <= position < len(self.chain) else None

    def submit(self, operation, done):
        if self.chain[0] != self.name:
            return False
        self.callbacks[len(self.log)] = done
        self.append(operation)
        return True

    def append(self, operation):
        self.log.append(operation)
        if self.neighbour(1):
            self.forward(len(self.log) - 1)
        else:
            self.stabilize(len(self.log))

    def forward(self, index):
        message = {"type": "update", "epoch": self.epoch, "index": index, "operation": self.log[index]}
        self.send(self.neighbour(1), message)

    def acknowledge(self, length):
        if self.neighbour(-1):
            self.send(self.neighbour(-1), {"type": "ack", "epoch": self.epoch, "length": length})

    def stabilize(self, length):
        """Apply the operations that have reached the tail."""
        while self.stable < length:
            kind, key, *values = self.log[self.stable]
            if kind == "put":
                self.data[key] = values[0]
            if done := self.callbacks.pop(self.stable, None):
                done(self.data.get(key) if kind == "get" else None)
            self.stable += 1
        self.acknowledge(self.stable)

    def tick(self):
        if self.name in self.chain:
            self.send("master", {"type": "heartbeat", "epoch": self.epoch})
            for index in range(self.stable, len(self.log)):
                self.forward(index)

    def on_config(self, message):
        if message["epoch"] > self.epoch:
            self.epoch, self.chain = message["epoch"], message["chain"]
            if self.chain[-1] == self.name:
                self.stabilize(len(self.log))

    def on_update(self, message):
        if message["index"] == len(self.log):
            self.append(message["operation"])
        elif message["index"] < len(self.log):
            # The predecessor may have missed an acknowledgement.
            self.acknowledge(self.stable)

    def on_message(self, sender, message):
        if message["type"] == "config":
            self.on_config(message)
        elif self.name not in self.chain or message["epoch"] != self.epoch:
            return
        elif message["type"] == "update":
            self.on_update(message)
        else:
            self.stabilize(message["length"])
