"""A single-threaded server of thumbnails on selectors, and a blocking client with a pool of connections."""

import queue
import selectors
import socket
import struct
import sys
import zlib

HEADER = struct.Struct("!I")


def thumbnail(number):
    """Most thumbnails are small. Each third one has 150 kB."""
    return (b"%09d\n" % number) * (15_000 if number % 3 == 0 else 40)


class Peer:
    def __init__(self, selector, sock):
        self.selector, self.sock = selector, sock
        self.incoming, self.outgoing = bytearray(), bytearray()
        sock.setblocking(False)
        selector.register(sock, selectors.EVENT_READ, self.on_ready)

    def on_ready(self, mask):
        try:
            if mask & selectors.EVENT_READ and not self.read():
                self.close()
                return
            self.write()
        except OSError:
            self.close()

    def read(self):
        try:
            data = self.sock.recv(4096)
        except BlockingIOError:
            return True
        self.incoming += data
        while len(self.incoming) >= HEADER.size:
            (number,) = HEADER.unpack_from(self.incoming)
            del self.incoming[: HEADER.size]
            body = thumbnail(number)
            self.outgoing += HEADER.pack(len(body)) + body
        return bool(data)

    def write(self):
        if self.outgoing:
            try:
                sent = self.sock.send(self.outgoing)
            except BlockingIOError:
                sent = 0
            del self.outgoing[:sent]
        events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self.outgoing else 0)
        self.selector.modify(self.sock, events, self.on_ready)

    def close(self):
        self.selector.unregister(self.sock)
        self.sock.close()


def serve(port):
    selector = selectors.DefaultSelector()
    listener = socket.create_server(("", port))
    listener.setblocking(False)

    def accept(_mask):
        try:  # noqa: SIM105
            Peer(selector, listener.accept()[0])
        except (BlockingIOError, ConnectionAbortedError):
            pass

    selector.register(listener, selectors.EVENT_READ, accept)
    while True:
        for key, mask in selector.select():
            key.data(mask)


def receive(sock, size):
    data = bytearray()
    while len(data) < size:
        piece = sock.recv(size - len(data))
        if not piece:
            raise ConnectionError("the server has closed the connection")
        data += piece
    return bytes(data)


class Client:
    def __init__(self, host, port):
        self.address, self.idle = (host, port), queue.LifoQueue()

    def checksum(self, number):
        try:
            sock = self.idle.get_nowait()
        except queue.Empty:
            sock = socket.create_connection(self.address, timeout=5)
        try:
            sock.sendall(HEADER.pack(number))
            (size,) = HEADER.unpack(receive(sock, HEADER.size))
            body = receive(sock, size)
        except OSError:
            sock.close()
            raise
        self.idle.put(sock)
        return zlib.crc32(body)


if __name__ == "__main__":
    serve(int(sys.argv[1]))
