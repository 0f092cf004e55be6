"""A counting semaphore behind a gateway. An acquire waits at the server until a permit is free.

The gateway has one lane for each operation, and resends the head of each lane on every tick.
"""

PERMITS = 2


class Server:
    def __init__(self, send):
        self.send, self.free, self.waiting, self.answers = send, PERMITS, [], {}

    def on_message(self, sender, message):
        call = message["id"]
        if call in self.answers:
            self.answer(sender, call, self.answers[call])  # the first answer may be lost
        elif message["type"] == "release":
            taken = self.free < PERMITS
            self.free += taken
            self.answer(sender, call, taken)
            self.grant()  # a waiter can have the permit
        elif (sender, call) not in self.waiting:
            self.waiting.append((sender, call))
            self.grant()

    def grant(self):
        while self.free and self.waiting:
            self.free -= 1
            self.answer(*self.waiting.pop(0), True)

    def answer(self, gateway, call, result):
        self.answers[call] = result
        self.send(gateway, {"type": "answer", "id": call, "result": result})


class Gateway:
    def __init__(self, send):
        self.send, self.lanes = send, {"acquire": [], "release": []}

    def submit(self, operation, call, done):
        self.lanes[operation].append((call, done))
        if len(self.lanes[operation]) == 1:
            self.send_head(operation)

    def send_head(self, operation):
        if lane := self.lanes[operation]:
            self.send("server", {"type": operation, "id": lane[0][0]})

    def tick(self):
        for operation in self.lanes:
            self.send_head(operation)

    def on_message(self, sender, message):
        for operation, lane in self.lanes.items():
            if lane and lane[0][0] == message["id"]:
                _, done = lane.pop(0)
                done(message["result"])
                self.send_head(operation)
