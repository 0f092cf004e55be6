"""A saved counterexample fails after an edit that leaves its bug in place, and passes after the fix."""

from __future__ import annotations

import itertools
import json
import runpy
import sys
from pathlib import Path

import pytest

from checker import UsageError, check_schedule
from checker.model.system import Deliver
from checker.traces.matching import SavedStep, StepMatcher, rank_choices
from checker.traces.schedule import saved_step
from examples.replicated_register import replicas
from scenarios.runner.files import run_file
from scenarios.runner.results import Verdict

LOCK = """
from checker import Deliver, EventKind, Send, Step

class Lock:
    actors = ("ann", "bob")
    local_kinds = (EventKind("give", "gifts"), EventKind("steal", "thefts"))

    def initial(self, actor):
        return "holds" if actor == "ann" else "waits"

    def step(self, actor, state, event):
        if not isinstance(event, Deliver):
            if event.kind == "steal":
                return Step("holds")
            if state == "waits":
                return None
            return Step("holds", (Send("bob", "lock version=1"),))
        replies = {"hello": "welcome", "welcome": "lock version=1"}
        if event.message in replies:
            return Step(state, (Send(event.source, replies[event.message]),))
        return Step("holds", ())

    def describe_message(self, message):
        return message

system = Lock()

def one_holder(states):
    return "waits" in states.values()
"""
STEPS = "give ann\ndeliver lock ann -> bob version=1"
HEADER = "scenario: counterexample - one_holder - both hold it\nsystem: {0}:system\ninvariant: {0}:one_holder\n"
SAVED = (
    "minimised: 2 steps to 2\n\ntry give ann  #  1\ntry deliver lock ann -> bob version=1  #  2\nexpect one_holder\n"
)
EDITS = {
    "field": ("version=1", "version=2"),
    "type": ('"lock ', '"grant '),
    "round trip": ('"bob", "lock version=1"', '"bob", "hello"'),
    "later violation": ('{"hello": "welcome", "welcome": "lock version=1"}', '{"lock version=1": "ok", "ok": "go"}'),
    "choice": ('return Step("holds", ())', 'return Step(state, choice="later"), Step("holds", choice="now")'),
    "second event": ('return Step("holds", (S', 'return Step("ready") if state == "holds" else Step("holds", (S'),
}
FIX = ('Step("holds", (Send', 'Step("waits", (Send')
_numbers = itertools.count()


@pytest.fixture(autouse=True)
def _own_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])


def program(*edits):
    text, file = LOCK, Path(f"saved_lock_{next(_numbers)}.py")
    for old, new in edits:
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)
    return file.name


def scenario_result(*edits, text=SAVED):
    Path("saved.scenario").write_text(HEADER.format(program(*edits)) + text)
    (result,) = run_file("saved.scenario").instances
    return result


def run_test(*edits, **options):
    names = runpy.run_path(program(*edits))
    check_schedule(names["system"], STEPS, properties=[names["one_holder"]], **options)


@pytest.mark.parametrize("edit", EDITS)
def test_a_scenario_fails_after_a_harmless_edit(edit):
    assert {failure.check for failure in scenario_result(EDITS[edit]).failures} == {"one_holder"}


@pytest.mark.parametrize("edit", EDITS)
def test_a_pytest_file_fails_after_a_harmless_edit(edit):
    with pytest.raises(AssertionError, match="one_holder violated"):
        run_test(EDITS[edit], violates="one_holder")


def test_a_trace_fails_after_a_harmless_edit_and_passes_after_the_fix(call):
    file = program()
    call("check", f"--system={file}:system", f"--invariant={file}:one_holder", "--bound=gifts=1", "--trace=t.json")

    edited, fixed = (
        json.loads(call("replay", "t.json", "--json", "--system", f"{program(EDITS['round trip'], *fix)}:system")[1])
        for fix in ((), (FIX,))
    )

    assert (edited["verdict"], fixed["verdict"]) == ("fail", "pass")
    assert "deliver welcome bob -> ann" in edited["trace"]["schedule"]
    assert "step 2 is impossible now" in fixed["reason"]


