"""The source of a Raft server that starts from a command line."""

import inspect

from examples.small_raft import Server
from tests.unit.checker.raft.adapter.ordinary_rafts import GreetsUntilAnswered

NODE = f"""from __future__ import annotations
import json, os, socket, sys
from pathlib import Path
ELECTION_TICKS, HEARTBEAT_TICKS = 3, 1
{inspect.getsource(Server)}
def main(port, *ports):
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("127.0.0.1", int(port)))
    udp.settimeout(0.1)
    send = lambda peer, message: udp.sendto(json.dumps(message).encode(), ("127.0.0.1", int(peer)))
    server = Server(port, ports or Path("ports.txt").read_text().split(), send)
    while True:
        try:
            data, (_, sender) = udp.recvfrom(9999)
            server.receive(str(sender), json.loads(data))
        except TimeoutError:
            server.tick()
main(*sys.argv[1:])
"""
GREETING_NODE = NODE.replace("def main", f"{inspect.getsource(GreetsUntilAnswered)}def main").replace(
    "server = Server(", "server = GreetsUntilAnswered("
)
