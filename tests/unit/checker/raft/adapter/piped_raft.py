"""The small Raft as a program behind a pipe. Run as a script, this file is that program."""

import json
import sys
from pathlib import Path

from checker import PipeSystem, RaftAdapter

ROOT = Path(__file__).parents[5]
raft = RaftAdapter(lambda names: PipeSystem([sys.executable, __file__, *names]), events={"restart": None})


def answer(request, servers, names):
    from examples import small_raft

    if request.get("drop"):
        servers.pop(request["id"], None)
        return {}
    event, sends = request["event"], []
    if event["name"] == "start":
        servers[request["id"]] = small_raft.Server(event["node"], names, None)
    server = servers[request["id"]]
    server.save, server.send = lambda: None, lambda to, message: sends.append({"to": to, "message": message})
    if event["name"] == "message":
        server.receive(event["from"], event["message"])
    elif event["name"] == "tick":
        server.tick()
    elif event["name"] == "command":
        server.propose(event["number"])
    return json.loads(json.dumps({"state": small_raft.server(server), "sends": sends}))  # a copy of the log


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    servers, events = {}, [{"name": "tick"}, {"name": "command", "numbered": True}]
    print(json.dumps({"version": 2, "nodes": sys.argv[1:], "partial": True, "events": events}), flush=True)
    for line in sys.stdin:
        print(json.dumps([answer(request, servers, sys.argv[1:]) for request in json.loads(line)]), flush=True)
