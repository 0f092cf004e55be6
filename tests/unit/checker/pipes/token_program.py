"""The source of a program that passes tokens over the pipe protocol."""

from __future__ import annotations

TOKENS = """
    import json, sys

    replays = sys.argv[1:] == ["replay"]
    print(json.dumps({"nodes": ["a", "b"], "events": [{"name": "ask"}], "replay": replays}), flush=True)

    def react(node, state, event):
        peer = "b" if node == "a" else "a"
        match event["message"] if event["name"] == "message" else event["name"]:
            case "start":
                return {"state": {"token": node == "a", "asked": 0}}
            case "ask" if state["token"]:
                return {"impossible": True}
            case "ask":
                return {"state": {**state, "asked": state["asked"] + 1}, "sends": [{"to": peer, "message": "please"}]}
            case "please" if state["token"]:
                return {"state": {**state, "token": False}, "sends": [{"to": peer, "message": "token"}]}
            case "token":
                return {"state": {**state, "token": True}, "marks": ["got the token"]}
            case "disconnected":
                return {"state": state, "marks": [f"lost {event['from']}"]}
        return {"state": state}

    for line in sys.stdin:
        request = json.loads(line)
        state = request.get("state")
        for event in request.get("events") or [request["event"]]:
            answer = react(request["node"], state, event)
            state = answer.get("state", state)
        print(json.dumps(answer), flush=True)
"""
