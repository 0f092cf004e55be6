"""An observed-remove set in memory. Deltas travel at once, in each sender's order. Gossip repairs losses."""

NAMES = ["a", "b", "c"]


class Replica:
    def __init__(self, name, node):
        self.name, self.send, self.peers = name, node.send, [peer for peer in NAMES if peer != name]
        self.dots = {}  # for each element, the operation that has added it: [replica, number]
        self.seen = dict.fromkeys(NAMES, 0)  # the version vector

    def start(self, request):
        if request.name != "read":
            dot = [self.name, self.seen[self.name] + 1]
            delta = {"type": request.name, "element": request.args[0], "dot": dot}
            if request.name == "remove":
                delta["seen"] = self.seen | dict([dot])
            self.apply(delta)
            for peer in self.peers:
                self.send(peer, delta)
        request.ok(sorted(self.dots))

    def witness(self, versions):
        for name, number in versions.items():
            self.seen[name] = max(self.seen[name], number)

    def apply(self, delta):
        element = delta["element"]
        if delta["type"] == "add":
            self.dots[element] = delta["dot"]
            self.witness(dict([delta["dot"]]))
        else:
            if element in self.dots and covers(delta["seen"], self.dots[element]):
                del self.dots[element]
            self.witness(dict([delta["dot"]]))  # only the removal itself

    def tick(self):
        self.peers.append(self.peers.pop(0))
        self.send(self.peers[0], {"type": "state", "dots": list(self.dots.items()), "seen": self.seen})

    def receive(self, sender, message):
        if message["type"] == "state":
            theirs = dict(message["dots"])
            kept = {
                one: dot for one, dot in self.dots.items() if theirs.get(one) == dot or not covers(message["seen"], dot)
            }
            self.dots = kept | {one: dot for one, dot in theirs.items() if not covers(self.seen, dot)}
            self.witness(message["seen"])
        elif message["dot"][1] == self.seen[sender] + 1:
            self.apply(message)


def covers(versions, dot):
    return versions[dot[0]] >= dot[1]