@pytest.mark.parametrize("edit", ["round trip", "later violation"])
@pytest.mark.parametrize(("fix", "checks"), [((), ["never"]), ((FIX,), [])])
def test_a_counterexample_of_a_never_line_gets_the_same_search(edit, fix, checks):
    lines = SAVED.replace("expect one_holder\n", "").replace("\n\n", "\n\nnever all.state == holds\n")
    Path("never.scenario").write_text(f"scenario: saved\nsystem: {program(EDITS[edit], *fix)}:system\n{lines}")

    (result,) = run_file("never.scenario").instances

    assert ([failure.check for failure in result.failures], result.ok) == (checks, not checks)


def test_a_liveness_trace_fails_after_a_harmless_edit_and_passes_after_the_fix(call):
    file = program(("def one_holder", "from checker import EventuallyAlways\n@EventuallyAlways\ndef one_holder"))
    call("check", f"--system={file}:system", f"--eventually={file}:one_holder", "--bound=gifts=1", "--trace=t.json")

    edited, fixed = (
        json.loads(call("replay", "t.json", "--json", "--system", f"{program(EDITS['round trip'], *fix)}:system")[1])
        for fix in ((), (FIX,))
    )

    assert (edited["verdict"], fixed["verdict"]) == ("fail", "pass")
    assert "step 2 is impossible now" in fixed["reason"]


@pytest.mark.parametrize(
    "bug",
    [
        ('version=1"),))', 'version=1"),), choice=str(random.random())), Step(state, choice=str(random.random()))'),
        ('Step("holds", ())', "Step(str(random.random()))"),
        ('"bob", "lock version=1"', '"bob", f"lock version={random.random()}"'),
        ('Step("holds", ())', "Step(state, choice=str(random.random())), Step('holds', choice=str(random.random()))"),
    ],
)
def test_saved_nondeterminism_fails_until_it_is_fixed(call, bug):
    file = program(bug, ("class Lock", "import random\nclass Lock"))
    call("check", f"--system={file}:system", "--bound=gifts=1", "--trace=t.json", "--write=t.scenario")

    assert "deterministic_step" in json.loads(call("replay", "t.json", "--json")[1])["reason"]
    assert (call("replay", "t.json")[0], call("run", "t.scenario")[0]) == (1, 1)
    assert call("replay", "t.json", "--system", f"{program()}:system")[0] == 0
    call("check", f"--system={file}:system", "--bound=gifts=1", "--write=test_saved.py")
    sys.path.append(str(Path.cwd()))
    with pytest.raises(AssertionError, match="deterministic_step"):
        runpy.run_path("test_saved.py")["test_deterministic_step"]()


def test_a_fixed_scenario_passes_silently_if_every_step_applies():
    result = scenario_result(FIX)

    assert (result.verdict, result.warnings) == (Verdict.PASS, ())


def test_a_fixed_scenario_names_its_divergence_and_takes_no_other_kind_of_event():
    """`steal bob` would violate the property."""
    first, second = (scenario_result(EDITS["field"], FIX) for _ in range(2))

    assert (first.verdict, first.warnings[0].span.line) == (Verdict.PASS, 7)
    assert "steps near the saved run has not found the violation" in first.warnings[0].message
    assert first.warnings[0].message == second.warnings[0].message


def test_the_search_takes_no_more_faults_than_the_saved_run():
    assert scenario_result(EDITS["second event"], ('"gifts"', '"crashes"')).verdict is Verdict.PASS


def test_the_search_ignores_a_violation_of_another_property():
    raises = ("        replies =", "        assert event.message != 'welcome'\n        replies =")

    assert scenario_result(EDITS["round trip"], raises).verdict is Verdict.PASS


