"""A small settings server: one JSON request per line, one thread per connection."""

import json
import logging
import os
import signal
import socket
import sys
import threading

log = logging.getLogger("settingsd")


class Store:
    def __init__(self, folder):
        self.folder = folder
        self.path = os.path.join(folder, "settings.json")
        self.lock = threading.Lock()
        try:
            with open(self.path) as f:
                self.data = json.load(f)
        except FileNotFoundError:
            self.data = {}
        self.sync_folder()  # the last process may have died just after its rename

    def sync_folder(self):
        fd = os.open(self.folder, os.O_RDONLY)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def save(self, data):
        tmp = self.path + ".tmp"
        try:
            with open(tmp, "w") as f:
                json.dump(data, f)
                f.flush()
                os.fsync(f.fileno())
            os.replace(tmp, self.path)
            self.sync_folder()
        except OSError:
            log.exception("cannot save; stopping")
            os._exit(1)
        self.data = data

    def get(self, key):
        with self.lock:
            return self.data.get(key)

    def put(self, key, value):
        with self.lock:
            self.save({**self.data, key: value})

    def cas(self, key, old, new):
        with self.lock:
            if self.data.get(key) != old:
                return False
            self.save({**self.data, key: new})
            return True


class Server:
    def __init__(self, store, port, max_clients=2):
        self.store = store
        self.slots = threading.BoundedSemaphore(max_clients)
        self.stopping = False
        self.workers = []
        self.listener = socket.create_server(("0.0.0.0", port))
        self.listener.settimeout(1.0)

    def serve(self):
        while not self.stopping:
            try:
                conn, _ = self.listener.accept()
            except TimeoutError:
                continue
            worker = threading.Thread(target=self.handle, args=(conn,))
            worker.start()
            self.workers = [w for w in self.workers if w.is_alive()] + [worker]
        self.listener.close()
        for worker in self.workers:
            worker.join()

    def handle(self, conn):
        self.slots.acquire()
        try:
            conn.settimeout(3.0)
            with conn.makefile("rb") as f:
                line = f.readline()
            if line.endswith(b"\n"):
                op, *args = json.loads(line)
                result = {"get": self.store.get, "put": self.store.put, "cas": self.store.cas}[op](*args)
                conn.sendall(json.dumps({"result": result}).encode() + b"\n")
        except OSError as e:
            log.info("client went away: %s", e)
        finally:
            conn.close()
            self.slots.release()

    def stop(self, *_):
        self.stopping = True


def call(host, port, *request):
    with socket.create_connection((host, port), timeout=5) as s:
        s.sendall(json.dumps(request).encode() + b"\n")
        with s.makefile("rb") as f:
            line = f.readline()
    if not line.endswith(b"\n"):
        raise ConnectionError("no answer")
    return json.loads(line)["result"]


if __name__ == "__main__":
    server = Server(Store("."), int(sys.argv[1]))
    signal.signal(signal.SIGTERM, server.stop)
    server.serve()
