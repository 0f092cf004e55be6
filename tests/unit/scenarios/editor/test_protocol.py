"""The language server follows the specification of the protocol, version 3.17, message by message."""

import io
import json
import os
import re
import threading
from contextlib import closing
from pathlib import Path

import pytest

from checker.errors import UsageError
from scenarios.editor.connection import serve
from scenarios.editor.server import ScenarioServer

PARTS = "scenario: parts\ndefine lead\n  elect s1\n"
USER = 'scenario: a\nformat: 3\nuse "parts.scenario"\ncall lead\n'
EDITS = {"textDocument": {"codeAction": {"codeActionLiteralSupport": {"codeActionKind": {"valueSet": []}}}}}


def framed(message):
    content = message if isinstance(message, bytes) else json.dumps({"jsonrpc": "2.0", **message}).encode()
    return b"Content-Length: %d\r\n\r\n%s" % (len(content), content)


def initialize(capabilities=None):
    return {"id": "first", "method": "initialize", "params": {"processId": None, "capabilities": capabilities or {}}}


def exchange(*messages):
    """Return the exit code of a server that gets *messages*, and the id and the error code of each response."""
    outgoing = io.BytesIO()
    code = serve(ScenarioServer(), io.BytesIO(b"".join(map(framed, messages))), outgoing)
    answers = map(json.loads, re.split(rb"Content-Length: .*?\r\n\r\n", outgoing.getvalue(), flags=re.S)[1:])
    return code, [(one["id"], one.get("error", {}).get("code")) for one in answers if "method" not in one]


class PlainEditor:
    """Exchanges plain JSON with a server on a thread."""

    def __init__(self, capabilities=None):
        (incoming, self._sent), (self._received, outgoing) = (map(open, os.pipe(), ("rb", "wb")) for _ in range(2))
        self._files = incoming, outgoing, self._received
        self._thread = threading.Thread(target=serve, args=(ScenarioServer(), incoming, outgoing), daemon=True)
        self._thread.start()
        self.send(initialize(capabilities))

    def close(self):
        self._sent.close()
        self._thread.join()
        for file in self._files:
            file.close()

    def send(self, message):
        self._sent.write(framed(message))
        self._sent.flush()

    def wait_for(self, is_wanted):
        while True:
            header = b"".join(iter(lambda: self._received.readline().strip(), b""))
            if is_wanted(message := json.loads(self._received.read(int(re.search(rb"\d+", header)[0])))):
                return message

    def tell(self, method, path, **document):
        document = {"uri": path.as_uri(), **document}
        self.send({"method": f"textDocument/{method}", "params": {"textDocument": document}})

    def open(self, path, text):
        self.tell("didOpen", path, languageId="scenario", version=1, text=text)

    def diagnostics(self, path):
        return self.wait_for(lambda one: one.get("params", {}).get("uri") == path.as_uri())["params"]["diagnostics"]

    def ask(self, method, path, **params):
        uri = path.as_uri() if isinstance(path, Path) else path
        self.send({"id": 1, "method": f"textDocument/{method}", "params": {"textDocument": {"uri": uri}, **params}})
        answer = self.wait_for(lambda one: one.get("id") == 1)
        return answer.get("result", answer.get("error"))


@pytest.fixture
def editor():
    with closing(PlainEditor(EDITS)) as editor:
        yield editor


def at(line, character):
    return {"line": line, "character": character}


SHUTDOWN, EXIT, STARTED = {"id": 9, "method": "shutdown"}, {"method": "exit"}, ("first", None)


@pytest.mark.parametrize(
    ("messages", "code", "responses"),
    [
        ([initialize(), SHUTDOWN, EXIT], 0, [STARTED, (9, None)]),
        ([initialize(), EXIT], 1, [STARTED]),
        ([EXIT], 1, []),
        ([SHUTDOWN, {"method": "initialized", "params": {}}, initialize(), EXIT], 1, [(9, -32002), STARTED]),
        ([initialize(), initialize()], 0, [STARTED, ("first", -32600)]),
        ([initialize(), SHUTDOWN, {"id": 2, "method": "x"}, {"method": "x"}], 0, [STARTED, (9, None), (2, -32600)]),
        ([initialize(), {"id": 2, "method": "$/x"}, {"method": "$/x"}], 0, [STARTED, (2, -32601)]),
        ([initialize(), {"id": 2, "method": "textDocument/hover", "params": {}}], 0, [STARTED, (2, -32602)]),
        ([{"id": 2, "method": "initialize", "params": {}}, initialize()], 0, [(2, -32602), STARTED]),
        (
            [b"{", b"\xff", b"[]", {"id": 2, "method": 1}],
            0,
            [(None, -32700), (None, -32700), (None, -32600), (2, -32600)],
        ),
    ],
)
def test_each_request_gets_its_response_and_the_process_its_exit_code(messages, code, responses):
    assert exchange(*messages) == (code, responses)


def test_the_names_of_header_fields_have_any_case_and_order():
    message = b"Content-Type: application/vscode-jsonrpc; charset=utf8\r\n" + framed(EXIT).lower()

    assert serve(ScenarioServer(), io.BytesIO(message), io.BytesIO()) == 1


def test_a_message_without_a_length_is_an_error():
    with pytest.raises(UsageError, match="no valid Content-Length"):
        serve(ScenarioServer(), io.BytesIO(b"hello\n\n"), io.BytesIO())