def test_a_hand_written_try_matches_exactly():
    result = scenario_result(EDITS["field"], text=SAVED.partition("\n")[2])

    assert (result.verdict, result.warnings) == (Verdict.PASS, ())


def test_lines_that_a_user_adds_keep_their_meaning():
    added = "try deliver lock ann -> bob version=7\nexpect bob.state == waits\n"
    text = SAVED.replace("try deliver", added + "try deliver")

    assert scenario_result(FIX, text=text).verdict is Verdict.PASS
    assert scenario_result(FIX, text=text.replace(added, added[4:])).failures[0].check == "action"
    assert scenario_result(EDITS["round trip"], text=text).failures[0].check == "one_holder"


def test_a_condition_is_checked_on_a_run_in_which_every_step_applies():
    text = SAVED.replace("\n\n", "\n\nnever bob.state == holds\n").removesuffix("expect one_holder\n")

    assert [failure.check for failure in scenario_result(EDITS["round trip"], FIX, text=text).failures] == ["never"]


GIVEN = """scenario: counterexample - leader_completeness - a bug that is fixed
options: noop=off, announce_commit=off
app: raftframe.api.app:RecordingApp
minimised: 16 steps to 12 (39 replays), 1-minimal: no single step can be removed
servers: 3

given s1.log = [1 1]
given s2.term = 1
timeout s2
deliver RequestVote s2 -> s1 term=2
deliver RequestVote s2 -> s3 term=2
deliver RequestVoteResponse s3 -> s2 term=2 grant
client c1 x to s2
deliver AppendEntries s2 -> s3 term=2 entries=1
timeout s1
deliver RequestVote s1 -> s3 term=3
try deliver RequestVoteResponse s3 -> s1 term=3 grant
try deliver AppendEntriesResponse s3 -> s2 term=2
expect leader_completeness
"""


def test_the_search_does_not_continue_from_a_state_that_correct_code_never_has():
    """Another server can win the term of the given entries."""
    Path("given.scenario").write_text(GIVEN)

    assert run_file("given.scenario").instances[0].verdict is Verdict.PASS


def test_a_known_bug_stays_known_after_a_harmless_edit():
    text = "known-bug: one_holder; ann keeps the lock\n" + SAVED

    assert scenario_result(EDITS["type"], text=text).verdict is Verdict.KNOWN_BUG


def test_a_hand_written_schedule_that_applies_is_not_continued():
    run_test(EDITS["later violation"])
    with pytest.raises(AssertionError, match="step 2 is impossible now"):
        run_test(EDITS["round trip"])


def test_a_test_cannot_guard_a_property_that_it_does_not_check():
    with pytest.raises(UsageError, match=r"violates one_holdr, which is not checked.*one_holder"):
        run_test(FIX, violates="one_holdr")


def test_the_message_with_most_saved_words_comes_first():
    messages = [
        Deliver(at, {"type": kind, "key": key, "v": 2}) for at, (kind, key) in enumerate(("ay", "bx", "ax", "ax"))
    ]
    ranks = [
        StepMatcher(None).rank(SavedStep("deliver", "", "", "a", ("key=x", "v=1"), n), messages) for n in (1, 2, 9)
    ]

    assert [[delivery.source for delivery in rank] for rank in ranks] == [[2, 3, 0], [3, 2, 0], [3, 2, 0]]


def test_a_choice_survives_a_moved_line():
    assert rank_choices("thread 1 is held at a.py:13", ["", "thread 1 is held at a.py:20"])[0].endswith("20")


@pytest.mark.parametrize(
    "line",
    ["deliver put primary -> backup 1 v=1 nth 2 (slow)", 'deliver "primary" -> "backup 1" "put v=1" nth 2 ("slow")'],
)
def test_both_spellings_of_a_line_give_the_same_step(line):
    assert saved_step(replicas, line) == SavedStep("deliver", "primary", "backup 1", "put", ("v=1",), 2, "slow")
