"""The language server: translates between the Language Server Protocol and the other modules of this package."""

from __future__ import annotations

import asyncio
import importlib.metadata
import json
import re
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

from attrs import define, field
from lsprotocol import types as lsp
from pygls.exceptions import JsonRpcException
from pygls.lsp.server import LanguageServer

from scenarios.editor import navigation
from scenarios.editor.completion import SystemWords, WordKind, completions
from scenarios.editor.document import EditorProblem, ScenarioDocument, reader_of
from scenarios.editor.places import Positions, path_of
from scenarios.editor.syntax import TokenKind, tokens_of_line
from scenarios.language.files import read_text, reading_problem
from scenarios.language.formatter import format_text
from scenarios.language.layout import split_lines
from scenarios.language.project import project_of, resolved
from scenarios.language.terms import Span

RUN: Final = "raftframe.run"  # arguments: the URI
EXPLORE: Final = "raftframe.explore"  # arguments: the URI, and the last line to run, from 1
STOP: Final = "raftframe.stop"  # arguments: the URI
PAUSE_S: Final = 0.03  # after a change, so that a burst of them is checked once
LONGEST_ANSWER_S: Final = 3600.0
EXIT_WAIT_S: Final = 5.0  # for a killed worker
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
    """A file that is open, or was run. *result* is the worker's answer for its text; *workers* are by command."""

    uri: str
    document: ScenarioDocument
    result: dict[str, Any] | None = None  # Any: JSON
    words: SystemWords = field(factory=SystemWords)
    workers: dict[str, asyncio.subprocess.Process] = field(factory=dict)
    is_running: bool = False
    stops: Counter[str] = field(factory=Counter)  # by command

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

    def run_or_stop(self) -> lsp.Command:
        """Return the command that starts a run, or ends the present one."""
        title, command = ("stop", STOP) if self.is_running else ("run", RUN)
        return lsp.Command(title, command, arguments=[self.uri])

    def update(self, document: ScenarioDocument, *, is_changed: bool = False) -> None:
        """Take a new *document*. Forget the run if the text differs, or a file that it uses *is_changed*."""
        if is_changed or document.text != self.document.text:
            self.result = None
            self.stop(RUN)
        self.document = document

    def stop(self, *commands: str) -> None:
        """End the workers of *commands*, also those that are just being started."""
        self.stops.update(commands)
        for worker in filter(None, (self.workers.pop(command, None) for command in commands)):
            with suppress(ProcessLookupError):
                worker.kill()
        self.is_running = self.is_running and RUN not in commands


