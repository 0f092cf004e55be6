"""Jepsen's files get the same verdict in each format, and no event is dropped."""

from __future__ import annotations

import csv
import json
import os
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.errors import UsageError
from checker.linearizability.calls import ClientCall
from checker.linearizability.edn import read_value, to_python
from checker.linearizability.formats import read_history
from scenarios.cli import raftframe
from tests.example_counts import examples

PUBLIC = Path(os.environ.get("RAFTFRAME_HISTORIES", "histories"))
PREFIX = "2020-01-01 10:00:00,000{GMT}\tINFO\t[jepsen worker 0] jepsen.print: "
CLASSES = """
class Counter:
    total = 0
    def add(self, number):
        self.total += number
        return self.total
    def reset(self, total):
        self.total = total
    def read(self):
        return self.total

class Bag:
    items = frozenset()
    def add(self, item):
        self.items |= {item["name"]}
    def move(self, old, new):
        self.items = self.items - {old} | {new}
    def read(self):
        return self.items
"""


def written(form: str, events: str) -> str:
    """Return *events*, which are `PROCESS TYPE FUNCTION VALUE` between semicolons, in a format."""
    rows = [event.split(None, 3) for event in events.split(";")]
    if form == "json":
        plain = [
            {"process": to_python(read_value(process)), "type": kind, "f": name, "value": to_python(read_value(value))}
            for process, kind, name, value in rows
        ]
        return json.dumps(plain, default=sorted).replace('}, {"process', '},\n{"process')
    line = {
        "edn": "{{:process {}, :type :{}, :f :{}, :value {}}}\n",
        "txt": "{}\t:{}\t:{}\t{}\n",
        "spaces": "{}   :{}   :{}   {}\n",
        "log": PREFIX.replace("{GMT}", "") + "{}\t:{}\t:{}\t{}\n",
    }[form]
    return "".join(line.format(*row) for row in rows)


FORMS = ["edn", "json", "txt", "spaces", "log"]


def run(folder: Path, text: str, *options: str) -> tuple[int, str]:
    (folder / "history").write_text(text, encoding="utf-8")
    result = CliRunner().invoke(raftframe, ["linearize", str(folder / "history"), *options], catch_exceptions=False)
    return result.exit_code, result.stdout


def calls(*texts: str) -> str:
    """Return the events of calls that do not overlap. Each is `FUNCTION VALUE`, or has `=> ANSWER` too."""
    events = []
    for text in texts:
        call, _, answer = text.partition(" => ")
        events += [f"0 invoke {call}", f"0 ok {call.split()[0]} {answer}" if answer else f"0 ok {call}"]
    return ";".join(events)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    ("events", "code"),
    [
        (calls("write 1") + "; 1 invoke cas [1 2]; 1 fail cas [1 2];" + calls("read nil => 1"), 0),
        ("1 invoke write 1; 1 fail write 1;" + calls("read nil => 1"), 1),
        ("1 invoke write 1; 1 info write :timed-out;" + calls("read nil", "read nil => 1"), 0),
        (calls("write 1", "write 2") + "; :reader invoke read nil; :reader ok read 1", 1),
        (calls("write 1", "write 2") + '; "c1" invoke read nil; "c1" ok read 1', 1),
        (":nemesis info kill nil;" + calls("write 4", "read 4", "write nil", "read nil"), 0),
        (calls("write {:a 1 :b #{1 2}}", "read nil => {:b #{2 1} :a 1}"), 0),
        (calls("write 1", "read nil => true"), 1),
        (calls("write {}", "read nil => []"), 1),
        (calls("write [1 2]", "read nil => [1 2]"), 0),
        (calls("write [0 1]", "write [1 2]", "read [0 nil] => [0 1]") + "; 1 invoke read [0 nil]; 1 info read nil", 0),
        (calls("write [0 1]", "read [1 nil] => [1 1]"), 1),
        (calls("write [0 1]", "cas [0 [2 3]]"), 1),
        (calls('put ["k" "a"]', 'append ["k" "b"]', 'get ["k" nil] => ["k" "ab"]'), 0),
        (calls("credit 10", "credit 5 => 15"), 0),
        (calls("credit 10", "credit 5"), 1),
        (calls("enqueue 1", "dequeue nil => 1"), 0),
    ],
)
def test_each_format_gives_the_verdict(tmp_path: Path, form: str, events: str, code: int) -> None:
    assert run(tmp_path, written(form, events))[0] == code


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    ("events", "problem"),
    [
        ("0 invoke read nil; 0 return read 1", "line 2"),
        ("0 invoke read nil; 1 ok read 1", "line 2: process 1 gets an answer without a call"),
        ("0 invoke read nil; 1 info write 1", "line 2: process 1 gets an answer without a call"),
        ("0 invoke read nil; 0 invoke read nil", "line 2: .* its call in line 1 has not ended"),
        ("0 invoke read nil; 0 ok write 1", "line 2: this write does not end the read"),
        (calls("write 1", "write 2 => 3"), "line 3: the write begins with the value 2 and ends with 3"),
        (calls("read [0 nil] => [1 1]"), r"line 1: the read has the key 0, but ends with \[1 1\]"),
        (calls("write 1", "read [0 nil] => [0 1]"), "line 3: read takes no value"),
        (calls("write [0 1]", "read [0 1]"), "all values are pairs.* --independent"),
        (calls("write 1", "jump 1"), "line 3: no built-in model"),
        (calls("acquire nil") + "; 1 invoke release nil; 1 ok release nil", "--model mutex"),
    ],
)
def test_an_ambiguous_history_is_refused(tmp_path: Path, form: str, events: str, problem: str) -> None:
    with pytest.raises(UsageError, match=problem):
        run(tmp_path, written(form, events))


