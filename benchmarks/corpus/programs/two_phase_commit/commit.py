"""Two-phase commit with presumed abort: the coordinator stores only its commits."""

import storage

VOTING_TICKS = 4


class Coordinator:
    def __init__(self, participants, send):
        self.participants, self.send = participants, send
        self.state = storage.load("coordinator.json", {"last": 0, "committed": []})
        self.votes = {}
        self.age = {}

    def begin(self):
        if len(self.votes) >= 2:
            return False
        self.state["last"] += 1
        storage.save("coordinator.json", self.state)
        transaction = f"t{self.state['last']}"
        self.votes[transaction], self.age[transaction] = set(), 0
        self.broadcast("prepare", transaction)
        return True

    def broadcast(self, kind, transaction):
        for participant in self.participants:
            self.send(participant, {"type": kind, "tx": transaction})

    def decide(self, transaction, decision):
        if decision == "commit":
            self.state["committed"].append(transaction)
            storage.save("coordinator.json", self.state)
        del self.votes[transaction], self.age[transaction]
        self.broadcast(decision, transaction)

    def tick(self):
        for transaction in list(self.votes):
            self.age[transaction] += 1
            if self.age[transaction] >= VOTING_TICKS:
                self.decide(transaction, "abort")

    def on_message(self, sender, message):
        kind, transaction = message["type"], message["tx"]
        if kind == "inquire" and transaction not in self.votes:
            decision = "commit" if transaction in self.state["committed"] else "abort"
            self.send(sender, {"type": decision, "tx": transaction})
        elif kind == "refuse" and transaction in self.votes:
            self.decide(transaction, "abort")
        elif kind == "agree" and transaction in self.votes:
            self.votes[transaction].add(sender)
            if len(self.votes[transaction]) == len(self.participants):
                self.decide(transaction, "commit")


class Participant:
    """Guard one resource, which a prepared transaction locks until its outcome is known."""

    def __init__(self, coordinator, send):
        self.coordinator, self.send = coordinator, send
        self.status = storage.load("participant.json", {})
        self.waiting = {transaction: 0 for transaction, status in self.status.items() if status == "prepared"}

    def record(self, transaction, status):
        storage.save("participant.json", {**self.status, transaction: status})
        self.status[transaction] = status

    def tick(self):
        for transaction in self.waiting:
            self.waiting[transaction] += 1
            if self.waiting[transaction] % 3 == 0:
                self.send(self.coordinator, {"type": "inquire", "tx": transaction})

    def on_prepare(self, transaction):
        if transaction not in self.status:
            if "prepared" in self.status.values():
                self.record(transaction, "abort")
            else:
                self.record(transaction, "prepared")
                self.waiting[transaction] = 0
        vote = "refuse" if self.status[transaction] == "abort" else "agree"
        self.send(self.coordinator, {"type": vote, "tx": transaction})

    def on_message(self, sender, message):
        kind, transaction = message["type"], message["tx"]
        if kind == "prepare":
            self.on_prepare(transaction)
        elif self.status.get(transaction, "prepared") == "prepared":
            self.record(transaction, kind)
            self.waiting.pop(transaction, None)
