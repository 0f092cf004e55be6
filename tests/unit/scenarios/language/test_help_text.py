"""`raftframe help`: each verb has an example, and each form of a condition or a pattern can be written."""

from __future__ import annotations

import pytest

from scenarios.language.help_text import help_text
from scenarios.language.loader import load
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from scenarios.raft.words import CONDITIONS, PATTERNS

HEADER = "scenario: an example\nservers: 3\napp: bank\n\nclient c1 credit 10 as op1\n"


@pytest.mark.parametrize("name", BUILT_IN_RAFT.verbs)
def test_the_help_of_a_verb_shows_its_syntax_and_its_example(name: str) -> None:
    verb = BUILT_IN_RAFT.verbs[name]

    text = help_text(BUILT_IN_RAFT, name)

    assert text.startswith(f"{verb.syntax}\n    {verb.help}\n")
    assert verb.example.splitlines()[0] in text


def test_the_list_has_every_verb_and_names_the_other_topics() -> None:
    text = help_text(BUILT_IN_RAFT)

    assert all(f"  {verb.syntax}\n      {verb.help}\n" in text for verb in BUILT_IN_RAFT.verbs.values())
    assert "help conditions" in text
    assert "help patterns" in text


@pytest.mark.parametrize("form", [form for forms in CONDITIONS for form in forms])
def test_each_condition_of_the_help_can_be_written(form: str) -> None:
    loaded = load("example.scenario", text=f"{HEADER}expect {form}\n")

    assert not loaded.errors, "\n".join(map(str, loaded.errors))
    assert form in help_text(BUILT_IN_RAFT, "conditions")


@pytest.mark.parametrize("form", [form for forms in PATTERNS for form in forms])
def test_each_pattern_of_the_help_can_be_written(form: str) -> None:
    loaded = load("example.scenario", text=f"{HEADER}drop {form}\n")

    assert not loaded.errors, "\n".join(map(str, loaded.errors))
    assert form in help_text(BUILT_IN_RAFT, "patterns")
