"""The base protocol and the lifecycle of the Language Server Protocol. pygls handles each message that passes here.

pygls's own loop leaves a request unanswered if it is malformed or comes after `shutdown`, so the editor would wait for
ever. It also serves requests before `initialize`, and loses the exit code.
"""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from typing import Any, BinaryIO

from lsprotocol import types as lsp
from pygls.exceptions import JsonRpcException
from pygls.io_ import StdoutWriter
from pygls.lsp.server import LanguageServer

from checker.errors import UsageError


def serve(server: LanguageServer, incoming: BinaryIO, outgoing: BinaryIO) -> int:
    """Let *server* answer the editor until it sends `exit` or goes away. Return the exit code."""
    with suppress(BrokenPipeError):
        return asyncio.run(_Connection(server, outgoing).listen(incoming))
    return 0


def _read_content(incoming: BinaryIO) -> bytes | None:
    """Return the content of the next message, or None at the end of the stream."""
    fields: dict[bytes, bytes] = {}
    while line := incoming.readline():
        if line.strip():
            name, _, value = line.partition(b":")
            fields[name.strip().lower()] = value.strip()
        elif fields:
            break
    else:
        return None
    length = fields.get(b"content-length", b"")
    if not length.isdigit() or len(length) > 9:
        raise UsageError(
            "a message has no valid Content-Length: `raftframe lsp` is for editors (raftframe help editors)"
        )
    content = incoming.read(int(length))
    return content if len(content) == int(length) else None


class _Connection:
    """The connection to one editor."""

    def __init__(self, server: LanguageServer, outgoing: BinaryIO) -> None:
        self._protocol, self._writer = server.protocol, StdoutWriter(outgoing)
        self._protocol.set_writer(self._writer)
        self._is_initialized = self._is_shut_down = False

    async def listen(self, incoming: BinaryIO) -> int:
        while (content := await asyncio.to_thread(_read_content, incoming)) is not None:
            try:
                message = json.loads(content)
            except (ValueError, RecursionError):
                self._refuse(None, lsp.ErrorCodes.ParseError, "the message is not JSON")
                continue
            if not _is_well_formed(message):
                number = message.get("id") if isinstance(message, dict) and "method" in message else None
                self._refuse(number, lsp.ErrorCodes.InvalidRequest, "the message is not one of JSON-RPC 2.0")
            elif message.get("method") == lsp.EXIT:
                return 0 if self._is_shut_down else 1
            elif (refusal := self._pass_on(message)) and "id" in message and "method" in message:
                self._refuse(message["id"], *refusal)
        return 0

    def _pass_on(self, message: dict[str, Any]) -> tuple[lsp.ErrorCodes, str] | None:  # Any: JSON
        """Give *message* to pygls, or return why not."""
        method = message.get("method")
        if self._is_shut_down:
            return lsp.ErrorCodes.InvalidRequest, "the server has shut down: only `exit` may follow"
        if not self._is_initialized and method != lsp.INITIALIZE:
            return lsp.ErrorCodes.ServerNotInitialized, "the first request must be `initialize`"
        if self._is_initialized and method == lsp.INITIALIZE:
            return lsp.ErrorCodes.InvalidRequest, "`initialize` may come only once"
        if method is not None and method not in lsp.METHOD_TO_TYPES:
            return lsp.ErrorCodes.MethodNotFound, f"there is no method {method}"
        try:
            structured = self._protocol.structure_message(message)
        except JsonRpcException:
            return lsp.ErrorCodes.InvalidParams, f"the parameters do not fit {method}"
        self._protocol.handle_message(structured)
        self._is_initialized, self._is_shut_down = True, method == lsp.SHUTDOWN
        return None

    def _refuse(self, number: object, code: lsp.ErrorCodes, reason: str) -> None:
        error = {"code": code.value, "message": reason}
        content = json.dumps({"jsonrpc": "2.0", "id": number if type(number) in (int, str) else None, "error": error})
        self._writer.write(f"Content-Length: {len(content)}\r\n\r\n{content}".encode())


def _is_well_formed(message: object) -> bool:
    """Check whether *message* is a request, a notification or a response."""
    if not isinstance(message, dict) or message.get("jsonrpc") != "2.0":
        return False
    if "method" not in message:
        return "id" in message and ("result" in message or "error" in message)
    return isinstance(message["method"], str) and type(message.get("id", 0)) in (int, str)
