"""A program that logs each event. Each argument is the condition of an event `undo`."""

import json
import os
import sys
import time


def react(count, event):
    print(f"{event['name']} at {count}", file=sys.stderr)
    is_shown = "RAFTFRAME_REPLAY" in os.environ
    match event["name"]:
        case "nap":
            time.sleep(0.3 * is_shown)
            print("awake" * is_shown, file=sys.stderr)
        case "hang":
            time.sleep(60)
        case "die":
            sys.exit("out of luck")
        case "fail":
            return {"error": "no such key", "stack": f"{__file__}:1 in get\nmain.go:7 in main"}
    return {"state": {"count": 0 if event["name"] == "start" else count + 1}}


def answer(request, counts):
    if request.get("drop"):
        return {}
    answered = react(counts.get(request["id"]), request["event"])
    counts[request["id"]] = answered.get("state", {}).get("count")
    return answered


if __name__ == "__main__":
    events = [{"name": name} for name in ("count", "nap", "hang", "die", "fail")]
    events += [{"name": "undo", "if": field} for field in sys.argv[1:]]
    print(json.dumps({"version": 2, "nodes": ["a", "b"], "events": events}), flush=True)
    counts = {}
    for requests in map(json.loads, sys.stdin):
        print(json.dumps([answer(request, counts) for request in requests]), flush=True)
