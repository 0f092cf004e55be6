"""`raftframe lsp` serves a real client of the protocol."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from urllib.error import URLError
from urllib.request import ProxyHandler, build_opener

import pytest
from lsprotocol import types as lsp

from scenarios.editor import server
from scenarios.editor.document import ScenarioDocument

from .client import PATIENCE_S, WHOLE, Editor

VOTE = "scenario: a vote\nformat: 3\n\ntimeout s1\nsettle\n\ncrash s2\nexpect s1 is leader\n"
LAMPS = """
import pathlib
from checker import ObjectSystem

pathlib.Path(__file__).with_name("imported").touch()
print("not a message of the protocol")

class Lamp:
    def __init__(self):
        self.is_on = False
    def switch(self):
        self.is_on = not self.is_on

lamps = ObjectSystem(["hall", "yard"], lambda name, node: Lamp(), events={"switch": Lamp.switch})
"""


@pytest.fixture(scope="module")
def editor() -> Iterator[Editor]:
    editor = Editor()
    yield editor
    editor.close()


def words_at(editor: Editor, line: int, character: int) -> list[str]:
    return [item.label for item in editor.ask("completion", position=lsp.Position(line, character)).items]


def test_a_mistake_is_marked_while_typing_and_can_be_mended(editor: Editor, tmp_path: Path) -> None:
    assert editor.open(tmp_path / "a b.scenario", VOTE) == []

    (found,) = editor.change(VOTE.replace("settle", "setle"))

    assert (found.range, found.severity) == (lsp.Range(lsp.Position(4, 0), lsp.Position(4, 5)), 1)
    assert "did you mean `settle`" in found.message
    action = editor.ask("codeAction", range=found.range, context=lsp.CodeActionContext([]))[0]
    assert [*action.edit.changes[editor.uri]] == [lsp.TextEdit(found.range, "settle")]
    assert editor.change(VOTE) == []


def test_columns_count_in_utf_16(editor: Editor, tmp_path: Path) -> None:
    text = 'scenario: a\r\napp: recorder\r\n\r\nclient c1 "😀😀" to s9\r\n'

    found = editor.open(tmp_path / "a.scenario", text)[-1]

    assert (found.range.start, found.range.end) == (lsp.Position(3, 20), lsp.Position(3, 22))
    assert editor.ask("semanticTokens/full").data[-5:-2] == (0, 3, 2)


def test_completion_hover_definition_and_formatting(editor: Editor, tmp_path: Path) -> None:
    (tmp_path / "common.scenario").write_text("scenario: parts\n\ndefine lead $who\n  elect $who\n", encoding="utf-8")
    text = 'scenario: a\n\nuse "common.scenario"\ncall lead   s1\nexpect s1.term==1\n'
    editor.open(tmp_path / "a.scenario", text)

    place = editor.ask("definition", position=lsp.Position(3, 6))
    (edit,) = editor.ask("formatting", options=lsp.FormattingOptions(2, insert_spaces=True))

    assert "term" in words_at(editor, 4, 10)
    assert "expect C" in editor.ask("hover", position=lsp.Position(4, 2)).contents.value
    assert (place.uri, place.range.start) == ((tmp_path / "common.scenario").as_uri(), lsp.Position(2, 7))
    assert edit.new_text == text.replace("   ", " ").replace("==", " == ")
    assert edit.range == lsp.Range(lsp.Position(0, 0), lsp.Position(5, 0))


def test_a_run_shows_the_state_behind_each_line_until_the_text_changes(editor: Editor, tmp_path: Path) -> None:
    editor.open(tmp_path / "a.scenario", VOTE)
    editor.change(VOTE.replace("s1 is leader", "s3 is leader"))

    verdict = editor.execute(editor.lens("run"))

    (failure,) = editor.diagnostics()
    assert (verdict, failure.range.start.line) == ("fail", 7)
    assert editor.hints() == {
        1: "fail",
        4: "s1: candidate t1 · s2 s3: follower t0 · 2 in flight",
        5: "s1: leader t1 log=[1] commit=1 · s2 s3: follower t1 log=[1] commit=1",
        7: "s1: leader t1 log=[1] commit=1 · s2: down · s3: follower t1 log=[1] commit=1",
        8: "s1: leader t1 log=[1] commit=1 · s2: down · s3: follower t1 log=[1] commit=1",
    }
    assert (editor.change(VOTE), editor.hints()) == ([], {})


def test_code_of_the_user_is_imported_only_by_a_run(editor: Editor, tmp_path: Path) -> None:
    (tmp_path / "lamps.py").write_text(LAMPS, encoding="utf-8")
    editor.open(
        tmp_path / "a.scenario", "scenario: a\nsystem: lamps.py:lamps\n\nswitch hall\nexpect hall.is_on == true\n"
    )
    for method in ("completion", "hover", "definition"):
        for line in range(5):
            editor.ask(method, position=lsp.Position(line, 10))
    editor.ask("inlayHint", range=WHOLE)
    lens = editor.lens("run")
    assert not (tmp_path / "imported").exists()

    assert editor.execute(lens) == "pass"

    assert (tmp_path / "imported").exists()
    assert editor.hints()[4] == "hall: is_on=True"
    assert "not a message of the protocol" in editor.messages
    assert (words_at(editor, 4, 12), words_at(editor, 3, 7)[:2]) == (["is_on"], ["hall", "yard"])
    assert "switch" in words_at(editor, 5, 0)


def test_the_server_outlives_code_that_ends_its_process_or_never_ends(editor: Editor, tmp_path: Path) -> None:
    editor.open(tmp_path / "a.scenario", "scenario: a\nsystem: own.py:it\n\nsettle\n")
    (tmp_path / "own.py").write_text("import os; it = os._exit(3)", encoding="utf-8")
    assert editor.execute(editor.lens("run")) is None
    assert "without a result" in editor.messages[-1]
    (tmp_path / "own.py").write_text("import time; it = time.sleep(1000)", encoding="utf-8")
    run = editor.lens("run")
    endless = editor.loop.create_task(
        editor.client.workspace_execute_command_async(lsp.ExecuteCommandParams(run.command, run.arguments))
    )
    editor.hints()

    editor.execute(editor.lens("stop"))

    assert editor.wait(endless) is None
    assert editor.lens("run") == run


def test_the_explorer_opens_at_its_lens_and_ends_with_the_file(editor: Editor, tmp_path: Path) -> None:
    editor.open(tmp_path / "a.scenario", VOTE)
    lens, browser = editor.lens("explore from here", 1), build_opener(ProxyHandler({}))

    address = editor.execute(lens)

    with browser.open(address) as page:
        assert page.status == 200
    assert (lens.arguments[1], editor.shown[-1]) == (6, address)
    editor.change(f"{VOTE}settle\n")
    assert (editor.execute(lens), "Save the file first" in editor.messages[-1]) == (None, True)
    editor.open(tmp_path / "b.scenario", VOTE)
    end_s = time.monotonic() + PATIENCE_S
    with pytest.raises((URLError, ConnectionError)):
        while time.monotonic() < end_s:
            browser.open(address).close()


def test_the_states_come_as_diagnostics_on_request(tmp_path: Path) -> None:
    with closing(Editor({"states": "diagnostics"})) as editor:
        editor.open(tmp_path / "a.scenario", VOTE)
        editor.execute(editor.lens("run"))

        found = {one.range.start.line + 1: one.message for one in editor.diagnostics()}

        assert ([*found], found[1], editor.hints()) == ([1, 4, 5, 7, 8], "pass", {})


def test_a_run_stops_while_its_process_is_starting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path, start = tmp_path / "a.scenario", asyncio.create_subprocess_exec
    file = server._OpenFile(path.as_uri(), ScenarioDocument(path, VOTE))

    async def start_and_stop(*command, **options):
        file.stop(server.RUN)
        return await start(*command, **options)

    monkeypatch.setattr(asyncio, "create_subprocess_exec", start_and_stop)

    answer = asyncio.run(server.ScenarioServer()._ask_worker(file, server.RUN, {"texts": {file.document.path: VOTE}}))

    assert (answer, file.is_running, file.workers) == (None, False, {})
