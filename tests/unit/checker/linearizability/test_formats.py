"""Histories are read from raftframe's JSON, and from files as people save them."""

from __future__ import annotations

import bz2
import gzip
import json
import lzma
import os
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.errors import UsageError
from checker.linearizability import calls, formats
from checker.linearizability.calls import ClientCall
from checker.linearizability.formats import InjectedFault, load_history, read_history
from checker.model.support import input_files
from tests.example_counts import examples

WRITES = {
    "json": '{"client": "a", "call": ["write", "é"]}\n{"client": "a", "return": null}\n',
    "array": '[{"client": "a", "call": ["write", "é"]},\n{"client": "a", "return": null}]\n',
    "edn": '{:process 0 :type :invoke :f :write :value "é"} ; hm\n{:process 0 :type :ok :f :write :value "é"}\n',
    "log": '0\t:invoke\t:write\t"é"\n0\t:ok\t:write\t"é"\n',
}
SAVED = {
    "mark": lambda text: text.encode("utf-8-sig"),
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "utf-16": lambda text: text.encode("utf-16"),
    "utf-16 without a mark": lambda text: text.encode("utf-16-le"),
    "utf-32": lambda text: text.encode("utf-32"),
    "gzip": lambda text: gzip.compress(text.encode()),
    "bzip2": lambda text: bz2.compress(text.encode()),
    "xz": lambda text: lzma.compress(text.encode()),
}


def test_json_lines_are_sorted_by_time() -> None:
    """Clients may write to files of their own, which are joined later. A call without an answer stays open."""
    history = read_history(
        """
        {"time": 5, "client": "b", "call": "size"}
        {"time": 1, "client": "a", "call": ["put", "x", [1, 2]]}
        {"time": 4, "client": "a", "return": {"k": [3]}, "server": "s1"}
        {"time": 2, "fault": "s1 is slow"}
        {"time": 6, "client": "a", "call": ["put", "x", 2], "object": "shop"}
        {"time": 7, "client": "a", "no_effect": true}
        """
    )

    assert history.calls == [
        ClientCall("a", ("put", "x", [1, 2]), 1, 4, (("k", (3,)),), "s1"),
        ClientCall("b", ("size",), 5),
    ]
    assert history.faults == [InjectedFault(2, "s1 is slow")]


def test_a_client_that_calls_again_has_given_up() -> None:
    """The outcome of its earlier call is unknown."""
    history = read_history('{"client": "a", "call": "x"}\n{"client": "a", "call": "y"}\n{"client": "a", "return": 1}')

    assert history.calls == [ClientCall("a", ("x",), 0), ClientCall("a", ("y",), 1, 2, 1)]


def test_a_coarse_clock_keeps_the_order_of_a_client() -> None:
    """A client may get its answer and call again within one tick."""
    history = read_history(
        """
        {"time": 1, "client": "a", "call": "x"}
        {"time": 2, "client": "a", "return": 7}
        {"time": 2, "client": "a", "call": "y"}
        {"time": 2, "client": "a", "return": 8}
        """
    )

    assert history.calls == [ClientCall("a", ("x",), 1, 2, 7), ClientCall("a", ("y",), 2, 2, 8)]


