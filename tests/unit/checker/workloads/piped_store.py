"""A store behind a pipe. `a` has the data, and `b` forwards to it. With the setting `cache`, `b` caches reads."""

import json
import sys

nodes = {}


def reply(request, result):
    return {"to": request["client"], "message": {"id": request["id"], "result": result, "failed": ""}}


def on_message(node, sender, message):
    if "request" in message:  # the answer of a
        request = message["request"]
        if request["type"] == "get" and node["cache"]:
            node["data"][request["args"][0]] = message["result"]
        return [reply(request, message["result"])]
    key = message["args"][0]
    if node["name"] == "b":
        is_cached = message["type"] == "get" and key in node["data"]
        return [reply(message, node["data"][key])] if is_cached else [{"to": "a", "message": message}]
    if message["id"] in node["done"]:
        return []
    node["done"].append(message["id"])
    if message["type"] == "put":
        node["data"][key] = str(message["args"][1])
    result = node["data"].get(key, "")
    return [{"to": "b", "message": {"request": message, "result": result}} if sender == "b" else reply(message, result)]


def answer(request):
    if request.get("drop"):
        nodes.pop(request["id"], None)
        return {}
    event, sends = request["event"], []
    if event["name"] == "start":
        nodes[request["id"]] = {"name": event["node"], "cache": event["settings"]["cache"], "data": {}, "done": []}
    else:
        sends = on_message(nodes[request["id"]], event["from"], event["message"])
    return {"state": json.loads(json.dumps(nodes[request["id"]])), "sends": sends}


if __name__ == "__main__":
    print('{"version": 2, "nodes": ["a", "b"], "settings": {"cache": [false, true]}}', flush=True)
    for line in sys.stdin:
        print(json.dumps([answer(request) for request in json.loads(line)]), flush=True)
