"""A threaded server of length-prefixed reports, and its client."""

import contextlib
import socket
import struct
import threading

PORT = 7000


def render(number: int) -> bytes:
    return b"".join(b"report %d, row %d\n" % (number, row) for row in range(200))


def read_exactly(connection: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        piece = connection.recv(size - len(data))
        if not piece:
            raise ConnectionError("closed in the middle of a frame")
        data += piece
    return data


def answer(connection: socket.socket) -> None:
    with connection, contextlib.suppress(OSError):
        connection.settimeout(5)
        (number,) = struct.unpack("!I", read_exactly(connection, 4))
        body = render(number)
        connection.sendall(struct.pack("!I", len(body)) + body)


def serve() -> None:
    with socket.create_server(("", PORT)) as listener:
        while True:
            connection, _ = listener.accept()
            threading.Thread(target=answer, args=(connection,), daemon=True).start()


def fetch(host: str, number: int) -> bytes:
    with socket.create_connection((host, PORT), timeout=5) as connection:
        connection.sendall(struct.pack("!I", number))
        (size,) = struct.unpack("!I", read_exactly(connection, 4))
        return read_exactly(connection, size)
