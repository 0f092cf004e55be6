"""Searches on the examples of 0.5.0, which must be on the path together with the raftframe under test.

`python searches.py write` has made the folders in `COMMIT/checkpoints.tar.xz`, with the release COMMIT.
`python searches.py resume` prints what becomes of them, beside the results of fresh searches.
"""

import json
import sys

import http_payments
import primary_backup
import small_raft

from checker import Bounds, Checkpoint, Full, Limits, ObjectSystem, RaftAdapter, check
from checker.workloads import KeyValue, Service

raft = RaftAdapter(
    small_raft.cluster,
    server=small_raft.server,
    servers=2,
    events={"restart": "power_failure"},
    without=["promises"],
)


def service(**options):
    replica = primary_backup.Replica
    system = ObjectSystem(["a", "b"], lambda name, node: replica(name, node.send, ()), replica.on_message)
    return Service(system, KeyValue(keys=["x"]), start=primary_backup.start, nodes=["a"], clients=1, **options)


# The releases lacked the demands in `without`. With them, no checkpoint could be continued.
store, store_on_tcp = service(without=["cas-none"]), service(network="tcp", without=["cas-none"])


def holds(_nodes):
    return True


# Each search has a system, its bounds, and further arguments.
SEARCHES = {
    "unused_events": (raft, {"timeouts": 2}, {"properties": [holds]}),
    "used_events": (raft, {"timeouts": 1, "tears": 1}, {"properties": [holds]}),
    "default_properties": (raft, {"timeouts": 1}, {}),
    "service": (store, {"calls": 2}, {}),
    "default_network": (store_on_tcp, {"calls": 2}, {}),
    "sockets": (http_payments.payments, {"order": 1}, {"properties": [holds], "network": "tcp"}),
    "lost_sockets": (http_payments.payments, {"order": 1, "restarts": 1}, {"properties": [holds], "network": "tcp"}),
}


def search(name, depth, checkpoint=None):
    system, bounds, options = SEARCHES[name]
    return check(system, bounds=Bounds(bounds), strategy=Full(checkpoint), limits=Limits(depth=depth), **options)


if __name__ == "__main__":
    results = {}
    for name in SEARCHES:
        if sys.argv[1] == "write":
            search(name, 2 if name == "used_events" else 4, Checkpoint(folder=name, every_s=0))
        else:
            depth = 3 if name == "used_events" else 7
            resumed, fresh = search(name, depth, Checkpoint(folder=name, resume=True)), search(name, depth)
            counts = [[report.verdict, report.states, report.transitions] for report in (resumed, fresh)]
            results[name] = [*counts, " ".join(resumed.not_resumed)]
    print(json.dumps(results))
