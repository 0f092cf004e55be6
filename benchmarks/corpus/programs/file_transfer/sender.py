"""Send the files whose names come on stdin over UDP, one chunk at a time: sender.py HOST PORT."""

import json
import socket
import sys
from pathlib import Path

CHUNK = 16
delivered = []


def exchange(connection, address, chunk):
    """Send a chunk until the receiver answers, and return how much of the file it has."""
    while True:
        connection.sendto(json.dumps(chunk).encode(), address)
        try:
            while True:
                ack = json.loads(connection.recv(2048))
                if ack["name"] == chunk["name"] and ack["offset"] == chunk["offset"]:
                    return ack["have"]
        except TimeoutError:
            continue


def send_file(connection, address, name):
    data, offset = Path(name).read_bytes(), 0
    while offset < len(data):
        text = data[offset : offset + CHUNK].hex()
        chunk = {"type": "chunk", "name": name, "size": len(data), "offset": offset, "data": text}
        offset = exchange(connection, address, chunk)
    delivered.append(name)


if __name__ == "__main__":
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.settimeout(1)
        for line in sys.stdin:
            send_file(udp, (sys.argv[1], int(sys.argv[2])), line.strip())
