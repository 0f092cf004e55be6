"""The small Raft as a program behind a pipe. Run as a script, this file is that program."""

import json
import sys
from pathlib import Path

from checker import PipeSystem, RaftAdapter

ROOT = Path(__file__).parents[5]
raft = RaftAdapter(lambda names: PipeSystem([sys.executable, __file__, *names]), events={"restart": None})
pausing = RaftAdapter(
    lambda names: PipeSystem([sys.executable, __file__, "--pauses", *names]), events={"restart": None}
)
PAUSES = "--pauses" in sys.argv  # each message then waits for the next one, or for the event `resume`


def answer(request, servers, names):
    from examples import small_raft

    if request.get("drop"):
        servers.pop(request["id"], None)
        return {}
    event, sends = request["event"], []
    if event["name"] == "start":
        servers[request["id"]] = small_raft.Server(event["node"], names, None)
        servers[request["id"]].inbox = []
    server = servers[request["id"]]
    server.save, server.send = lambda: None, lambda to, message: sends.append({"to": to, "message": message})
    if event["name"] in ("message", "resume"):
        was_paused = bool(server.inbox)
        server.inbox += [(event["from"], event["message"])] if event["name"] == "message" else []
        while server.inbox and (was_paused or not PAUSES):
            server.receive(*server.inbox.pop(0))
    elif event["name"] == "tick":
        server.tick()
    elif event["name"] == "command":
        server.propose(event["number"])
    state = small_raft.server(server) | ({"paused_tasks": len(server.inbox)} if PAUSES else {})
    return json.loads(json.dumps({"state": state, "sends": sends}))  # a copy of the log


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    servers, events = {}, [{"name": "tick"}, {"name": "command", "numbered": True}]
    events += [{"name": "resume", "budget": None, "if": "paused_tasks"}] * PAUSES
    names = sys.argv[1 + PAUSES :]
    print(json.dumps({"version": 2, "nodes": names, "partial": True, "events": events}), flush=True)
    for line in sys.stdin:
        print(json.dumps([answer(request, servers, names) for request in json.loads(line)]), flush=True)
