"""A semi-synchronous replicated log.

    logd.py primary REPLICA...
    logd.py replica

The primary reads one record from each line of stdin. It acknowledges a record when one replica has stored it too.
"""

import json
import os
import socket
import sys
import threading
import time
from pathlib import Path

PORT = 5400
TIMEOUT_S = 2
RETRY_S = 0.5
PATH = Path("records.log")

changed = threading.Condition()
records = PATH.read_text().split("\n")[:-1] if PATH.exists() else []  # a crash can tear the last one
acknowledged = []


def write_lines(path, mode, lines):
    try:
        with path.open(mode) as file:
            file.write("".join(line + "\n" for line in lines))
            file.flush()
            os.fsync(file.fileno())
    except OSError:
        os._exit(1)


def recover():
    """Rewrite the log, because the last process may have died before it synced."""
    write_lines(PATH.with_suffix(".new"), "w", records)
    PATH.with_suffix(".new").replace(PATH)
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def send(connection, **message):
    connection.sendall(json.dumps(message).encode() + b"\n")


def receive(reader):
    line = reader.readline()
    if not line.endswith(b"\n"):
        raise ConnectionError("the peer closed the connection")
    return json.loads(line)


def ship(connection):
    with connection.makefile("rb") as reader:
        send(connection, type="hello", start=0, records=[])
        while True:
            stored = receive(reader)["length"]
            with changed:
                acknowledged.extend(records[len(acknowledged) : stored])
                while len(records) <= stored:
                    changed.wait()
                batch = records[stored:]
            send(connection, type="batch", start=stored, records=batch)


def keep_shipping(replica):
    while True:
        try:
            with socket.create_connection((replica, PORT), TIMEOUT_S) as connection:
                ship(connection)
        except OSError:
            time.sleep(RETRY_S)


def run_primary(replicas):
    for replica in replicas:
        threading.Thread(target=keep_shipping, args=(replica,), daemon=True).start()
    for line in sys.stdin:
        record = line.strip()
        write_lines(PATH, "a", [record])
        with changed:
            records.append(record)
            changed.notify_all()


def serve(connection):
    with connection, connection.makefile("rb") as reader:
        try:
            while True:
                message = receive(reader)
                with changed:
                    new = message["records"][len(records) - message["start"] :]
                    if new:
                        write_lines(PATH, "a", new)
                        records.extend(new)
                    length = len(records)
                send(connection, type="stored", length=length)
        except OSError:
            return


def run_replica():
    with socket.create_server(("", PORT)) as listener:
        while True:
            connection, _ = listener.accept()
            threading.Thread(target=serve, args=(connection,), daemon=True).start()


if __name__ == "__main__":
    recover()
    if sys.argv[1] == "primary":
        run_primary(sys.argv[2:])
    else:
        run_replica()
