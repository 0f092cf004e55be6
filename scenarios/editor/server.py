"""The language server: translates between the Language Server Protocol and the other modules of this package."""

from __future__ import annotations

import asyncio
import importlib.metadata
import json
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from attrs import define, field
from lsprotocol import types as lsp
from pygls.lsp.server import LanguageServer
from pygls.uris import from_fs_path, to_fs_path

from scenarios.editor import navigation
from scenarios.editor.completion import SystemWords, WordKind, completions
from scenarios.editor.document import EditorProblem, ScenarioDocument, reader_of
from scenarios.editor.syntax import TokenKind, tokens_of_line
from scenarios.language.formatter import format_text
from scenarios.language.project import project_of
from scenarios.language.terms import Span

RUN: Final = "raftframe.run"  # arguments: the URI
EXPLORE: Final = "raftframe.explore"  # arguments: the URI, and the last line to run, from 1
STOP: Final = "raftframe.stop"  # arguments: the URI
PAUSE_S: Final = 0.03  # after a change, so that a burst of them is checked once
LARGEST_ANSWER: Final = 1 << 28  # bytes

_COMPLETIONS: Final[dict[WordKind, lsp.CompletionItemKind]] = {
    "verb": lsp.CompletionItemKind.Keyword,
    "header": lsp.CompletionItemKind.Property,
    "server": lsp.CompletionItemKind.Constant,
    "field": lsp.CompletionItemKind.Field,
    "message": lsp.CompletionItemKind.Class,
    "variable": lsp.CompletionItemKind.Variable,
    "define": lsp.CompletionItemKind.Function,
    "word": lsp.CompletionItemKind.EnumMember,
}
_SEMANTIC: Final[dict[TokenKind, str]] = {
    "comment": "comment",
    "header": "macro",
    "title": "string",
    "verb": "function",
    "keyword": "keyword",
    "string": "string",
    "variable": "parameter",
    "field": "property",
    "type": "type",
    "server": "variable",
    "constant": "enumMember",
    "number": "number",
    "operator": "operator",
}
_LEGEND: Final = [*dict.fromkeys(_SEMANTIC.values())]


@define
class _OpenFile:
    """An open file. *result* is the worker's answer for its present text; *workers* are by command."""

    document: ScenarioDocument
    result: dict[str, Any] | None = None  # Any: JSON
    words: SystemWords = field(factory=SystemWords)
    workers: dict[str, asyncio.subprocess.Process] = field(factory=dict)
    is_running: bool = False

    def problems(self) -> list[EditorProblem]:
        """Return the mistakes in the text, and the failures of the run."""
        failures = [
            EditorProblem(Span(**one["span"]), one["text"], one["is_error"], one["origin"] and Span(**one["origin"]))
            for one in (self.result["problems"] if self.result else ())
        ]
        mistakes = self.document.problems()
        known = {(one.span, one.text) for one in mistakes}
        return mistakes + [one for one in failures if (one.span, one.text) not in known]

    def hints(self) -> list[tuple[int, str, str | None]]:
        """Return the verdict of the run and its states: each with a line, a short text and details."""
        return [] if self.result is None else [(1, self.result["summary"], None), *self.result["hints"]]

    def stop(self, *commands: str) -> None:
        """End the workers of *commands*."""
        for worker in filter(None, (self.workers.pop(command, None) for command in commands)):
            with suppress(ProcessLookupError):
                worker.kill()
        self.is_running = self.is_running and RUN not in commands


