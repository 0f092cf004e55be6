"""A set in memory, with asynchronous replicas and planned takeovers. A master opens its journal on demand."""

NAMES = ["a", "b", "c"]


class Operator:
    """Lets the next server take over, and then points the others to it."""

    def __init__(self, node):
        self.send, self.epoch, self.is_moving, self.untold = node.send, 0, False, []

    def failover(self):
        if self.is_moving or self.untold:
            return False
        self.is_moving = True
        self.tick()
        return None

    def tick(self):
        if self.is_moving:
            self.send(master_of(self.epoch + 1), {"type": "take_over", "epoch": self.epoch})
        for name in self.untold:
            self.send(name, {"type": "replica_of", "epoch": self.epoch})

    def receive(self, sender, message):
        if self.is_moving and message["epoch"] > self.epoch:
            self.epoch, self.is_moving = message["epoch"], False
            self.untold = [name for name in NAMES if name != sender]
            self.tick()
        elif message["epoch"] == self.epoch and sender in self.untold:
            self.untold.remove(sender)


class Server:
    def __init__(self, name, node):
        self.name, self.send, self.epoch = name, node.send, 0
        self.items, self.position = [], 0 if name == master_of(0) else None  # None: it has never been synchronised
        self.journal, self.replicas, self.is_frozen = None, [], False

    def start(self, request):
        if request.name == "add":
            if self.name != master_of(self.epoch) or self.is_frozen:
                request.fail("read only")
                return
            self.items.append(request.args[0])
            if self.journal is not None:
                self.journal[self.position] = request.args[0]
                self.position += 1
                for replica in self.replicas:
                    self.feed(replica, self.position - 1)
        request.ok(self.items)

    def open_journal(self):
        if self.journal is None:
            self.journal = {}

    def feed(self, replica, position):
        if position == self.position or position in self.journal:
            tail = [self.journal[at] for at in range(position, self.position)]
            self.send(replica, {"type": "partial", "epoch": self.epoch, "first": position, "items": tail})
        else:
            self.send(replica, {"type": "full", "epoch": self.epoch, "position": self.position, "items": self.items})

    def tick(self):
        if self.name != master_of(self.epoch):
            self.send(master_of(self.epoch), {"type": "sync", "epoch": self.epoch, "position": self.position})

    def receive(self, sender, message):
        kind = message["type"]
        if kind == "replica_of" and message["epoch"] > self.epoch:
            self.epoch, self.journal, self.replicas, self.is_frozen = message["epoch"], None, [], False
            self.tick()
        if sender == "operator" and (kind == "replica_of" or message["epoch"] < self.epoch):
            self.send(sender, {"type": "done", "epoch": self.epoch})
        elif message["epoch"] != self.epoch:
            pass
        elif kind == "take_over":
            self.send(master_of(self.epoch), {"type": "freeze", "epoch": self.epoch, "position": self.position})
        elif kind in ("sync", "freeze"):
            self.open_journal()
            self.is_frozen |= kind == "freeze"
            if sender not in self.replicas:
                self.replicas.append(sender)
            if kind == "freeze" and message["position"] == self.position:
                self.send(sender, {"type": "yours", "epoch": self.epoch})
            else:
                self.feed(sender, message["position"])
        elif kind == "yours":
            self.epoch += 1
            self.open_journal()  # the other replicas will continue from here
            self.send("operator", {"type": "done", "epoch": self.epoch})
        elif kind == "partial" and message["first"] == self.position:
            self.items += message["items"]
            self.position += len(message["items"])
        elif kind == "full" and (self.position is None or message["position"] > self.position):
            self.items, self.position = message["items"], message["position"]


def master_of(epoch):
    return NAMES[epoch % len(NAMES)]
