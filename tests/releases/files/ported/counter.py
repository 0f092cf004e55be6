"""A node that counts its events."""

import json
import sys


def answer(request):
    if request.get("drop"):
        counts.pop(request["id"], None)
        return {}
    counts[request["id"]] = counts.get(request["id"], 0) + 1
    return {"state": {"count": counts[request["id"]]}}


counts = {}
print(json.dumps({"version": 2, "nodes": ["a"], "events": [{"name": "up"}]}), flush=True)
for line in sys.stdin:
    print(json.dumps([answer(request) for request in json.loads(line)]), flush=True)
