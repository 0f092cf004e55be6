"""Words of other tools: each has a hint that is right, and the hints can be written as they stand."""

from __future__ import annotations

import pytest

from scenarios.language import tree
from scenarios.language.header import KEYS
from scenarios.language.hints import WORDS, suggest_line
from scenarios.language.terms import Compare, FieldRef, Items, Number, Selector
from scenarios.language.vocabulary import STAGES
from scenarios.raft import words as features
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
        ("s1 crash", "the verb comes first: crash s1"),
        ("add-nodes 3 voters=(1,2,3)", "write in the header: servers: 3"),
        ("sleep 2s", "write: advance 2s"),
        ("delivr any", "did you mean `deliver`?"),
    ],
)
def test_statements_of_other_tools(line: str, hint: str) -> None:
    """The hint is what to write instead."""
    assert suggest_line(line, BUILT_IN_RAFT) == hint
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


def test_lists_may_have_commas() -> None:
    """As in Python; an empty place is an error."""
    s1 = Selector("s1", "server")

    assert statement("expect s1.log == [1, 1]") == tree.Expect(
        Compare(FieldRef((s1,), "log"), "==", Items((Number(1), Number(1))))
    )
    voters = Voters(("s1", "s2"))
    assert statement("expect s1.config == [s1, s2]") == tree.Expect(Compare(FieldRef((s1,), "config"), "==", voters))
    assert said("expect s1.log == [1,, 1]")