def test_texts_may_contain_separators_of_lines() -> None:
    """JSON allows some of them within a text, such as U+2028."""
    history = read_history('{"client": "a", "call": ["write", "1\u20282\x853"]}')

    assert history.calls == [ClientCall("a", ("write", "1\u20282\x853"), 0)]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "empty"),
        ("hello", "not a history"),
        ("{:type :ok", "ends within"),
        ("{:type :ok]", "wrong place"),
        ("{:kind :ok}", "not a Jepsen event"),
        ('{"client": "a", "call": 1}\n{"client" "a"}', "line 2 is not JSON"),
        ('{"client": "a", "result": 1}', "line 1: an event has one of the keys"),
        ('{"client": "a", "return": 1}', "line 1: a gets an answer without a call"),
        ('{"client": "a", "no_effect": true}', "line 1: a has no pending call"),
        (
            '{"client": "a", "call": "x"}\n{"client": "a", "no_effect": false}',
            'line 2: a call that .* "no_effect": true',
        ),
        ('{"client": "a", "call": []}', "line 1: the call has no operation"),
        ('{"client": "a", "call": 1, "tiem": 3}', "did you mean 'time'"),
        ('{"client": "a", "call": 1, "time": 3}\n{"client": "a", "return": 1}', "line 2 has no time"),
        ('{"client": "a", "call": 1, "time": true}', "line 1: True is not a time"),
        ('{"client": "a", "call": 1, "call": 2}', "line 1: the key 'call' appears twice"),
        ('[{"client": "a", "call": 1}\n{"client": "a", "call": 1}]', "line 2: the JSON array lacks a comma"),
        ('{"client": "a", "call": ' + "[" * 101 + "]" * 101 + "}", "line 1: brackets are nested more than 100"),
        ('{"client": "a", "call": ' + "[" * 200_000, "line 1: brackets are nested more than 100"),
        ("{:value " + "[" * 200_000, "line 1: brackets are nested more than 100"),
        ("{:value " + "#tag " * 200_000, "line 1: brackets are nested more than 100"),
        ('{"call": 1}', "needs a client"),
        ('{"client": "a", "call": 1, "time": "noon"}', "line 1: 'noon' is not a time"),
        ('{"client": "a", "call": 1, "time": NaN}', "line 1: 'NaN' is not a time"),
        ("{:type :ok, :f :read, :value 1, :process 1}", "process 1 gets an answer without a call"),
    ],
    ids=lambda text: text[:40],
)
def test_mistakes_are_named(text: str, problem: str) -> None:
    """A message names the line, if the mistake is in one."""
    with pytest.raises(UsageError, match=problem):
        read_history(text)


@pytest.mark.parametrize("form", WRITES)
@pytest.mark.parametrize("saved", SAVED)
def test_files_are_read_however_they_were_saved(tmp_path: Path, form: str, saved: str) -> None:
    (tmp_path / "history").write_bytes(SAVED[saved](WRITES[form]))

    (call,) = load_history(tmp_path / "history").calls

    assert (call.operation, call.called, call.returned) == (("write", "é"), 0, 1)


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (f"\n{WRITES['log']}".encode("latin-1"), "line 2: the event is not UTF-8 text: it has the byte 0xe9"),
        (f"\n{WRITES['edn']}".encode("latin-1"), "not UTF-8 text: line 2 has the byte 0xe9"),
        (WRITES["log"].encode("utf-16") + b"\x00\xd8x\x00", "is not UTF-16 text"),
        (gzip.compress(WRITES["log"].encode(), mtime=0)[:-9], "is damaged"),
        (b"PK\x03\x04", "a zip archive"),
    ],
    ids=["latin-1 in a log", "latin-1", "utf-16", "cut", "zip"],
)
def test_a_file_that_is_no_text_is_refused_with_the_cause(tmp_path: Path, content: bytes, problem: str) -> None:
    (tmp_path / "history").write_bytes(content)

    with pytest.raises(UsageError, match=problem):
        load_history(tmp_path / "history")


@pytest.mark.skipif(not Path("/dev/fd").is_dir(), reason="pipes have no names here")
def test_a_pipe_is_read() -> None:
    reading, writing = os.pipe()
    os.write(writing, gzip.compress(WRITES["edn"].encode()))
    os.close(writing)

    history = load_history(Path(f"/dev/fd/{reading}"))

    os.close(reading)
    assert len(history.calls) == 1