@pytest.mark.parametrize(
    ("text", "end", "formatted"),
    [
        ("scenario: a\r\r\nelect  s1\r\r\n", at(4, 0), "scenario: a\r\n\r\nelect s1\r\n"),
        ("scenario: a\relect  s1", at(1, 9), "scenario: a\n\nelect s1\n"),
        ("\ufeffscenario:  😀", at(0, 14), "scenario: 😀\n"),
    ],
)
def test_formatting_replaces_the_whole_text(editor, tmp_path, text, end, formatted):
    editor.open(tmp_path / "a.scenario", text)

    edits = editor.ask("formatting", tmp_path / "a.scenario", options={"tabSize": 2, "insertSpaces": True})

    assert edits == [{"range": {"start": at(0, 0), "end": end}, "newText": formatted}]


@pytest.mark.parametrize(("encoding", "column"), [("utf-8", 24), ("utf-16", 21), ("utf-32", 20)])
def test_columns_of_a_closed_file_count_in_the_chosen_encoding(tmp_path, encoding, column):
    (tmp_path / "parts.scenario").write_text(PARTS.replace("elect s1", 'client c1 "é😀" to s9'), encoding="utf-8")
    with closing(PlainEditor({"general": {"positionEncodings": [encoding]}})) as editor:
        editor.open(tmp_path / "a.scenario", USER)

        (origin,) = editor.diagnostics(tmp_path / "a.scenario")[-1]["relatedInformation"]

    assert origin["location"]["range"] == {"start": at(2, column), "end": at(2, column + 2)}


@pytest.mark.parametrize("name", ["C#", "why?", "a%41", "é ;x"])
def test_the_editors_text_of_a_used_file_counts_until_it_is_closed(editor, tmp_path, name):
    parts, user = tmp_path / name / "parts.scenario", tmp_path / name / "a.scenario"
    parts.parent.mkdir()
    parts.write_text(PARTS.replace("lead", "other"))
    editor.open(parts, PARTS)
    editor.open(user, USER)
    assert editor.diagnostics(user) == []
    assert editor.ask("definition", user, position=at(3, 6))["uri"] == parts.as_uri()

    editor.tell("didClose", parts)

    assert "`lead`" in editor.diagnostics(user)[0]["message"]


def test_a_file_has_several_spellings_of_its_uri(editor, tmp_path):
    (tmp_path / "b.scenario").write_text(PARTS)
    editor.open(tmp_path / "a.scenario", PARTS)

    for uri in (f"{tmp_path.as_uri()}/%61.scenario", f"file://localhost{tmp_path}/b.scenario"):
        assert "elect" in editor.ask("hover", uri, position=at(2, 3))["contents"]["value"]


def test_a_file_that_is_not_open_is_read_for_each_request(editor, tmp_path):
    path = tmp_path / "a.scenario"
    assert editor.ask("hover", path, position=at(2, 3))["code"] == -32803

    for verb in ("elect", "crash"):
        path.write_text(PARTS.replace("elect", verb))
        assert editor.ask("hover", path, position=at(2, 3))["contents"]["value"].startswith(verb)


@pytest.mark.parametrize(("only", "titles"), [(["quickfix"], ["write settle", "write crash"]), (["source"], [])])
def test_code_actions_are_of_the_kinds_and_lines_that_were_asked_for(editor, tmp_path, only, titles):
    editor.open(tmp_path / "a.scenario", "scenario: a\nsetle\ncrsh s1\nsetle\n")
    selection = {"start": at(0, 3), "end": at(3, 0)}

    found = editor.ask(
        "codeAction", tmp_path / "a.scenario", range=selection, context={"diagnostics": [], "only": only}
    )

    assert [action["title"] for action in found] == titles


def test_an_editor_gets_only_what_it_can_show(tmp_path):
    path, place = tmp_path / "a.scenario", {"start": at(2, 0), "end": at(2, 0)}
    with closing(PlainEditor({"textDocument": {"hover": {"contentFormat": ["markdown"]}}})) as editor:
        editor.open(path, "scenario: a\ncrash s1\nsetle\n")

        hover = editor.ask("hover", path, position=at(1, 0))
        verbs, servers = (editor.ask("completion", path, position=at(1, column))["items"] for column in (1, 6))
        actions = editor.ask("codeAction", path, range=place, context={"diagnostics": []})

    assert hover["contents"]["kind"] == "markdown"
    assert {item["documentation"]["kind"] for item in verbs if "documentation" in item} == {"plaintext"}
    assert max(item["kind"] for item in servers) <= 18
    assert [action["command"] for action in actions] == ["raftframe.run", "raftframe.explore"]


def test_a_request_to_refresh_has_no_null_as_its_parameters(tmp_path):
    with closing(PlainEditor({"workspace": {"codeLens": {"refreshSupport": True}}})) as editor:
        editor.open(tmp_path / "a.scenario", PARTS)

        request = editor.wait_for(lambda one: one.get("method") == "workspace/codeLens/refresh")

    assert "params" not in request


def test_a_worker_without_an_answer_is_stopped_at_the_limit(editor, tmp_path, monkeypatch):
    monkeypatch.setattr("scenarios.editor.server.LONGEST_ANSWER_S", 0.01)
    (tmp_path / "server.py").write_text("import time; time.sleep(999)")
    editor.open(path := tmp_path / "a.scenario", "scenario: a\nsystem: server.py:system\ngo a\n")

    command = {"command": "raftframe.run", "arguments": [path.as_uri()]}
    editor.send({"id": 1, "method": "workspace/executeCommand", "params": command})
    shown = editor.wait_for(lambda message: message.get("method") == "window/showMessage")

    assert "It took 0.01 s, which is the limit" in shown["params"]["message"]
