"""Paxos for a series of independent slots. Each member is a proposer, an acceptor and a learner."""

import random
import threading

import storage

NO_BALLOT = [0, ""]


class Member:
    def __init__(self, name, members, send):
        self.name, self.members, self.send = name, members, send
        self.majority = len(members) // 2 + 1
        self.state = storage.load("paxos.json", {"round": 0, "slots": {}, "chosen": {}})
        self.wish = self.slot = self.ballot = self.value = self.timer = None
        self.promises, self.acceptors = {}, set()
        self.lock = threading.Lock()  # the timer has a thread of its own

    def save(self):
        storage.save("paxos.json", self.state)

    def broadcast(self, message):
        for member in self.members:
            self.send(member, message)

    def propose(self, value):
        """Offer the value for the first slot whose outcome this member does not know."""
        with self.lock:
            if self.wish is not None:
                return False
            self.wish = value
            self.slot = next(str(n) for n in range(len(self.state["chosen"]) + 1) if str(n) not in self.state["chosen"])
            self.start_ballot()
            return True

    def retry(self, ballot):
        with self.lock:
            if ballot == self.ballot:  # `cancel` does not stop a timer that already waits for the lock
                self.start_ballot()

    def start_ballot(self):
        self.state["round"] += 1
        self.save()
        self.ballot, self.value = [self.state["round"], self.name], None
        self.promises, self.acceptors = {}, set()
        self.broadcast({"type": "prepare", "slot": self.slot, "ballot": self.ballot})
        self.timer = threading.Timer(random.uniform(1, 2), self.retry, [self.ballot])
        self.timer.start()

    def acceptor_state(self, slot):
        return self.state["slots"].setdefault(slot, {"promised": NO_BALLOT, "accepted": NO_BALLOT, "value": None})

    def on_prepare(self, sender, message):
        slot = self.acceptor_state(message["slot"])
        if message["ballot"] >= slot["promised"]:
            slot["promised"] = message["ballot"]
            self.save()
            self.send(sender, {**message, "type": "promise", "accepted": slot["accepted"], "value": slot["value"]})
        else:
            self.send(sender, {"type": "reject", "ballot": slot["promised"]})

    def on_accept(self, sender, message):
        slot = self.acceptor_state(message["slot"])
        if message["ballot"] >= slot["promised"]:
            slot.update(promised=message["ballot"], accepted=message["ballot"], value=message["value"])
            self.save()
            self.send(sender, {**message, "type": "accepted"})

    def on_reject(self, sender, message):
        self.state["round"] = max(self.state["round"], message["ballot"][0])

    def on_promise(self, sender, message):
        if message["ballot"] != self.ballot or self.value is not None:
            return
        self.promises[sender] = message
        if len(self.promises) >= self.majority:
            newest = max(self.promises.values(), key=lambda promise: promise["accepted"])
            self.value = self.wish if newest["value"] is None else newest["value"]
            self.broadcast({"type": "accept", "slot": self.slot, "ballot": self.ballot, "value": self.value})

    def on_accepted(self, sender, message):
        if message["ballot"] == self.ballot:
            self.acceptors.add(sender)
            if len(self.acceptors) == self.majority:
                self.broadcast({"type": "chosen", "slot": self.slot, "value": self.value})

    def on_chosen(self, sender, message):
        if message["slot"] not in self.state["chosen"]:
            self.state["chosen"][message["slot"]] = message["value"]
            self.save()
        if message["slot"] == self.slot:
            self.timer.cancel()
            self.wish = self.slot = self.ballot = None

    def on_message(self, sender, message):
        with self.lock:
            getattr(self, "on_" + message["type"])(sender, message)
