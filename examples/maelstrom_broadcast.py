#!/usr/bin/env python3
"""A broadcast node for Maelstrom, which resends values until a neighbour acknowledges them.

It has a seeded bug: one acknowledgement ends the retries of all values. The argument `--fixed` removes the bug.

    raftframe maelstrom test -w broadcast --bin examples/maelstrom_broadcast.py --node-count 3 --nemesis partition
"""

import json
import sys
import threading
import time

RETRY_S = 1.0

lock = threading.Lock()
values = set()
unacknowledged = {}  # by neighbour


def send(source, target, **body):
    print(json.dumps({"src": source, "dest": target, "body": body}), flush=True)


def learn(name, sender, received):
    new = set(received) - values
    values.update(new)
    for neighbour, pending in unacknowledged.items():
        if new and neighbour != sender:
            pending.update(new)
            send(name, neighbour, type="gossip", values=sorted(new))


def retry(name):
    while True:
        time.sleep(RETRY_S)
        with lock:
            for neighbour, pending in unacknowledged.items():
                if pending:
                    send(name, neighbour, type="gossip", values=sorted(pending))


def handle(name, sender, body):
    result = {}
    match body["type"]:
        case "init":
            threading.Thread(target=retry, args=(name,), daemon=True).start()
        case "topology":
            unacknowledged.update({neighbour: set() for neighbour in body["topology"][name]})
        case "broadcast":
            learn(name, sender, [body["message"]])
        case "read":
            result = {"messages": sorted(values)}
        case "gossip":
            learn(name, sender, body["values"])
            send(name, sender, type="ack", values=body["values"])
        case "ack" if "--fixed" in sys.argv:
            unacknowledged[sender].difference_update(body["values"])
        case "ack":
            unacknowledged[sender].clear()  # a partition may have lost an earlier value
    if "msg_id" in body:
        send(name, sender, type=f"{body['type']}_ok", in_reply_to=body["msg_id"], **result)


def main():
    for line in sys.stdin:
        message = json.loads(line)
        with lock:
            handle(message["dest"], message["src"], message["body"])


if __name__ == "__main__":
    main()