class ScenarioServer(LanguageServer):
    """Serves scenario files."""

    def __init__(self) -> None:
        super().__init__("raftframe", importlib.metadata.version("raftframe"), lsp.TextDocumentSyncKind.Full)
        self._files: dict[str, _OpenFile] = {}
        self._has_inlay_hints = True  # Helix asks for new ones only after an edit, so it gets diagnostics instead
        self._checking: asyncio.TimerHandle | None = None
        self._offer(lsp.TEXT_DOCUMENT_DID_OPEN, self._on_change)
        self._offer(lsp.TEXT_DOCUMENT_DID_CHANGE, self._on_change)
        self._offer(lsp.TEXT_DOCUMENT_DID_CLOSE, self._on_close)
        self._offer(lsp.TEXT_DOCUMENT_COMPLETION, self._complete, lsp.CompletionOptions(trigger_characters=[".", "$"]))
        self._offer(lsp.TEXT_DOCUMENT_HOVER, self._hover)
        self._offer(lsp.TEXT_DOCUMENT_DEFINITION, self._definition)
        self._offer(lsp.TEXT_DOCUMENT_FORMATTING, self._format)
        self._offer(lsp.TEXT_DOCUMENT_CODE_LENS, self._lenses)
        self._offer(lsp.TEXT_DOCUMENT_CODE_ACTION, self._actions)
        self._offer(lsp.TEXT_DOCUMENT_INLAY_HINT, self._hints)
        self._offer(lsp.TEXT_DOCUMENT_SEMANTIC_TOKENS_FULL, self._tokens, lsp.SemanticTokensLegend(_LEGEND, []))

        @self.feature(lsp.INITIALIZE)
        def initialize(params: lsp.InitializeParams) -> None:
            options = params.initialization_options
            self._has_inlay_hints = not (isinstance(options, dict) and options.get("states") == "diagnostics")

        @self.command(RUN)
        async def run(uri: str) -> str | None:
            return await self._run(uri)

        @self.command(EXPLORE)
        async def explore(uri: str, line: int) -> str | None:
            return await self._explore(uri, line)

        @self.command(STOP)
        def stop(uri: str) -> None:
            self._file(uri).stop(RUN, EXPLORE)
            self._show_changes()

    def _offer(self, method: str, handler: Callable[[str, Any], object], options: object = None) -> None:
        """Let *handler* answer *method*. It gets the URI of the document and the parameters."""
        self.feature(method, options)(lambda params: handler(params.text_document.uri, params))

    # --- documents ----------------------------------------------------------------------------------------------------

    def _file(self, uri: str) -> _OpenFile:
        if uri not in self._files:
            self._files[uri] = _OpenFile(self._read(uri))
        return self._files[uri]

    def _texts(self) -> dict[str, str]:
        return {_path_of(uri).as_posix(): one.source for uri, one in self.workspace.text_documents.items()}

    def _read(self, uri: str) -> ScenarioDocument:
        return ScenarioDocument(_path_of(uri), self.workspace.get_text_document(uri).source, reader_of(self._texts()))

    def _on_change(self, uri: str, params: object) -> None:
        """Forget the runs of the file, and of those that may use it: their states would be wrong."""
        self._file(uri)
        for other, file in self._files.items():
            if other == uri or any(line.lstrip().startswith("use") for line in file.document.lines):
                document = self._read(other)
                if document.text != file.document.text or (other != uri and _is_edited(params)):
                    file.result = None
                    file.stop(RUN)
                file.document = document
        if self._checking is not None:
            self._checking.cancel()
        self._checking = asyncio.get_running_loop().call_later(PAUSE_S, self._show_changes)

    def _on_close(self, uri: str, _params: object) -> None:
        if uri in self._files:
            self._files.pop(uri).stop(RUN, EXPLORE)
        self.text_document_publish_diagnostics(lsp.PublishDiagnosticsParams(uri, []))

    def _show_changes(self) -> None:
        for uri, file in self._files.items():
            found = [self._diagnostic(file.document, problem) for problem in file.problems()]
            for line, text, _ in () if self._has_inlay_hints else file.hints():
                end = self._range(file.document, Span("", line, len(file.document.line(line)) + 1, 0))
                found.append(lsp.Diagnostic(end, text, lsp.DiagnosticSeverity.Hint, source="raftframe"))
            version = self.workspace.get_text_document(uri).version
            self.text_document_publish_diagnostics(lsp.PublishDiagnosticsParams(uri, found, version))
        able = self.client_capabilities.workspace or lsp.WorkspaceClientCapabilities()
        if able.inlay_hint is not None and able.inlay_hint.refresh_support:
            self.workspace_inlay_hint_refresh(None)
        if able.code_lens is not None and able.code_lens.refresh_support:
            self.workspace_code_lens_refresh(None)

    def _diagnostic(self, document: ScenarioDocument, problem: EditorProblem) -> lsp.Diagnostic:
        origin = [lsp.DiagnosticRelatedInformation(self._location(problem.origin), "here")] if problem.origin else None
        severity = lsp.DiagnosticSeverity.Error if problem.is_error else lsp.DiagnosticSeverity.Warning
        place = self._range(document, problem.span)
        return lsp.Diagnostic(place, problem.text, severity, source="raftframe", related_information=origin)

    # --- places: the protocol counts from 0, and in the units of an encoding ------------------------------------------

    def _units(self, text: str) -> int:
        return len(text) if text.isascii() else int(self.workspace.position_codec.client_num_units(text))

    def _range(self, document: ScenarioDocument, span: Span) -> lsp.Range:
        line, number = document.line(span.line), max(span.line - 1, 0)
        start, end = (self._units(line[: max(span.column - 1 + length, 0)]) for length in (0, span.length))
        return lsp.Range(lsp.Position(number, start), lsp.Position(number, end))

    def _location(self, span: Span) -> lsp.Location:
        for uri, file in self._files.items():
            if file.document.path == span.path:
                return lsp.Location(uri, self._range(file.document, span))
        start, end = (lsp.Position(span.line - 1, span.column - 1 + length) for length in (0, span.length))
        return lsp.Location(from_fs_path(str(Path(span.path).resolve())) or span.path, lsp.Range(start, end))

    def _cursor(self, uri: str, position: lsp.Position) -> tuple[ScenarioDocument, int, int]:
        document, column, units = self._file(uri).document, 1, 0
        for character in document.line(position.line + 1):
            units += self._units(character)
            column += units <= position.character
        return document, position.line + 1, column

    # --- questions ----------------------------------------------------------------------------------------------------

    def _complete(self, uri: str, params: lsp.CompletionParams) -> lsp.CompletionList:
        document, number, column = self._cursor(uri, params.position)
        start, found = completions(document, number, column, self._file(uri).words)
        typed = self._range(document, Span(document.path, number, start, column - start))
        items = [
            lsp.CompletionItem(
                one.word,
                kind=_COMPLETIONS[one.kind],
                detail=one.detail or None,
                documentation=lsp.MarkupContent(lsp.MarkupKind.Markdown, one.help) if one.help else None,
                sort_text=f"{place:04}",
                text_edit=lsp.TextEdit(typed, f"{one.word} " if one.kind == "header" else one.word),
            )
            for place, one in enumerate(found)
        ]
        return lsp.CompletionList(is_incomplete=False, items=items)

    def _hover(self, uri: str, params: lsp.HoverParams) -> lsp.Hover | None:
        document, number, column = self._cursor(uri, params.position)
        found = navigation.hover(document, number, column)
        if found is None:
            return None
        return lsp.Hover(lsp.MarkupContent(lsp.MarkupKind.Markdown, found[1]), self._range(document, found[0]))

    def _definition(self, uri: str, params: lsp.DefinitionParams) -> lsp.Location | None:
        span = navigation.definition(*self._cursor(uri, params.position))
        return None if span is None else self._location(span)

    def _format(self, uri: str, _params: object) -> list[lsp.TextEdit]:
        document = self._file(uri).document
        text = format_text(document.text, document.path).text
        end = lsp.Position(len(document.lines) - 1, self._units(document.lines[-1]))
        return [] if text == document.text else [lsp.TextEdit(lsp.Range(lsp.Position(0, 0), end), text)]

    def _lenses(self, uri: str, _params: object) -> list[lsp.CodeLens]:
        file = self._file(uri)
        starts = [*file.document.paragraphs()]
        first = (
            lsp.Command("stop", STOP, arguments=[uri]) if file.is_running else lsp.Command("run", RUN, arguments=[uri])
        )
        commands = [(1, first)] if starts or len(file.document.layout.blocks) > len(file.document.defines) else []
        commands += [(line, lsp.Command("explore from here", EXPLORE, arguments=[uri, line - 1])) for line in starts]
        return [lsp.CodeLens(self._range(file.document, Span("", line, 1, 0)), command) for line, command in commands]

    def _actions(self, uri: str, params: lsp.CodeActionParams) -> list[lsp.CodeAction | lsp.Command]:
        """Return corrections of the line, and the lenses once more: some editors show none."""
        file, line = self._file(uri), params.range.start.line + 1
        actions: list[lsp.CodeAction | lsp.Command] = []
        for problem in file.problems():
            if problem.replacement is not None and problem.span.line == line:
                edit = lsp.WorkspaceEdit(
                    {uri: [lsp.TextEdit(self._range(file.document, problem.span), problem.replacement)]}
                )
                actions.append(lsp.CodeAction(f"write {problem.replacement}", lsp.CodeActionKind.QuickFix, edit=edit))
        if not params.context.only:
            actions.append(
                lsp.Command("stop", STOP, arguments=[uri])
                if file.is_running
                else lsp.Command("run", RUN, arguments=[uri])
            )
            actions.append(lsp.Command("explore after this line", EXPLORE, arguments=[uri, line]))
        return actions

    def _hints(self, uri: str, params: lsp.InlayHintParams) -> list[lsp.InlayHint]:
        file = self._file(uri)
        hints = file.hints() if self._has_inlay_hints else []
        return [
            lsp.InlayHint(
                lsp.Position(line - 1, self._units(file.document.line(line))), text, tooltip=details, padding_left=True
            )
            for line, text, details in hints
            if params.range.start.line <= line - 1 <= params.range.end.line
        ]

    def _tokens(self, uri: str, _params: object) -> lsp.SemanticTokens:
        numbers: list[int] = []
        last_line = last_start = 0
        for number, line in enumerate(self._file(uri).document.lines):
            for begin, end, kind in tokens_of_line(line):
                start = self._units(line[:begin])
                shift = start - last_start if number == last_line else start
                numbers += number - last_line, shift, self._units(line[begin:end]), _LEGEND.index(_SEMANTIC[kind]), 0
                last_line, last_start = number, start
        return lsp.SemanticTokens(numbers)

    # --- commands -----------------------------------------------------------------------------------------------------

    async def _run(self, uri: str) -> str | None:
        """Run the text in the editor. Return the verdict in words, or None if the run was stopped or has crashed."""
        file = self._file(uri)
        text = file.document.text
        file.stop(RUN)
        file.result, file.is_running = None, True
        self._show_changes()
        result = await self._ask_worker(file, RUN, {"texts": {**self._texts(), file.document.path: text}})
        if result is None or file.document.text != text:
            self._show_changes()
            return None
        file.result = result
        if result["words"]:
            file.words = SystemWords(**{name: tuple(words) for name, words in result["words"].items()})
        self._show_changes()
        self._say(f"{Path(file.document.path).name}: {result['summary']}", is_error=not result["ok"])
        return str(result["summary"])

    async def _explore(self, uri: str, line: int) -> str | None:
        """Open the explorer after *line* in the browser. Return its address."""
        file = self._file(uri)
        saved = None
        with suppress(OSError, UnicodeDecodeError):
            saved = ScenarioDocument(Path(file.document.path), reader_of({})(Path(file.document.path))).lines
        if saved != file.document.lines:
            self._say("Save the file first: the explorer reads it from the disk.", is_error=True)
            return None
        answer = await self._ask_worker(file, EXPLORE, {"at": line})
        if answer is None:
            return None
        window = self.client_capabilities.window
        if "address" in answer and window is not None and window.show_document and window.show_document.support:
            self.window_show_document(lsp.ShowDocumentParams(answer["address"], external=True))
        self._say(answer.get("error") or f"The explorer is at {answer['address']}", is_error="error" in answer)
        return answer.get("address")

    async def _ask_worker(self, file: _OpenFile, command: str, request: dict[str, Any]) -> dict[str, Any] | None:
        """Return the answer of a new worker, which replaces the last one of *command*. Return None if it has none."""
        program = f"import sys; sys.path[:] = {sys.path!r}; from scenarios.editor.worker import serve; serve()"
        folder = project_of(Path(file.document.path))
        with tempfile.TemporaryFile() as printed:
            worker = await asyncio.create_subprocess_exec(
                *(sys.executable, "-c", program),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=printed,
                cwd=folder if folder.is_dir() else None,
                limit=LARGEST_ANSWER,
            )
            assert worker.stdin is not None and worker.stdout is not None, "they are pipes"
            file.stop(command)
            file.workers[command], file.is_running = worker, file.is_running or command == RUN
            worker.stdin.write(json.dumps({"path": file.document.path, **request}).encode() + b"\n")
            answer = await worker.stdout.readline()
            if file.workers.get(command) is not worker:
                return None
            if command == RUN or not answer:
                file.stop(command)
            printed.seek(max(printed.seek(0, 2) - 4_000, 0))
            output = printed.read().decode(errors="replace").strip()
        if output:
            self.window_log_message(lsp.LogMessageParams(lsp.MessageType.Log, output))
        if not answer:
            self._say(f"The run has ended without a result. {output[-300:]}", is_error=True)
        return json.loads(answer) if answer else None

    def _say(self, text: str, *, is_error: bool) -> None:
        self.window_show_message(
            lsp.ShowMessageParams(lsp.MessageType.Warning if is_error else lsp.MessageType.Info, text)
        )


def _is_edited(params: object) -> bool:
    return isinstance(params, lsp.DidChangeTextDocumentParams)


def _path_of(uri: str) -> Path:
    """Return the file of a document. One that was never saved counts as a file of the current folder."""
    path = to_fs_path(uri) if uri.startswith("file:") else None
    return Path(path) if path else Path.cwd() / "".join(one if one.isalnum() else "_" for one in uri)
