"""The small Raft as a program behind a pipe. Run as a script, this file is that program."""

import json
import sys
from pathlib import Path

from checker import PipeSystem, RaftAdapter

ROOT = Path(__file__).parents[5]
raft = RaftAdapter(lambda names: PipeSystem([sys.executable, __file__, *names]), events={"restart": None})


def answer(request, names):
    from examples import small_raft

    sends = []
    server = small_raft.Server(request["node"], names, lambda to, message: sends.append({"to": to, "message": message}))
    server.save = lambda: None
    for event in request["events"][1:]:
        sends.clear()
        if event["name"] == "message":
            server.receive(event["from"], event["message"])
        elif event["name"] == "tick":
            server.tick()
        else:
            server.propose(event["number"])
    return {"state": small_raft.server(server), "sends": sends}


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    events = [{"name": "tick"}, {"name": "command", "numbered": True}]
    print(json.dumps({"nodes": sys.argv[1:], "partial": True, "events": events}), flush=True)
    for line in sys.stdin:
        print(json.dumps(answer(json.loads(line), sys.argv[1:])), flush=True)
