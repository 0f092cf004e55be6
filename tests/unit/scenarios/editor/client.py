"""An editor for tests: pygls's client, which talks to a real `raftframe lsp` through its standard input and output."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Any

from lsprotocol import types as lsp
from pygls.lsp.client import LanguageClient

PATIENCE_S = 120
WHOLE = lsp.Range(lsp.Position(0, 0), lsp.Position(10_000, 0))


class Editor:
    """Has one file open at a time. Each method waits for its answer."""

    def __init__(self, options: object = None) -> None:
        self.loop = asyncio.new_event_loop()
        self.client = LanguageClient("editor", "1")
        self.messages: list[str] = []
        self.shown: list[str] = []
        self.uri, self._version = "", 0
        self._published: asyncio.Queue[lsp.PublishDiagnosticsParams] = asyncio.Queue()
        self.client.feature(lsp.TEXT_DOCUMENT_PUBLISH_DIAGNOSTICS)(lambda params: self._published.put_nowait(params))
        self.client.feature(lsp.WINDOW_SHOW_MESSAGE)(lambda params: self.messages.append(params.message))
        self.client.feature(lsp.WINDOW_LOG_MESSAGE)(lambda params: self.messages.append(params.message))
        self.client.feature(lsp.WINDOW_SHOW_DOCUMENT)(
            lambda params: self.shown.append(params.uri) or lsp.ShowDocumentResult(success=True)
        )
        self.wait(self.client.start_io(sys.executable, "-c", "import raftframe_entry as it; it.main()", "lsp"))
        window = lsp.WindowClientCapabilities(show_document=lsp.ShowDocumentClientCapabilities(support=True))
        edits = lsp.ClientCodeActionLiteralOptions(lsp.ClientCodeActionKindOptions(["quickfix"]))
        actions = lsp.CodeActionClientCapabilities(code_action_literal_support=edits)
        able = lsp.ClientCapabilities(
            window=window, text_document=lsp.TextDocumentClientCapabilities(code_action=actions)
        )
        self.wait(self.client.initialize_async(lsp.InitializeParams(able, initialization_options=options)))
        self.client.initialized(lsp.InitializedParams())

    def wait(self, answer: Any) -> Any:
        return self.loop.run_until_complete(asyncio.wait_for(answer, PATIENCE_S))

    def close(self) -> None:
        self.wait(self.client.shutdown_async(None))
        self.client.exit(None)
        self.wait(self.client.stop())
        self.loop.close()

    def open(self, file: Path, text: str) -> list[lsp.Diagnostic]:
        """Save *text* as *file*, and open it instead of the last one."""
        if self.uri:
            self.client.text_document_did_close(lsp.DidCloseTextDocumentParams(lsp.TextDocumentIdentifier(self.uri)))
        file.write_bytes(text.encode())
        self.uri, self._version = file.as_uri(), self._version + 1
        item = lsp.TextDocumentItem(self.uri, "scenario", self._version, text)
        self.client.text_document_did_open(lsp.DidOpenTextDocumentParams(item))
        return self.diagnostics()

    def change(self, text: str) -> list[lsp.Diagnostic]:
        """Replace the text, without saving it."""
        self._version += 1
        document = lsp.VersionedTextDocumentIdentifier(self._version, self.uri)
        changes = [lsp.TextDocumentContentChangeWholeDocument(text)]
        self.client.text_document_did_change(lsp.DidChangeTextDocumentParams(document, changes))
        return self.diagnostics()

    def diagnostics(self) -> list[lsp.Diagnostic]:
        """Return the latest diagnostics of the present text."""
        while True:
            published = self.wait(self._published.get())
            if (published.uri, published.version) == (self.uri, self._version) and self._published.empty():
                return [*published.diagnostics]

    def ask(self, method: str, **params: Any) -> Any:
        """Send the request `textDocument/METHOD`."""

        async def request() -> Any:
            kind = lsp.METHOD_TO_TYPES[f"textDocument/{method}"][2]
            given = kind(text_document=lsp.TextDocumentIdentifier(self.uri), **params)
            return await self.client.protocol.send_request_async(f"textDocument/{method}", given)

        return self.wait(request())

    def execute(self, command: lsp.Command) -> Any:
        params = lsp.ExecuteCommandParams(command.command, command.arguments)
        return self.wait(self.client.workspace_execute_command_async(params))

    def lens(self, title: str, number: int = 0) -> lsp.Command:
        return [lens.command for lens in self.ask("codeLens") if lens.command.title == title][number]

    def hints(self) -> dict[int, str]:
        """Return the inlay hints by line, from 1."""
        return {hint.position.line + 1: hint.label for hint in self.ask("inlayHint", range=WHOLE)}
