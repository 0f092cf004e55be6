"""The sources of small programs that speak the pipe protocol."""

from __future__ import annotations

import json
from textwrap import dedent

SERVING = """
histories = {}

def answer(request):
    if request.get("drop"):
        return {}
    events = histories.setdefault(request["id"], [])
    answered = react([*events, request["event"]])
    if not answered.get("impossible"):
        events.append(request["event"])
    return answered

for line in sys.stdin:
    print(json.dumps([answer(request) for request in json.loads(line)]), flush=True)
"""


def source_of(
    react: str, nodes: str = "ab", events: tuple[str, ...] = ("go",), *, numbered: bool = False, **announced: object
) -> str:
    """Return a program whose function `react` gets all events of a node, and answers the last one."""
    kinds = [{"name": name, "numbered": numbered} for name in events]
    line = json.dumps({"version": 2, "nodes": [*nodes], "events": kinds, **announced})
    return f"import json, sys\nprint({line!r}, flush=True)\n{dedent(react)}\n{SERVING}"


TOKENS = source_of(
    """
    def react(events):
        node, event = events[0]["node"], events[-1]
        if event["name"] == "start":
            return {"state": {"token": node == "a", "asked": 0}}
        state, peer = react(events[:-1])["state"], "b" if node == "a" else "a"
        match event["message"] if event["name"] == "message" else event["name"]:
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
    """,
    events=("ask",),
)
