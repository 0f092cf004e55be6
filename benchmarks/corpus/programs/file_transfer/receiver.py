"""Receive files over UDP, and resume them after a restart: receiver.py PORT."""

import hashlib
import json
import os
import socket
import sys
from pathlib import Path

checksums = {}


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def publish(path):
    sync(".")
    checksums[path.stem] = hashlib.sha256(path.read_bytes()).hexdigest()


def receive(chunk):
    """Store a chunk, and return how much of its file is here."""
    name = chunk["name"]
    if name in checksums:
        return chunk["size"]
    partial = Path(name + ".part")
    data = partial.read_bytes() if partial.exists() else b""
    if chunk["offset"] == len(data):
        payload = bytes.fromhex(chunk["data"])
        with partial.open("ab") as file:
            file.write(payload)
        data += payload
    if len(data) >= chunk["size"]:
        complete = Path(name + ".tmp")
        complete.write_bytes(data)
        sync(complete)
        publish(complete.replace(name + ".done"))
        partial.unlink()
    return len(data)


if __name__ == "__main__":
    for done in sorted(Path().glob("*.done")):
        publish(done)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind(("0.0.0.0", int(sys.argv[1])))
        while True:
            datagram, address = udp.recvfrom(2048)
            request = json.loads(datagram)
            ack = {"type": "ack", "name": request["name"], "offset": request["offset"], "have": receive(request)}
            udp.sendto(json.dumps(ack).encode(), address)