class ScenarioServer(LanguageServer):
    """Serves scenario files."""

    def __init__(self) -> None:
        super().__init__("raftframe", importlib.metadata.version("raftframe"), lsp.TextDocumentSyncKind.Full)
        self._files: dict[str, _OpenFile] = {}  # by decoded URI, as in pygls: editors encode one file in several ways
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

        @self.feature(lsp.SHUTDOWN)
        def shutdown(_params: None) -> None:
            while self._files:
                self._files.popitem()[1].stop(RUN, EXPLORE)
            if self._checking is not None:
                self._checking.cancel()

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

    def _capability(self, path: str) -> Any:  # Any: each capability has its own type
        """Return what the editor says about itself at *path*, such as `window.show_document.support`, or None."""
        found: Any = self.client_capabilities
        for name in path.split("."):
            found = getattr(found, name, None)
        return found

    # --- documents ----------------------------------------------------------------------------------------------------

    def _file(self, uri: str) -> _OpenFile:
        """Return the file of *uri*. If it is not open, it has the present text on the disk."""
        file = self._files.get(unquote(uri))
        if file is not None and unquote(uri) in self.workspace.text_documents:
            return file
        try:
            document = self._read(uri)
        except (OSError, UnicodeDecodeError) as error:
            reason = f"{path_of(uri)} is not open, and cannot be read: {reading_problem(error)}"
            raise JsonRpcException(reason, lsp.LSPErrorCodes.RequestFailed.value) from error
        if file is None:
            return _OpenFile(uri, document)
        file.update(document)
        return file

    def _kept_file(self, uri: str) -> _OpenFile:
        """Return the file of *uri*, and show its diagnostics from now on."""
        return self._files.setdefault(unquote(uri), self._file(uri))

    def _texts(self) -> dict[str, str]:
        return {path_of(one.uri).as_posix(): one.source for one in self.workspace.text_documents.values()}

    def _read(self, uri: str) -> ScenarioDocument:
        path, read = path_of(uri), reader_of(self._texts())
        shown = self.workspace.text_documents.get(unquote(uri))
        return ScenarioDocument(path, read(path) if shown is None else shown.source, read)

    def _on_change(self, uri: str, params: object) -> None:
        self._kept_file(uri).update(self._read(uri))
        self._check_users(uri, is_edited=isinstance(params, lsp.DidChangeTextDocumentParams))

    def _on_close(self, uri: str, _params: object) -> None:
        """Forget the file. Its text on the disk counts again."""
        file = self._files.pop(unquote(uri), None)
        self.text_document_publish_diagnostics(lsp.PublishDiagnosticsParams(uri, []))
        if file is not None:
            file.stop(RUN, EXPLORE)
            self._check_users(uri, is_edited=not _is_saved(file.document))

    def _check_users(self, uri: str, *, is_edited: bool) -> None:
        """Read the files again that may use *uri*. If it is edited, forget their runs: the states would be wrong."""
        for key, file in self._files.items():
            if key != unquote(uri) and any(line.lstrip().startswith("use") for line in file.document.lines):
                old = file.document
                file.update(ScenarioDocument(Path(old.path), old.text, reader_of(self._texts())), is_changed=is_edited)
        if self._checking is not None:
            self._checking.cancel()
        self._checking = asyncio.get_running_loop().call_later(PAUSE_S, self._show_changes)

    def _show_changes(self) -> None:
        for file in self._files.values():
            places = self._places(file.document)
            found = [self._diagnostic(places, problem) for problem in file.problems()]
            for line, text, _ in () if self._has_inlay_hints else file.hints():
                end = lsp.Range(places.end_of(line), places.end_of(line))
                found.append(lsp.Diagnostic(end, text, lsp.DiagnosticSeverity.Hint, source="raftframe"))
            version = self.workspace.get_text_document(file.uri).version
            self.text_document_publish_diagnostics(lsp.PublishDiagnosticsParams(file.uri, found, version))
        if self._files and self._capability("workspace.inlay_hint.refresh_support"):
            self.workspace_inlay_hint_refresh(None)
        if self._files and self._capability("workspace.code_lens.refresh_support"):
            self.workspace_code_lens_refresh(None)

    def _diagnostic(self, places: Positions, problem: EditorProblem) -> lsp.Diagnostic:
        origin = [lsp.DiagnosticRelatedInformation(self._location(problem.origin), "here")] if problem.origin else None
        severity = lsp.DiagnosticSeverity.Error if problem.is_error else lsp.DiagnosticSeverity.Warning
        place = places.range_of(problem.span)
        return lsp.Diagnostic(place, problem.text, severity, source="raftframe", related_information=origin)

    def _places(self, document: ScenarioDocument) -> Positions:
        return Positions(document, lsp.PositionEncodingKind(self.workspace.position_encoding).value)

    def _location(self, span: Span) -> lsp.Location:
        path, text = resolved(Path(span.path)), ""
        for file in self._files.values():
            if resolved(Path(file.document.path)) == path:
                return lsp.Location(file.uri, self._places(file.document).range_of(span))
        with suppress(OSError, UnicodeDecodeError):
            text = read_text(path)
        return lsp.Location(path.as_uri(), self._places(ScenarioDocument(path, text)).range_of(span))

    # --- questions ----------------------------------------------------------------------------------------------------

    def _markup(self, markdown: str, formats: str) -> lsp.MarkupContent:
        """Return a help text in the first of the editor's *formats*, which is the path of a capability."""
        if [*(self._capability(formats) or ())][:1] == [lsp.MarkupKind.Markdown]:
            return lsp.MarkupContent(lsp.MarkupKind.Markdown, markdown)
        return lsp.MarkupContent(lsp.MarkupKind.PlainText, re.sub(r"(?m)^```.*\n?", "", markdown))

    def _complete(self, uri: str, params: lsp.CompletionParams) -> lsp.CompletionList:
        file = self._file(uri)
        places = self._places(file.document)
        number, column = places.cursor(params.position)
        start, found = completions(file.document, number, column, file.words)
        typed = lsp.Range(places.at(number, start), places.at(number, column))
        kinds = _COMPLETIONS
        if not self._capability("text_document.completion.completion_item_kind.value_set"):
            kinds = {**kinds, "server": lsp.CompletionItemKind.Value, "word": lsp.CompletionItemKind.Value}
        formats = "text_document.completion.completion_item.documentation_format"
        items = [
            lsp.CompletionItem(
                one.word,
                kind=kinds[one.kind],
                detail=one.detail or None,
                documentation=self._markup(one.help, formats) if one.help else None,
                sort_text=f"{place:04}",
                text_edit=lsp.TextEdit(typed, f"{one.word} " if one.kind == "header" else one.word),
            )
            for place, one in enumerate(found)
        ]
        return lsp.CompletionList(is_incomplete=False, items=items)

    def _hover(self, uri: str, params: lsp.HoverParams) -> lsp.Hover | None:
        places = self._places(self._file(uri).document)
        found = navigation.hover(places.document, *places.cursor(params.position))
        if found is None:
            return None
        return lsp.Hover(self._markup(found[1], "text_document.hover.content_format"), places.range_of(found[0]))

    def _definition(self, uri: str, params: lsp.DefinitionParams) -> lsp.Location | None:
        places = self._places(self._file(uri).document)
        span = navigation.definition(places.document, *places.cursor(params.position))
        return None if span is None else self._location(span)

    def _format(self, uri: str, _params: object) -> list[lsp.TextEdit]:
        """Return the formatted text. Its lines end as the first one does, because the editor decides that."""
        document = self._file(uri).document
        formatted, line_end = format_text(document.text, document.path), re.search(r"\r?\n", document.text)
        text = formatted.text.replace("\n", line_end[0] if line_end else "\n")
        whole = lsp.Range(lsp.Position(0, 0), self._places(document).end_of(len(document.lines)))
        return [] if formatted.diagnostics or text == document.text else [lsp.TextEdit(whole, text)]

    def _lenses(self, uri: str, _params: object) -> list[lsp.CodeLens]:
        file = self._file(uri)
        starts, places = [*file.document.paragraphs()], self._places(file.document)
        has_statements = starts or len(file.document.layout.blocks) > len(file.document.defines)
        commands = [(1, file.run_or_stop())] if has_statements else []
        commands += [(line, lsp.Command("explore from here", EXPLORE, arguments=[uri, line - 1])) for line in starts]
        return [lsp.CodeLens(places.range_of(Span("", line, 1, 0)), command) for line, command in commands]

    def _actions(self, uri: str, params: lsp.CodeActionParams) -> list[lsp.CodeAction | lsp.Command]:
        """Return corrections of the selected lines, and the lenses once more: some editors show none."""
        file, only = self._file(uri), params.context.only
        first, last = params.range.start.line + 1, params.range.end.line + (params.range.end.character > 0)
        is_wanted = not only or not {lsp.CodeActionKind.QuickFix, lsp.CodeActionKind.Empty}.isdisjoint(only)
        has_edits = self._capability("text_document.code_action.code_action_literal_support")
        actions: list[lsp.CodeAction | lsp.Command] = []
        for problem in file.problems() if is_wanted and has_edits else ():
            if problem.replacement is not None and first <= problem.span.line <= max(first, last):
                change = lsp.TextEdit(self._places(file.document).range_of(problem.span), problem.replacement)
                edit = lsp.WorkspaceEdit({uri: [change]})
                actions.append(lsp.CodeAction(f"write {problem.replacement}", lsp.CodeActionKind.QuickFix, edit=edit))
        if not only:
            actions += file.run_or_stop(), lsp.Command("explore after this line", EXPLORE, arguments=[uri, first])
        return actions

    def _hints(self, uri: str, params: lsp.InlayHintParams) -> list[lsp.InlayHint]:
        file = self._file(uri)
        places = self._places(file.document)
        return [
            lsp.InlayHint(places.end_of(line), text, tooltip=details, padding_left=True)
            for line, text, details in (file.hints() if self._has_inlay_hints else ())
            if params.range.start <= places.end_of(line) <= params.range.end
        ]

    def _tokens(self, uri: str, _params: object) -> lsp.SemanticTokens:
        places, numbers, last = self._places(self._file(uri).document), list[int](), lsp.Position(0, 0)
        for number, line in enumerate(places.document.lines, 1):
            for begin, stop, kind in tokens_of_line(line):
                start, end = places.at(number, begin + 1), places.at(number, stop + 1)
                shift = start.character - (last.character if start.line == last.line else 0)
                length = end.character - start.character
                numbers += start.line - last.line, shift, length, _LEGEND.index(_SEMANTIC[kind]), 0
                last = start
        return lsp.SemanticTokens(numbers)

    # --- commands -----------------------------------------------------------------------------------------------------

    async def _run(self, uri: str) -> str | None:
        """Run the text in the editor. Return the verdict in words, or None if the run was stopped or has crashed."""
        file = self._kept_file(uri)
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
        file = self._kept_file(uri)
        if not _is_saved(file.document):
            self._say("Save the file first: the explorer reads it from the disk.", is_error=True)
            return None
        answer = await self._ask_worker(file, EXPLORE, {"at": line})
        if answer is None:
            return None
        if "address" in answer and self._capability("window.show_document.support"):
            self.window_show_document(lsp.ShowDocumentParams(answer["address"], external=True))
        self._say(answer.get("error") or f"The explorer is at {answer['address']}", is_error="error" in answer)
        return answer.get("address")

    async def _ask_worker(self, file: _OpenFile, command: str, request: dict[str, Any]) -> dict[str, Any] | None:
        """Return the answer of a new worker, which replaces the last one of *command*. Return None if it has none."""
        program = f"import sys; sys.path[:] = {sys.path!r}; from scenarios.editor.worker import serve; serve()"
        folder = project_of(Path(file.document.path))
        file.stop(command)
        stops, file.is_running = file.stops[command], file.is_running or command == RUN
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
            if file.stops[command] != stops:  # while the process was starting
                worker.kill()
                await worker.communicate()
                return None
            file.workers[command] = worker
            worker.stdin.write(json.dumps({"path": file.document.path, **request}).encode() + b"\n")
            try:
                answer, problem = await asyncio.wait_for(worker.stdout.readline(), LONGEST_ANSWER_S), ""
            except TimeoutError:
                answer, problem = b"", f"It took {LONGEST_ANSWER_S:g} s, which is the limit; use `raftframe run`."
            if command == RUN or not answer:
                with suppress(ProcessLookupError, TimeoutError):  # a child of the worker may keep its pipes open
                    worker.kill()
                    await asyncio.wait_for(worker.wait(), EXIT_WAIT_S)
            if file.workers.get(command) is not worker:
                return None
            if command == RUN or not answer:
                file.stop(command)
            printed.seek(max(printed.seek(0, 2) - 4_000, 0))
            output = printed.read().decode(errors="replace").strip()
        if output:
            self.window_log_message(lsp.LogMessageParams(lsp.MessageType.Log, output))
        if not answer:
            self._say(f"The run has ended without a result. {problem or output[-300:]}", is_error=True)
        return json.loads(answer) if answer else None

    def _say(self, text: str, *, is_error: bool) -> None:
        self.window_show_message(
            lsp.ShowMessageParams(lsp.MessageType.Warning if is_error else lsp.MessageType.Info, text)
        )


def _is_saved(document: ScenarioDocument) -> bool:
    with suppress(OSError, UnicodeDecodeError):
        return split_lines(read_text(Path(document.path))) == document.lines
    return False
