"""Lines as ordinary encoders write them mean what their authors meant. All others are refused with their cause."""

from __future__ import annotations

import json
from random import Random

import pytest

from checker.model.system import EventKind, Step
from checker.pipes.program import ProgramError, quote_log
from checker.pipes.protocol import MAX_DEPTH, WHOLE, FormatError, decode, read_announcement, read_answer

OPTIONAL = ("sends", "marks", "outputs", "disconnects", "impossible", "error", "stack")


def _announced(**fields):
    return read_announcement(json.dumps({"version": 2, "nodes": ["a"], "events": [{"name": "go"}], **fields}).encode())


@pytest.mark.parametrize("empty", [None, "", [], {}, False, 0])
def test_an_empty_field_means_no_field(empty):
    names = (*OPTIONAL, "changes", "details")
    unused = dict.fromkeys(("commands", "partial", "settings", "seeds"), empty)

    assert read_answer({"state": {"n": 1}, **dict.fromkeys(names, empty)}, WHOLE) == Step({"n": 1})
    assert _announced(**unused) == _announced()


@pytest.mark.parametrize(
    ("fields", "kind"),
    [
        ({"budget": "", "numbered": None}, EventKind("go", "go")),
        ({"budget": None, "numbered": 1}, EventKind("go", None, True)),
        ({"budget": "steps", "is_expected": False}, EventKind("go", "steps", is_expected=False)),
    ],
)
def test_only_null_takes_the_budget_of_an_event_away(fields, kind):
    assert _announced(events=[{"name": "go", **fields}]).kinds == (kind,)


def test_a_byte_order_mark_and_a_carriage_return_are_skipped():
    assert read_announcement(b'\xef\xbb\xbf{"version": 2, "nodes": ["a"], "events": null}\r').nodes == ("a",)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"version": 3}, "speaks version 2 of the protocol, not 3"),
        ({"version": 1}, 'it lacks "version": 2'),
        ({"version": "2"}, 'version is "2"'),
        ({"partail": True}, "no field 'partail'; did you mean 'partial'"),
        ({"Partial": True}, "did you mean 'partial'"),
        ({"author": "ann"}, "no field 'author'"),
        ({"partial": "false"}, 'partial is "false"; print true or false'),
        ({"settings": {"n": 1}}, "the setting n is 1; print an array"),
        ({"settings": {"seed": [1, 2]}}, 'announce "seeds": 2'),
        ({"seeds": -1}, "seeds is -1"),
        ({"nodes": "ab"}, 'nodes is "ab"'),
        ({"nodes": ["a", "a"]}, "nodes has 'a' twice"),
        ({"events": ["go"]}, 'an event is "go"; print an object'),
        ({"events": [{"name": "go", "description": "x"}]}, "an event has no field 'description'"),
        ({"events": [{"name": "go", "budget": 3}]}, "budget is 3; print a name"),
        ({"events": [{"name": "go"}] * 2}, "'go' is announced twice"),
        ({"events": [{}]}, "lacks 'name'"),
        ({"events": [{"name": "message"}]}, "choose another name"),
    ],
)
def test_a_wrong_announcement_is_refused_with_its_cause(fields, reason):
    with pytest.raises(FormatError, match=reason):
        _announced(**fields)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (None, "an answer is an object"),
        ({"State": {}}, "no field 'State'; did you mean 'state'"),
        ({"marks": "leader"}, 'marks is "leader"; print an array of strings'),
        ({"marks": [1]}, "print an array of strings"),
        ({"outputs": {"ok": 1}}, "outputs is .*; print an array"),
        ({"impossible": "false"}, "print true or false"),
        ({"disconnects": ["b"]}, "print true or false"),
        ({"sends": {"to": "b", "message": 1}}, "sends is .*; print an array"),
        ({"sends": [["b", 1]]}, "a send is .*; print an object"),
        ({"sends": [{"to": "b", "mesage": 1}]}, "did you mean 'message'"),
        ({"sends": [{"to": "b", "text": "x"}]}, "a send lacks 'message'"),
        ({"sends": [{"to": ["b"], "message": 1}]}, "print the name of one node"),
        ({"sends": [{"to": "b", "message": 1, "delay": 3}]}, "a send has no field 'delay'"),
        ({"changes": [1]}, "changes is .*; print an object"),
        ({"changes": {"n": 1}, "state": {"n": 2}}, "both 'state' and 'changes'"),
        ({"impossible": True, "sends": [{"to": "b", "message": 1}]}, "but this one has sends"),
    ],
)
def test_a_wrong_answer_is_refused_with_its_cause(answer, reason):
    with pytest.raises(FormatError, match=reason):
        read_answer(answer, {"n": 0})


@pytest.mark.parametrize(("answer", "reason"), [({}, "lacks 'state'"), ({"changes": {"n": 1}}, "the whole 'state'")])
def test_a_complete_answer_needs_the_whole_state(answer, reason):
    with pytest.raises(FormatError, match=reason):
        read_answer(answer, WHOLE)


def test_an_error_may_be_any_value():
    with pytest.raises(ProgramError, match=r'^\{"code":5\}$'):
        read_answer({"state": 1, "error": {"code": 5}}, WHOLE)


def test_equal_fields_of_a_whole_state_keep_their_identity():
    before = {"log": [1], "data": [1]}

    after = read_answer({"state": {"log": [1], "data": [2]}}, before).state

    assert after == {"log": [1], "data": [2]}
    assert after["log"] is before["log"]


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (b"listening on 80", "not a JSON object; print logs on stderr"),
        (b"{", "print each value on one line"),
        (b"{'state': 1}", "double quotes at character 2"),
        (b'{"state": 1}{"state": 2}', "extra data at character 13"),
        (b'{"sends": [], "sends": []}', "the key 'sends' twice"),
        (b'{"state": "\xe9"}', "not UTF-8 at byte 12"),
        ("{}".encode("utf-16"), "UTF-16"),
        ("{}".encode("utf-16-le"), "UTF-16"),
        pytest.param(b'{"state": ' + b"9" * 5000 + b"}", "limit .4300", id="digits"),
        pytest.param(b'{"state": ' + b"[" * 100_000, f"more than {MAX_DEPTH} levels", id="depth"),
    ],
)
def test_a_wrong_line_is_refused_with_its_cause(line, reason):
    with pytest.raises(FormatError, match=reason):
        decode(line, dict)


@pytest.mark.parametrize("depth", [3, 20, MAX_DEPTH, MAX_DEPTH + 1])
def test_only_the_depth_of_values_counts_and_not_brackets_in_texts(depth):
    random, value = Random(depth), ["[" * 500, "{"]
    for _ in range(depth - 1):
        value = random.choice([[value, '\\"['], {"{": value}, [[], value, {}]])
    line = json.dumps(value).encode()

    if depth <= MAX_DEPTH:
        assert decode(line, type(value)) == value
    else:
        with pytest.raises(FormatError, match="levels of arrays and objects"):
            decode(line, type(value))


def test_a_stack_is_quoted_from_the_panic_on_and_reads_the_same_each_time():
    def log(number):
        calls = f"goroutine {number} [running]:\nmain.get(0xc0000{number}000)\n\tlog.go:40 +0x{number}\n"
        return "chatter\n" * 50 + f"panic: no entry\n\n{calls}" + "main.f()\n" * 50

    quoted = quote_log(log(17), ": ")

    assert quoted.startswith(": panic: no entry | goroutine [running]: | main.get(0x) | log.go:40 | ")
    assert quoted == quote_log(log(23), ": ")
