"""The program of README.md, without a library. It always prints whole states."""

import json
import sys

ANNOUNCEMENT = {
    "version": 2,
    "nodes": ["a", "b"],
    "events": [
        {"name": "add", "budget": "adds", "numbered": True},
        {"name": "clear", "budget": None},
        {"name": "fail"},
    ],
    "settings": {"factor": [1, 10], "greets": [False, True]},
    "seeds": 4,
    "commands": True,
}


def react(node, event):
    state = node["state"]
    peers = [name for name in state["nodes"] if name != state["node"]]
    match event["name"]:
        case "start":
            return {"sends": [{"to": peer, "message": "hello"} for peer in peers if node["greets"]]}
        case "add":
            state["total"] += event["number"] * node["factor"]
            node["adds"] += 1
            return {"sends": [{"to": to, "message": {"total": state["total"]}} for to in peers], "marks": ["added"]}
        case "clear":
            total, state["total"] = state["total"], 0
            return {"disconnects": True} if total else {"impossible": True}
        case "message":
            state["heard"] = [*state["heard"], event["message"]]
            return {"outputs": [event["from"]]}
        case "disconnected":
            return {"marks": [f"lost {event['from']}"]}
        case "client":
            return {"outputs": [[event["client"], event["text"]]]}
    return {"error": "failed on purpose"}


def answer(request, nodes):
    if request.get("drop"):
        nodes.pop(request["id"], None)
        return {}
    event = request["event"]
    if event["name"] == "start":
        state = {"node": event["node"], "nodes": event["nodes"], "seed": event["seed"], "total": 0, "heard": []}
        nodes[request["id"]] = {**event["settings"], "state": state, "adds": 0}
    node = nodes.get(request["id"])
    if node is None:
        return {"error": f"no node has the id {request['id']}"}
    return {**react(node, event), "state": node["state"], "details": node["adds"]}


if __name__ == "__main__":
    print(json.dumps(ANNOUNCEMENT), flush=True)
    nodes = {}
    for line in sys.stdin.buffer:
        print(f"[{','.join(json.dumps(answer(request, nodes)) for request in json.loads(line))}]", flush=True)
