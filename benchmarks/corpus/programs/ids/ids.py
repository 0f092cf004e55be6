"""Unique numbers by hi/lo: an HTTP server hands out blocks, and each front end uses up its block."""

import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from disk import load, save

BLOCK = 2


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            body = str(self.server.allocator.allocate()).encode()
        except OSError:
            self.send_error(503)
            return
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        pass


class Allocator:
    def __init__(self):
        self.high, self.lock = load("high", 0), threading.Lock()
        self.server = ThreadingHTTPServer(("0.0.0.0", 8000), Handler)
        self.server.allocator = self
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def allocate(self):
        with self.lock:
            first = self.high
            save("high", first + BLOCK)
            self.high = first + BLOCK
        return first


class Front:
    def __init__(self):
        self.next, self.end, self.lock = 0, 0, threading.Lock()

    def generate(self):
        with self.lock:
            if self.next == self.end:
                with urllib.request.urlopen("http://allocator:8000/block", data=b"", timeout=2) as response:
                    self.next = int(response.read())
                self.end = self.next + BLOCK
            self.next += 1
            return self.next - 1
