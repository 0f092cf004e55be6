"""A node that grants one vote, and a store that needs `open` before `put` and `get`.

argv[1] says where they keep their data: `global`, or on the node's `disk`. An answer never depends on `METRICS`.
"""

import json
import sys
from collections import Counter

GLOBAL, METRICS = {}, Counter()
EVENTS = {"vote": ("ann", "bob"), "store": ("open", "put", "get")}


def react(node, name):
    data = GLOBAL if sys.argv[1] == "global" else node["disk"]
    METRICS[name] += 1
    if name in ("start", "restart", "open"):
        node["is_open"] = name == "open"
    elif name in EVENTS["vote"]:
        return {"outputs": [{"granted": data.setdefault("vote", name) == name}]}
    elif not node["is_open"]:
        if name == "get":  # only the test of isolation sends this
            sys.exit("the store is closed")
        return {"impossible": True}
    elif name == "put":
        data["value"] = 1
    else:
        return {"outputs": [data.get("value", 0)]}
    return {}


def answer(request, nodes):
    if request.get("drop"):
        return {}
    node = nodes.setdefault(request["id"], {"disk": {}})
    return {**react(node, request["event"]["name"]), "state": {"is_open": node["is_open"]}, "details": node["disk"]}


if __name__ == "__main__":
    events = [{"name": name, "if": "is_open" if name == "put" else ""} for name in (*EVENTS[sys.argv[2]], "restart")]
    print(json.dumps({"version": 2, "nodes": ["a"], "events": events, "partial": True}), flush=True)
    nodes = {}
    for requests in map(json.loads, sys.stdin):
        print(json.dumps([answer(request, nodes) for request in requests]), flush=True)
