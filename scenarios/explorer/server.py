"""The server of the explorer: a few fixed files, and one address that answers questions in JSON.

It listens on 127.0.0.1 only. Other pages in the same browser can send requests there too, so each question must have
the token, which only the address that was opened has, and the `Host` and `Origin` of this server.
"""

from __future__ import annotations

import json
import secrets
import threading
from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Final

import checker.views
from checker.errors import CheckerError
from scenarios.explorer.explorer import Explorer

ADDRESS: Final = "127.0.0.1"
TOKEN_HEADER: Final = "X-Raftframe-Token"
MOST_BYTES: Final = 1_000_000  # of one question
POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:;"
    " base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
_OWN: Final = Path(__file__).with_name("page")
_SHARED: Final = Path(checker.views.__file__).with_name("page")
_TYPES: Final = {".html": "text/html", ".js": "text/javascript", ".css": "text/css"}
FILES: Final[Mapping[str, Path]] = {
    "/": _OWN / "explorer.html",
    **{f"/{file.name}": file for file in _OWN.iterdir()},
    **{f"/{name}": _SHARED / name for name in ("cluster.js", "cluster.css", "preact.js")},
}


class ExplorerServer(ThreadingHTTPServer):
    """Serves one explorer. Each connection has a thread, because browsers keep them open; questions take turns."""

    daemon_threads = True

    def __init__(self, explorer: Explorer, port: int = 0) -> None:
        """Listen on *port* (0: a free one)."""
        super().__init__((ADDRESS, port), _Handler)
        self.explorer = explorer
        self.token = secrets.token_urlsafe(16)
        self.turn = threading.Lock()

    @property
    def origin(self) -> str:
        """The address without the token."""
        return f"http://{ADDRESS}:{self.server_port}"

    @property
    def address(self) -> str:
        """The address to open. A browser never sends the part behind `#`."""
        return f"{self.origin}/#{self.token}"


class _Handler(BaseHTTPRequestHandler):
    """Answers one request."""

    server: ExplorerServer
    protocol_version = "HTTP/1.1"
    timeout = 60  # seconds, after which an idle connection ends

    def handle(self) -> None:
        """Answer the requests of one connection."""
        with suppress(ConnectionError):  # the page was closed meanwhile
            super().handle()

    def do_GET(self) -> None:
        """Send one of the fixed files."""
        file = FILES.get(self.path)
        if not self._is_from_here():
            self._refuse()
        elif file is None:
            self._send(HTTPStatus.NOT_FOUND, b"", "text/plain")
        else:
            self._send(HTTPStatus.OK, file.read_bytes(), _TYPES[file.suffix])

    def do_POST(self) -> None:
        """Answer a question."""
        token = self.headers.get(TOKEN_HEADER, "")
        length = self.headers.get("Content-Length", "")
        known = secrets.compare_digest(token.encode(), self.server.token.encode())
        if not (known and self._is_from_here() and length.isdecimal() and int(length) <= MOST_BYTES):
            self._refuse()
            return
        status, answer = self._answer(self.rfile.read(int(length)))
        self._send(status, json.dumps(answer).encode(), "application/json")

    def _answer(self, body: bytes) -> tuple[HTTPStatus, Mapping[str, Any]]:
        try:
            with self.server.turn:
                return HTTPStatus.OK, self.server.explorer.answer(json.loads(body))
        except CheckerError as error:
            return HTTPStatus.OK, {"error": str(error)}  # a wrong line is an answer; browsers log other codes
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            return HTTPStatus.BAD_REQUEST, {"error": f"invalid request: {error!r}"}

    def _is_from_here(self) -> bool:
        """Check that no other page sent the request, and that no other name leads to this server."""
        origin = self.headers.get("Origin", self.server.origin)
        return self.headers.get("Host") == f"{ADDRESS}:{self.server.server_port}" and origin == self.server.origin

    def _refuse(self) -> None:
        self.close_connection = True  # the body of the request was not read
        self._send(HTTPStatus.FORBIDDEN, b"", "text/plain")

    def _send(self, status: HTTPStatus, body: bytes, kind: str) -> None:
        self.send_response(status)
        for name, value in (
            ("Content-Type", f"{kind}; charset=utf-8"),
            ("Content-Length", str(len(body))),
            ("Content-Security-Policy", POLICY),
            ("X-Content-Type-Options", "nosniff"),
            ("Referrer-Policy", "no-referrer"),
            ("Cache-Control", "no-store"),
        ):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        """Print nothing: the terminal is for the user."""
