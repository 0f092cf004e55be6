"""A sharded key-value store whose servers hand shards to each other, and apply each request once."""

import storage

SHARDS = ["0", "1"]


def shard_of(key):
    return SHARDS[sum(str(key).encode()) % len(SHARDS)]


class Server:
    def __init__(self, name, members, send):
        self.send, self.peers = send, [member for member in members if member != name]
        mine = [shard for position, shard in enumerate(SHARDS) if members[position % len(members)] == name]
        empty = {
            "owned": {shard: {"epoch": 0, "data": {}, "applied": []} for shard in mine},
            "outgoing": {},
            "newest_epoch": dict.fromkeys(SHARDS, 0),
        }
        self.state = storage.load("shards.json", empty)

    def save(self):
        storage.save("shards.json", self.state)

    def owns(self, key):
        return shard_of(key) in self.state["owned"]

    def get(self, key):
        return self.state["owned"][shard_of(key)]["data"].get(key)

    def put(self, request_id, key, value):
        shard = self.state["owned"][shard_of(key)]
        if request_id not in shard["applied"]:
            shard["data"][key] = value
            shard["applied"].append(request_id)
            self.save()

    def migrate(self, shard, target):
        contents = self.state["owned"].pop(shard)
        contents["epoch"] += 1
        self.state["outgoing"][shard] = {"target": target, "contents": contents}
        self.save()
        self.offer(shard)

    def offer(self, shard):
        transfer = self.state["outgoing"][shard]
        self.send(transfer["target"], {"type": "handoff", "shard": shard, **transfer["contents"]})

    def movable_shards(self):
        return [shard for shard in self.state["owned"] if shard not in self.state["outgoing"]]

    def tick(self):
        for shard in self.state["outgoing"]:
            self.offer(shard)

    def on_handoff(self, sender, message):
        shard, epoch = message["shard"], message["epoch"]
        if epoch > self.state["newest_epoch"][shard]:
            contents = {"epoch": epoch, "data": message["data"], "applied": message["applied"]}
            self.state["owned"][shard] = contents
            self.state["newest_epoch"][shard] = epoch
            self.save()
        self.send(sender, {"type": "received", "shard": shard, "epoch": epoch})

    def on_received(self, message):
        transfer = self.state["outgoing"].get(message["shard"])
        if transfer and transfer["contents"]["epoch"] == message["epoch"]:
            del self.state["outgoing"][message["shard"]]
            self.save()

    def on_message(self, sender, message):
        if message["type"] == "handoff":
            self.on_handoff(sender, message)
        else:
            self.on_received(message)
