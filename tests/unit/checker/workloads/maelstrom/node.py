"""A node for every workload of Maelstrom. Its arguments are the workload, and the names of bugs and variants."""

import contextlib
import json
import os
import queue
import random
import select
import sys
import threading
import time

WORKLOAD, *FLAGS = sys.argv[1:] or [""]
STORE = next((flag for flag in FLAGS if flag.endswith("-kv")), "lin-kv")
PREFIX, LOCK = random.random(), threading.Lock()
waiting, peers, values = [], [], set()


def send(source, target, body):
    line = json.dumps({"src": source, "dest": target, "body": body})
    print(line, end="" if "no_newline" in FLAGS else "\n", flush="no_flush" not in FLAGS)


def call(name, service, **body):
    send(name, service, body)
    while (message := json.loads(input()))["src"] != service:
        waiting.append(message)
    return message["body"]


def echo(_name, body):
    if "counts" in FLAGS:  # the runtime ends a step before so many turns of a lock
        for _number in range(6_000):
            with LOCK:
                pass
    if "times" in FLAGS:
        readings = [clock() for clock in [time.time, time.monotonic_ns] * 20]
        assert len({*readings}) == len(readings)
        time.sleep(0.01)
        assert time.time() - readings[-2] >= 0.01
        assert round(time.time() * 1e6) % 1_000 < 10  # the readings leave no clock skew
    if "exits" in FLAGS:
        print("out of luck", file=sys.stderr)
        sys.exit(3)
    if "raises" in FLAGS:
        threading.Thread(target=lambda: json.dumps(values)).start()
    if "times_out" in FLAGS:
        threading.Thread(target=lambda: queue.Queue().get(timeout=0.001)).start()
    if "logs" in FLAGS:
        print("got a request", flush=True)
    return None if "silent" in FLAGS else {"echo": body["echo"].upper() if "shouts" in FLAGS else body["echo"]}


def unique_ids(name, body):
    if "oracle" in FLAGS:
        return {"id": call(name, "lin-tso", type="ts")["ts"]}
    if "counter" in FLAGS:
        with LOCK if "locks" in FLAGS else contextlib.nullcontext():
            number = len(values)
            values.add(number)
        return {"id": [name, number]}
    if "wraps" in FLAGS:
        return {"id": body["msg_id"] % 256}
    ids = {"ms": [name, int(1000 * time.time())], "ns": time.time_ns(), "random": [PREFIX, body["msg_id"]]}
    return {"id": ids.get(FLAGS[0], body["msg_id"])}


def growing_set(name, body):
    if body["type"] == "read":
        return {"value": [*map(str if "texts" in FLAGS else int, values)]}
    values.add(body["element"])
    is_gossip = body["type"] == "gossip"
    if not is_gossip or "floods" in FLAGS:
        for peer in peers:
            message = name, peer, {"type": "gossip", "element": body["element"]}
            send(*message)
            if "retries" in FLAGS:
                threading.Timer(1, send, message).start()
            if "tires" in FLAGS:
                for delay_s in (8, 16):
                    threading.Timer(delay_s, send, message).start()
    return None if is_gossip else {}


def counter(name, body):
    if "rereads" in FLAGS and body["type"] == "read":
        for _ in range(5):
            call(name, STORE, type="read", key="sum")
    while True:
        value = call(name, STORE, type="read", key="sum").get("value", 0)
        if body["type"] == "read":
            return None if "silent" in FLAGS else {"value": value}
        change = {"from": value, "to": value + body["delta"], "create_if_not_exists": True}
        if call(name, STORE, type="cas", key="sum", **change)["type"] == "cas_ok" or "gives_up" in FLAGS:
            return {}


def proxy(name, body):
    if "falsy" in FLAGS and body.get("from") == 0:
        call(name, STORE, type="write", key=body["key"], value=body["to"])
        return {}
    if "idempotent" in FLAGS and call(name, STORE, type="read", key=body["key"]).get("value") == body.get("to", ""):
        return {}
    if "collides" in FLAGS:
        body["key"] %= 2
    reply = call(name, STORE, **body)
    if body["type"] == "write" and name == "n0" and FLAGS[-1].isdigit():
        return {"type": "error", "code": int(FLAGS[-1])}
    return reply


def serve(message):
    handle = {"echo": echo, "unique-ids": unique_ids, "g-set": growing_set, "lin-kv": proxy}.get(WORKLOAD, counter)
    name, body = message["dest"], message["body"]
    peers.extend(peer for peer in body.get("node_ids", ()) if peer != name)
    reply = {} if body["type"] == "init" else handle(name, body)
    if reply is not None and "mute" not in FLAGS:
        send(name, message["src"], {"type": f"{body['type']}_ok", **reply, "in_reply_to": body["msg_id"]})


def main():
    if "selects" in FLAGS:
        assert select.select([sys.stdin], [], [], 0)[0]
    if "nonblocking" in FLAGS:
        os.set_blocking(0, False)
        serve(json.loads(os.read(0, 1_000)))
        os.set_blocking(0, True)
    while True:
        message = waiting.pop(0) if waiting else json.loads(sys.stdin.read() if "slurps" in FLAGS else next(sys.stdin))
        if "threads" in FLAGS:
            threading.Thread(target=serve, args=(message,)).start()
        else:
            serve(message)


if __name__ == "__main__":
    main()
