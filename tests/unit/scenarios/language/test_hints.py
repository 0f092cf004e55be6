"""Words of other tools: each has a hint that is right, and the hints can be written as they stand."""

from __future__ import annotations

import pytest

from scenarios.language import tree
from scenarios.language.diagnostics import Diagnostic
from scenarios.language.header import KEYS
from scenarios.language.hints import WORDS
from scenarios.language.loader import load
from scenarios.language.terms import Compare, FieldRef, Items, Number, Selector
from scenarios.language.vocabulary import STAGES, Vocabulary
from scenarios.raft import words as features
from scenarios.raft.adapter.vocabulary import NAMED_RAFT
from scenarios.raft.hints import OTHER_LINES, SYNONYMS
from scenarios.raft.tree import Voters
from scenarios.raft.vocabulary import BUILT_IN_RAFT

from .support import loaded, said, statement

CLOSED_LISTS = {
    "field": features.FIELDS,
    "message type": features.MESSAGE_TYPES,
    "role": features.ROLES,
    "outcome": features.OUTCOMES,
    "stage": STAGES,
    "header": KEYS,
    "verb": BUILT_IN_RAFT.statement_verbs,
}


@pytest.mark.parametrize("line", OTHER_LINES)
def test_a_line_that_is_suggested_is_right(line: str) -> None:
    """It can be copied into the file."""
    assert loaded(f"elect s1\n{line}").ok


def test_words_that_are_suggested_exist() -> None:
    """Each is in its list, and no word of a list is taken for one of another tool."""
    assert not set(" ".join(OTHER_LINES.values()).split()) & set(CLOSED_LISTS["verb"])
    for kind, words in [*WORDS.items(), *SYNONYMS.items()]:
        assert words.keys() <= set(CLOSED_LISTS[kind])
        assert not set(" ".join(words.values()).split()) & set(CLOSED_LISTS[kind])


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("kill s1", "write: crash s1"),
        ("reboot s1", "write: restart s1"),
        ("disconnect s2", "write: isolate s2"),
        ("submit 5", "write: client c1 credit 10 to s1"),
        ("assert s1 is leader", "write: expect s1 is leader"),
        ("deliver-msgs 1 2 3", "write: deliver any to s1 all"),
        ("AppendEntries s1 -> s2", "write: deliver AppendEntries s1 -> s2"),
        ("s1 crash", "write: crash s1"),
        ("add-nodes 3 voters=(1,2,3)", "write in the header: servers: 3"),
        ("sleep 2s", "write: advance 2s"),
        ("delivr any", "did you mean `deliver`?"),
    ],
)
def test_statements_of_other_tools(line: str, hint: str) -> None:
    """The hint is what to write instead."""
    assert [found.label for found in loaded(line).errors] == [hint]


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("expect s1.commit_index == 1", "did you mean `commit`?"),
        ("expect s1.votedFor == s1", "did you mean `voted_for`?"),
        ("deliver MsgApp s1 -> s2", "did you mean `AppendEntries`?"),
        ("expect s1 is primary", "did you mean `leader`?"),
        ("expect leader is s1", "write: s1 is leader"),
        ("elect s1 => ok", "write: elect s3 => refused"),
    ],
)
def test_words_of_other_tools(line: str, hint: str) -> None:
    """Fields, messages and roles go by the names of the paper, of etcd and of databases, too."""
    assert [found.label for found in loaded(line).errors] == [hint]


