"""Right Rafts that work in rounds of blocking calls, as most on HTTP or gRPC do. A call ends only by `fail_call`."""

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, server


class WaitsForAllCalls(Server):
    """It calls all peers at once, and reads the responses when each call has ended. Meanwhile its loop stands still."""

    most_open = 99

    def __init__(self, name, names, send):
        super().__init__(name, names, self.post)
        self.wire, self.queue, self.open, self.responses = send, [], {}, []
        self.serial, self.served = 0, None

    def post(self, peer, message):
        if message["type"].endswith("reply"):
            self.wire(peer, message | {"call": self.served})
            self.served = None
        else:
            self.queue.append((peer, message))

    def go_on(self):
        while not self.open and not self.queue and self.responses:
            super().receive(*self.responses.pop(0))
        while self.queue and len(self.open) < self.most_open:
            peer, message = self.queue.pop(0)
            self.serial += 1
            self.open[peer] = message["term"], self.serial
            self.wire(peer, message | {"call": self.open[peer]})

    def tick(self):
        if not self.open:
            super().tick()
            self.go_on()

    def propose(self, command):
        if self.role == "leader":
            self.log.append([self.term, command])
            self.save()

    def fail_call(self):
        if not self.open:
            return False
        del self.open[next(iter(self.open))]
        return self.go_on()

    def receive(self, sender, message):
        kind, call = message["type"], message.pop("call")
        if not kind.endswith("reply"):
            self.served = call
            super().receive(sender, message)
            if self.served is not None:
                self.tell(sender, "vote_reply", grant=False)
        elif self.open.get(sender) == call:
            del self.open[sender]
            self.responses.append((sender, message))
            self.go_on()


class CallsInTurn(WaitsForAllCalls):
    """It calls one peer after the other."""

    most_open = 1


class HoldsItsLock(CallsInTurn):
    """It answers no request, and takes no command, during a round of calls."""

    inbox = ()

    def propose(self, command):
        if not self.open:
            super().propose(command)

    def receive(self, sender, message):
        if self.open and not message["type"].endswith("reply"):
            self.inbox += ((sender, message),)
        else:
            super().receive(sender, message)

    def go_on(self):
        super().go_on()
        while self.inbox and not self.open:
            first, self.inbox = self.inbox[0], self.inbox[1:]
            self.receive(*first)


def adapt(program):
    def cluster(names):
        events = {"tick": program.tick, "command": program.propose, "fail_call": program.fail_call}
        return ObjectSystem(names, lambda name, node: program(name, names, node.send), program.receive, events=events)

    return RaftAdapter(cluster, server=server, without=["split_votes"])


waits_for_all_calls = adapt(WaitsForAllCalls)
calls_in_turn = adapt(CallsInTurn)
holds_its_lock = adapt(HoldsItsLock)