@pytest.mark.parametrize("form", ["edn", "json"])
@pytest.mark.parametrize(
    ("name", "events", "code"),
    [
        ("Counter", calls("add 1", "add 1 => 2", "reset 7", "read 7"), 0),
        ("Counter", calls("add 1", "add 1"), 1),
        ("Bag", calls("add {:name :a}", "add {:name :b}", "move [:a :c]", "read nil => #{:c :b}"), 0),
        ("Bag", calls("add {:name :a}", "read nil => #{}"), 1),
    ],
)
def test_a_class_gets_plain_values(tmp_path: Path, form: str, name: str, events: str, code: int) -> None:
    (tmp_path / "own.py").write_text(CLASSES, encoding="utf-8")

    assert run(tmp_path, written(form, events), "--model", f"{tmp_path / 'own.py'}:{name}")[0] == code


def test_options_settle_what_the_calls_leave_open(tmp_path: Path) -> None:
    pairs = written("edn", calls("write [0 1]", "write [1 2]", "read [0 1]"))
    handed_over = written("edn", calls("acquire nil") + "; 1 invoke release nil; 1 ok release nil")

    assert [run(tmp_path, pairs, option)[0] for option in ("--independent", "--no-independent")] == [0, 1]
    assert [run(tmp_path, handed_over, "--model", name)[0] for name in ("mutex", "lock")] == [0, 1]


@pytest.mark.parametrize(
    ("value", "initial"), [("0", "0"), (":none", ":none"), ('"a"', "a"), ("[1 true]", "[1, true]")]
)
def test_the_first_value_is_chosen_and_named(tmp_path: Path, value: str, initial: str) -> None:
    history = written("edn", calls(f"read nil => {value}"))

    assert "The register begins with null" in run(tmp_path, history)[1]
    code, output = run(tmp_path, history, "--initial", initial)
    assert (code, f"The register begins with {value};" in output) == (0, True)


def test_records_comments_and_keys_are_read() -> None:
    history = read_history(
        """; a run
        (#jepsen.history.Op{:type :invoke, :f :put, :key "k", :value 3, :process 0, :latency ##NaN} #_{:type :ok}
        {:process :nemesis, :type :info, :f :kill, :value ["n1" "n2"]}
        {:type :ok, :f :put, :key "k", :value 3, :process 0}) ; the end"""
    )

    assert history.calls == [ClientCall("process 0", ("put", "k", 3), 0, 2)]
    assert [fault.text for fault in history.faults] == ['kill ["n1" "n2"]']


def test_free_text_and_other_loggers_are_skipped() -> None:
    failed = '1\t:invoke\t:write\t2\n1\t:info\t:write\t2\tcannot open "C:\\data" {\n  term: 2\n}\n'
    before = "INFO jepsen.core: Running test:\n {:type :info :f :start}\n :level :info :file nil\n"
    after = "INFO jepsen.core: Analyzing...\n{:process 0 :type :ok :f :read}\n0\t:ok\t:write\t1\n"

    assert len(read_history(failed + written("txt", calls("write 1"))).calls) == 2
    assert len(read_history(before + written("log", calls("write 1")) + after).calls) == 1


@pytest.mark.parametrize("form", ["txt", "log"])
@pytest.mark.parametrize(
    "damaged", ["0", "0\t:o", "0\t:ok", "0\t:ok\t:read", "0\t:ok\t:read\t[1", "0 ok read 1", "?\t:ok\t:read\t1"]
)
def test_a_damaged_line_is_an_error(form: str, damaged: str) -> None:
    with pytest.raises(UsageError, match="line 2: "):
        read_history(written(form, "0 invoke read nil") + (PREFIX if form == "log" else "") + damaged)


def test_unknown_lines_and_second_runs_are_errors() -> None:
    with pytest.raises(UsageError, match="line 3: 'hello' is not a Jepsen event"):
        read_history(written("txt", calls("write 1")) + "hello\n")
    with pytest.raises(UsageError, match="line 3: another test begins here"):
        read_history(written("log", calls("write 1")) + "INFO jepsen.core: Running test:\n")


@settings(max_examples=examples(400), derandomize=True, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from(["0", "1", ":c"]),
            st.sampled_from(["read nil", "write 1", 'write "a  b"', "write [1 2]", "cas [1 2]"]),
            st.sampled_from(["ok", "fail", "info"]),
        ),
        max_size=12,
    )
)
def test_all_formats_give_the_same_calls(steps: list[tuple[str, str, str]]) -> None:
    events, open_calls = ["9 invoke write 0"], dict[str, str]()
    for process, call, end in steps:
        if process in open_calls:
            events.append(f"{process} {end} {open_calls.pop(process)}")
        else:
            open_calls[process] = call
            events.append(f"{process} invoke {call}")

    first, *others = [read_history(written(form, ";".join(events))).calls for form in FORMS]

    assert len(first) == sum(" invoke " in one for one in events) - sum(" fail " in one for one in events)
    assert all(other == first for other in others)


@pytest.mark.skipif(not PUBLIC.is_dir(), reason="RAFTFRAME_HISTORIES names no folder with public histories")
def test_public_histories_get_their_published_verdicts() -> None:
    """Each folder has a `verdicts.tsv` with the columns `file`, and `expected` or `linearizable`."""
    expected = {
        table.parent / row["file"]: int(row.get("expected", row.get("linearizable")) in ("fail", "false"))
        for table in PUBLIC.glob("*/verdicts.tsv")
        for row in csv.DictReader(table.read_text(encoding="utf-8").splitlines(), delimiter="\t")
    }

    results = {
        file: CliRunner().invoke(raftframe, ["linearize", str(file)], catch_exceptions=False) for file in expected
    }

    assert expected
    assert {file: result.exit_code for file, result in results.items()} == expected