@pytest.mark.parametrize("form", WRITES)
def test_events_are_read_across_windows_up_to_the_limit(form: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(formats, "LONGEST_EVENT", 70)
    text = (WRITES[form] + " \n" * 100 + WRITES[form]) * 20

    assert [*read_history(text).lines] == [line + 104 * turn for turn in range(20) for line in (1, 103)]
    for size in (70, 7_000):
        with pytest.raises(UsageError, match=r"line 2081.* more than 70 characters"):
            read_history(text + WRITES[form].replace("é", "x" * size))


@pytest.mark.parametrize("form", WRITES)
def test_the_numbers_of_calls_and_of_bytes_are_limited(
    tmp_path: Path, form: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "history.gz"
    file.write_bytes(gzip.compress(WRITES[form].encode() * 100))

    monkeypatch.setattr(calls, "MOST_RECORDS", 99)
    with pytest.raises(UsageError, match="more than 99 calls"):
        load_history(file)
    monkeypatch.setattr(input_files, "MOST_BYTES", 1_000)
    with pytest.raises(UsageError, match="MiB, which is the limit"):
        load_history(file)


@settings(max_examples=examples(1_500), derandomize=True, deadline=None)
@given(st.sampled_from([*WRITES.values()]), st.integers(0, 100), st.integers(0, 9), st.text('{}[]()#"\\:;,^_ \t\n1a'))
def test_a_damaged_file_is_read_or_refused_with_a_line(text: str, place: int, length: int, damage: str) -> None:
    try:
        assert len(read_history(text[:place] + damage + text[place + length :]).calls) <= 2
    except UsageError as error:
        assert str(error).startswith(("line ", "this is not a history"))


@settings(max_examples=examples(300), derandomize=True, deadline=None)
@given(st.lists(st.text() | st.integers(), min_size=1, max_size=5), st.sampled_from([None, 2]), st.booleans())
def test_json_is_read_in_any_layout(values: list[object], indent: int | None, is_array: bool) -> None:
    events = [{"client": str(number), "call": ["write", value]} for number, value in enumerate(values)]
    texts = [json.dumps(one, indent=indent, ensure_ascii=False) for one in ([events] if is_array else events)]

    assert [call.operation for call in read_history("\n".join(texts)).calls] == [("write", one) for one in values]


@pytest.mark.parametrize("encoding", ["gbk", "shift-jis", "euc-kr", "cp1251"])
def test_a_log_may_have_any_encoding_outside_of_its_calls(tmp_path: Path, encoding: str) -> None:
    lines = [
        "INFO jepsen.core: Привет",
        "INFO jepsen.util: 0\t:invoke\t:write\t1",
        "INFO jepsen.util: :nemesis\t:info\t:start\tЯ",
        "INFO jepsen.util: 0\t:info\t:write\t1\tЯ",
        "INFO jepsen.util: 1  :invoke  :read  nil",
        "INFO jepsen.util: 1  :ok  :read  1  Я",
    ]
    (tmp_path / "jepsen.log").write_bytes("\r\n".join(lines).encode(encoding))

    history = load_history(tmp_path / "jepsen.log")

    assert [(call.operation, call.answer) for call in history.calls] == [(("write", 1), None), (("read", None), 1)]
    assert "\ufffd" in history.faults[0].text


@pytest.mark.parametrize("event", ["é :invoke :read nil", "0 :invoke :é nil", '0 :invoke :write "a  é"'])
def test_a_call_with_bytes_of_another_encoding_is_never_skipped(tmp_path: Path, event: str) -> None:
    (tmp_path / "jepsen.log").write_bytes(f"INFO jepsen.util: {event}".encode("latin-1"))

    with pytest.raises(UsageError, match="line 1: "):
        load_history(tmp_path / "jepsen.log")


@pytest.mark.parametrize("key", ["id", "request_id", "type", "process", "timeout", "wall", "caller", "service", "é"])
def test_a_key_of_the_user_is_ignored_and_named(key: str) -> None:
    events = [{key: 7, "client": "a", "call": ["write", 1]}, {"client": "a", "return": None, key: [7]}]

    history = read_history(json.dumps(events))

    assert (history.calls, history.unread_keys) == ([ClientCall("a", ("write", 1), 0, 1)], [key])


@pytest.mark.parametrize(
    ("key", "meant"),
    [
        *((key, "time") for key in ("tiem", "Time", "tme", "timme", "tine", "time ", "itme")),
        *(("obj", "object"), ("bject", "object"), ("retrun", "return"), ("no-effect", "no_effect")),
    ],
)
def test_a_misspelt_key_is_an_error(key: str, meant: str) -> None:
    with pytest.raises(UsageError, match=f"line 1: there is no key '{key}'; did you mean '{meant}'"):
        read_history(json.dumps({"client": "a", "call": ["write", 1], key: 1}))
