"""Two nodes pass a token."""

import json
import sys

EVENTS = [{"name": "ask", "budget": "asks", "numbered": True}, {"name": "reset"}, {"name": "rest", "budget": None}]


def react(node, state, event):
    peer, message = "bob" if node == "ann" else "ann", event.get("message") or {}
    match message.get("type", event["name"]):
        case "start":
            return {"state": {"token": node == "ann", "asked": None, "lost": 0}}
        case "ask" if not state["token"]:
            please = {"type": "please", "number": event["number"]}
            return {"state": state | {"asked": event["number"]}, "sends": [{"to": peer, "message": please}]}
        case "please" if state["token"]:
            sends = [{"to": event["from"], "message": {"type": "token", "text": "token here"}}]
            return {"state": state | {"token": False}, "sends": sends, "marks": ["gave"]}
        case "please":
            return {"state": state, "sends": None}
        case "token":
            return {"state": state | {"token": True}, "outputs": [{"got": "token"}]}
        case "reset":
            return {"state": state, "disconnects": True}
        case "disconnected":
            return {"state": state | {"lost": 1}}
        case "client":
            return {"error": "asked to fail"} if event["text"] == "fail" else {"state": state | {"asked": event["text"]}}
    return {"impossible": True}


def answer(request):
    if request.get("drop"):
        nodes.pop(request["id"], None)
        return {}
    event = request["event"]
    node, state = (event["node"], None) if event["name"] == "start" else nodes[request["id"]]
    reaction = react(node, state, event)
    nodes[request["id"]] = node, reaction.get("state", state)
    return reaction


nodes = {}
print(json.dumps({"version": 2, "nodes": ["ann", "bob"], "events": EVENTS, "commands": True}), flush=True)
for line in sys.stdin:
    print(json.dumps([answer(request) for request in json.loads(line)]), flush=True)
