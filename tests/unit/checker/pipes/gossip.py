"""A program whose nodes tell each other numbers. It appends each line that it reads to the file argv[1].

The events `die`, `hang` and `fail` are not announced, so only a test that asks for them gets them.
"""

import json
import sys
import time
from pathlib import Path

EVENTS = [{"name": "tell", "numbered": True}, {"name": "forget"}, {"name": "tick", "numbered": True}]
SETTINGS = {"greets": [False, True], "most": [3, 1]}


def react(node, event):
    state, peers = node["state"], [name for name in node["nodes"] if name != node["node"]]
    match event["name"]:
        case "start" if node["settings"]["greets"]:
            return {"sends": [{"to": peer, "message": {"numbers": []}} for peer in peers]}
        case "tell":
            return {"sends": [{"to": peer, "message": {"numbers": [event["number"]]}} for peer in peers]}
        case "message":
            state["heard"] = (state["heard"] + event["message"]["numbers"])[-node["settings"]["most"] :]
            state["last"] = event["from"]
            return {"outputs": [{"from": event["from"]}], "marks": ["heard"]}
        case "forget" if not state["heard"]:
            return {"impossible": True}
        case "forget":
            state["heard"] = []
            return {"disconnects": True}
        case "tick":
            node["ticks"] += 1
            state["is_late"] = node["ticks"] > 2
        case "die":
            sys.exit("out of luck")
        case "hang":
            time.sleep(60)
        case "fail":
            return {"error": "no such key", "stack": "store.go:40 in get\nmain.go:7 in main"}
    return {}


def answer(request, nodes):
    if request.get("drop"):
        nodes.pop(request["id"], None)
        return {}
    if request["event"]["name"] == "start":
        state = {"heard": [], "last": None, "is_late": False, "seed": request["event"]["seed"]}
        nodes[request["id"]] = {**request["event"], "state": state, "ticks": 0, "shown": {}}
    node = nodes[request["id"]]
    fields = react(node, request["event"])
    if request.get("quiet") or fields.keys() & {"impossible", "error"}:
        return fields
    shown, node["shown"] = node["shown"], dict(node["state"])
    if request.get("complete") or not shown:
        return {**fields, "state": node["state"], "details": None if "forgetful" in sys.argv else node["ticks"]}
    return {**fields, "changes": {name: value for name, value in node["state"].items() if value != shown[name]}}


if __name__ == "__main__":
    announced = {"version": 2, "nodes": ["a", "b"], "events": EVENTS, "settings": SETTINGS, "seeds": 100}
    print(json.dumps({**announced, "partial": "partial" in sys.argv}), flush=True)
    nodes = {}
    with Path(sys.argv[1]).open("a", buffering=1, encoding="utf-8") as lines:
        for line in sys.stdin:
            lines.write(line)
            print(f"[{','.join(json.dumps(answer(request, nodes)) for request in json.loads(line))}]", flush=True)