FROM_MEMORY = {
    "wait until s1 is leader": "run until s1 is leader",
    "wait for leader": "run until some leader",
    "wait op1": "await op1",
    "wait 5": "advance 5s",
    "run 5": "step 5",
    "reconnect s3": "heal",
    "try deliver all": "try deliver any all",
    "deliver all to s1": "deliver any to s1 all",
    "drop all": "drop any",
    "drop s1 s2": "drop any s1 -> s2",
    "assert len(s1.log) == 2 && leader exists": None,  # four corrections
    "assert len(s1.log) == 2": "expect s1.log.length == 2",
    'expect !quiet because "a && !b"': 'expect not quiet because "a && !b"',
    "eventually leader exists": "eventually some leader",
    "expect leader == s1": "expect s1 is leader",
    "expect s1.term is 1": "expect s1.term == 1",
    "expect op1.result == 5": "await op1 => ok 5",
    "expect s1.commit > 0 within 5": "eventually s1.commit > 0 within 5 steps",
    "split s1, s2 s3": "partition s1 | s2 s3",
    "partition [s1] [s2 s3]": "partition s1 | s2 s3",
    "kill s1, s2": "crash s1 s2",
    "s1 kill": "crash s1",
    "c1 credit 1": "client c1 credit 1",
    "kill node1": None,
    "wait for new leader": None,  # `some leader` may be the old one
    "partition {s1, s2} {s3}": "partition s1 s2 | s3",
    "partition s1 s2 s3": "partition s1 | s2 s3",
    "partition s1": "isolate s1",
    "cut s1 s2": "cut s1 | s2",
    "heal s1 s2": "heal s1 | s2",
    "block s1 -> s2": "cut s1 -> s2",
    "crash the leader": "crash leader",
    "crash any follower": "crash follower",
    "deliver AppendEntries s1 => s2": "deliver AppendEntries s1 -> s2",
    "deliver all AppendEntries": "deliver AppendEntries all",
    "deliver next": "deliver any",
    "drop all AppendEntries to s2": "drop AppendEntries to s2",
    "delay AppendEntries for 100ms": "delay AppendEntries by 100ms",
    "release": "release all",
    "submit debit 2": "client c1 debit 2",
    "client debit 2": "client c1 debit 2",
    "op2 = client c1 credit 1": "client c1 credit 1 as op2",
    'client c1 credit 1 => "done"': 'client c1 credit 1 => ok "done"',
    "expect op1 == ok": "expect op1 is ok",
    "expect leader != s1": "expect s1 is not leader",
    "expect s2 s3 are followers": "expect s2 s3 is follower",
    "expect exactly one leader": "expect one leader",
    "eventually quiet within 5 seconds": "eventually quiet within 5s",
    "eventually within 2s quiet": "eventually quiet within 2s",
    "remove s3": "reconfigure remove s3",
    "transfer s1 to s2": "transfer s1 -> s2",
    "transfer leadership to s2": "transfer leader -> s2",
}
BEGINNING = "elect s1\nclient c1 credit 10 as op1\n"


def suggested_lines(body: str, header: str = "servers: 3") -> list[str]:
    labels = (found.label for found in loaded(body, header).errors)
    return [label.removeprefix("write: ") for label in labels if label.startswith("write: ")]


@pytest.mark.parametrize(("line", "right"), FROM_MEMORY.items())
def test_a_line_from_memory_leads_to_one_that_works(line: str, right: str | None) -> None:
    assert suggested_lines(BEGINNING + line) == ([right] if right else [])
    assert right is None or loaded(BEGINNING + right).ok


@pytest.mark.parametrize("header", ["servers: 3", "system: raft\nservers: 4"])
def test_each_line_that_is_suggested_for_a_verb_of_another_tool_is_read(header: str) -> None:
    verbs = [words.split()[-1] for table in (WORDS["verb"], SYNONYMS["verb"], OTHER_LINES) for words in table.values()]
    rests = ("", " s1", " s1 s2", " 5", " until s1 is leader", " s1 -> s2", " x y z")

    lines = {line for verb in verbs for rest in rests for line in suggested_lines(verb + rest, header)}

    messages = {line: [found.message for found in loaded(line, header).errors] for line in lines}
    assert "crash s1 s2" in lines
    assert {line: said for line, said in messages.items() if said and "needs a block" not in said[0]} == {}


@pytest.mark.parametrize("line", ["retry c1", "expect c1.result == 10", 'expect c1.reply == "x"', "expect c1 is ok"])
def test_advice_about_a_command_has_a_line_that_works(line: str) -> None:
    label = loaded(BEGINNING + line).errors[0].label

    assert "`as op1`" in label
    assert loaded(BEGINNING + label.split("`")[3], "requires: sessions").ok


@pytest.mark.parametrize(("line", "hint"), [("parallel:", "commands overlap"), ("servers: 5", "up to the header")])
def test_only_a_header_is_sent_to_the_header(line: str, hint: str) -> None:
    assert hint in loaded(BEGINNING + line).errors[0].label


