"""A primary-backup key-value store, tested with a ready workload.

    raftframe check --system examples/primary_backup.py:store

The primary `a` sends every operation to the backup `b`, and answers when the backup has applied it. If the primary
falls silent, the backup takes over for good, and ignores the old primary from then on.

`store` has four typical bugs, and `fixed` has none. The systems in the last line have one each.
"""

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

PATIENCE = 3  # ticks without a message from the primary, before the backup takes over


class Replica:
    """One of the two servers. `submit` calls `done` with the result, or returns False if this is not the primary."""

    def __init__(self, name, send, bugs):
        self.peer, self.send, self.bugs = "b" if name == "a" else "a", send, bugs
        self.role = "primary" if name == "a" else "backup"
        self.data = {}
        self.results = {}  # by request id, for retries
        self.applied = 0  # the number of operations in `data`
        self.queue = []  # of the primary: the operations that wait for the backup, each with its `done`
        self.silence = 0

    def submit(self, request_id, operation, done):
        if self.role == "backup":
            return False
        if self.role == "alone":
            done(self.apply(request_id, operation))
        elif operation[0] == "get" and "stale_read" in self.bugs:
            done(self.data.get(operation[1]))  # the backup may have taken over
        else:
            self.queue.append((request_id, operation, done))
            if len(self.queue) == 1:
                self.replicate()
        return True

    def apply(self, request_id, operation):
        self.applied += 1
        if request_id not in self.results:
            self.results[request_id] = self.execute(*operation)
        return self.results[request_id]

    def execute(self, name, key, *values):
        if name == "get":
            return self.data.get(key)
        if name == "cas" and self.data.get(key) != values[0]:
            return False
        self.data[key] = values[-1]
        return True

    def replicate(self):
        request_id, operation, _ = self.queue[0]
        self.send(self.peer, {"type": "replicate", "number": self.applied + 1, "id": request_id, "op": operation})

    def on_message(self, sender, message):
        if self.role == "backup":
            self.silence = 0
            if message["type"] == "replicate":
                self.on_replicate(message)
        elif self.role == "primary" and self.queue:
            is_current = message["number"] == self.applied + 1
            if is_current or "lost_write" in self.bugs:  # a duplicated ack says nothing about the next operation
                request_id, operation, done = self.queue.pop(0)
                done(self.apply(request_id, operation))
                if self.queue:
                    self.replicate()

    def on_replicate(self, message):
        if message["number"] > self.applied:
            self.apply(message["id"], message["op"])
        self.send(self.peer, {"type": "ack", "number": message["number"]})

    def tick(self):
        if self.role == "alone":
            return False
        if self.role == "backup":
            self.silence += 1
            if self.silence > PATIENCE:
                self.role = "alone"
                if "applied_twice" in self.bugs:
                    self.results = {}  # a client may retry what the old primary has applied
        elif self.queue and "hang" not in self.bugs:  # the operation or its ack may have been lost
            self.replicate()
        else:
            self.send(self.peer, {"type": "heartbeat"})
        return True


# The glue


def start(replica, request):
    if not replica.submit(request.id, request.operation, done=request.ok):
        request.fail("not the primary")


def service(*bugs):
    system = ObjectSystem(
        ["a", "b"], lambda name, node: Replica(name, node.send, bugs), Replica.on_message, events={"tick": Replica.tick}
    )
    return Service(system, KeyValue(), start=start, retries=True, faults_at=[])  # no node has a disk


store = service("stale_read", "lost_write", "applied_twice", "hang")
fixed = service()
stale_read, lost_write, applied_twice, hang = map(service, ("stale_read", "lost_write", "applied_twice", "hang"))