@pytest.mark.parametrize(
    ("body", "right"),
    [
        ("let old = leader\ncrash old", "crash $old"),
        ("for i in 1..3\n  step $i", "for i in 1, 2, 3"),
        ("explore\n  limit depth=10", "limit depth 10"),
        ("explore\n  bound crashes=1", "limit crashes 1"),
        ("explore\n  expect one leader", "always one leader"),
    ],
)
def test_a_hint_knows_the_variables_and_the_block_of_its_line(body: str, right: str) -> None:
    assert suggested_lines(body) == [right]


def errors_of_an_adapter(line: str) -> tuple[Diagnostic, ...]:
    return load(text=f"scenario: a\nsystem: adapter.py:raft\n\n{line}", vocabulary_of=lambda *_: NAMED_RAFT).errors


def errors_of_a_lock(line: str) -> tuple[Diagnostic, ...]:
    words = Vocabulary(actors=("ann", "bob"), events=("pass_on",))
    return load(text=f"scenario: a\nsystem: lock.py:workers\n\n{line}", vocabulary_of=lambda *_: words).errors


@pytest.mark.parametrize(
    ("line", "right"),
    [
        ("ann pass_on", "pass_on ann"),
        ("ann.pass_on()", "pass_on ann"),
        ("pass_on(ann)", "pass_on ann"),
        ("trigger pass_on ann", "pass_on ann"),
        ("stop ann", "crash ann"),
        ("expect not ann.holds_lock", "expect not ann.holds_lock == true"),
        ("expect ann.holds_lock and bob.peer == 'ann'", 'expect ann.holds_lock == true and bob.peer == "ann"'),
    ],
)
def test_a_line_about_a_class_leads_to_one_that_works(line: str, right: str) -> None:
    assert [found.label for found in errors_of_a_lock(line)] == [f"write: {right}"]
    assert not errors_of_a_lock(right)


@pytest.mark.parametrize(("line", "right"), [("propose s1 x", "write to s1"), ("get x", "read to s1")])
def test_an_adapted_raft_is_offered_no_command_of_the_bank(line: str, right: str) -> None:
    assert [error.label for error in errors_of_an_adapter(line)] == [f"write: client c1 {right}"]


def test_a_verb_of_another_kind_of_system_is_not_taken_for_a_typo() -> None:
    assert errors_of_an_adapter("set s1.term = 5")[0].label.startswith("it needs the built-in Raft;")
    assert loaded("event timer s1").errors[0].label == "it needs a RaftAdapter"
    assert errors_of_a_lock("elect ann")[0].label == (
        "it needs the built-in Raft or a RaftAdapter; the events of this system are pass_on"
    )


@pytest.mark.parametrize(
    ("line", "way_out"),
    [
        ("client c1 reserve 2 => reserved", "for an answer, write: => ok reserved"),
        ("expect s1.free == 3", "for a field of the application, write: state.free"),
        ("never two leaders", "raftframe help conditions"),
        ("eventually converged", "raftframe help conditions"),
        ("wait until converged", "`run until C`"),
        ("deliver 3", "`any` matches all types"),
        ("tick", "|      ^\n"),
    ],
)
def test_an_error_without_a_whole_line_names_a_way_out(line: str, way_out: str) -> None:
    assert way_out in str(loaded(line).errors[0])


def test_a_line_that_works_is_the_only_advice_about_its_line() -> None:
    (error,) = loaded("deliver AppendEntries s1 => s2").errors

    assert error.notes == loaded("heal all").errors[0].notes == ()


def test_an_option_without_a_value_is_shown_with_one() -> None:
    assert loaded("elect", "options: prevote").errors[0].label == "write: prevote=on"


def test_lists_may_have_commas() -> None:
    """As in Python; an empty place is an error."""
    s1 = Selector("s1", "server")

    assert statement("expect s1.log == [1, 1]") == tree.Expect(
        Compare(FieldRef((s1,), "log"), "==", Items((Number(1), Number(1))))
    )
    voters = Voters(("s1", "s2"))
    assert statement("expect s1.config == [s1, s2]") == tree.Expect(Compare(FieldRef((s1,), "config"), "==", voters))
    assert said("expect s1.log == [1,, 1]")


@pytest.mark.parametrize("amount", ["2s", "3 timeouts"])
def test_lint_without_an_import_accepts_both_forms_of_elapse(amount: str) -> None:
    assert not loaded(f"elapse for {amount}", "system: mine.py:system").errors
