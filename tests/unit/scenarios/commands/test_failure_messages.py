"""A message about a failure or an empty pass says what is true."""

import json
from collections import OrderedDict, UserDict, defaultdict, deque
from pathlib import Path

import pytest

from checker import AlwaysEventually, Bounds, Eventually, ObjectSystem, check
from checker.model.properties import reason_of
from checker.objects.memory.messages import pack


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ("expect count(AppendEntries) > 0", "the count is 0, not > 0"),
        ("expect count(AppendEntries) != 0", "the count is 0, and should not be"),
        ("expect count(AppendEntries) == 1", "the count is 0, not 1"),
        ("elect s1\nsettle\nexpect inflight(s1 -> s2) > 0", "inflight(s1 -> s2) is 0, not > 0"),
        ("elect s1\npause s1\nexpect one leader", "no running server leads: s1 is paused"),
        (
            "given logs\n  s3: 1 1\nisolate s3\nelect s1\nclient c1 credit 1 to s1\nexpect logs match s1 s3",
            "their commands differ at index 2",
        ),
    ],
)
def test_a_failed_condition_says_what_differs(call, lines, message):
    Path("a.scenario").write_text(f"scenario: a\n\n{lines}\n")

    code, output, errors = call("run", "a.scenario", "--json")

    assert code == 1 and message in output, errors


@pytest.mark.parametrize(
    ("data", "key", "text"),
    [(OrderedDict(x=1), "x", "{x: 1}"), (pack({"x": 1}), "x", "{x: 1}"), (deque([1]), 0, "[1]")],
)
def test_a_property_can_read_a_packed_collection_and_return_false(data, key, text):
    packed = pack(data)

    assert (packed[key], len(packed), [*packed]) == (1, 1, [*data])
    assert reason_of(False, {"s1": packed}) == f"it returned False for s1: {text}"


def test_reading_a_packed_defaultdict_leaves_it_empty():
    packed = pack(defaultdict(int))

    assert packed["x"] == 0 and not packed


def test_a_collection_that_raises_is_not_blamed_on_the_property():
    class Closed(UserDict):
        def __iter__(self):
            raise OSError

    assert reason_of(False, {"s1": Closed(x=1)}) == "it returned False for s1: {'x': 1}"


class Lamp:
    def __init__(self):
        self.is_on = False

    def toggle(self):
        self.is_on = not self.is_on


@pytest.mark.filterwarnings("ignore::checker.EmptyPassWarning")
@pytest.mark.parametrize(
    ("kind", "is_on", "warns"), [(Eventually, False, True), (Eventually, True, False), (AlwaysEventually, False, False)]
)
def test_eventually_is_unknown_if_the_initial_state_decides_it(kind, is_on, warns):
    lamps = ObjectSystem(["a"], lambda _name, _node: Lamp(), events={"toggle": Lamp.toggle}, unbounded=["toggle"])

    report = check(lamps, properties=[kind(lambda nodes: nodes["a"].is_on == is_on)], bounds=Bounds())

    assert report.verdict == ("unknown" if warns else "pass")
    assert ("holds in the initial state" in "".join(report.vacuous)) == warns


def test_a_search_with_free_timers_warns_if_the_initial_state_decides_it(call):
    search = "explore\n  vary deliver, timeout, heartbeat\n  eventually no leader\n"
    Path("a.scenario").write_text(f"scenario: a\nservers: 1\n\n{search}")

    assert "holds in the initial state" in call("run", "a.scenario")[1]


def test_coverage_of_an_adapted_raft_denies_no_rule_of_the_built_in_one(call):
    Path("a.scenario").write_text("scenario: a\nsystem: examples.small_raft:raft\n\nelect s1\n")

    code, output, errors = call("coverage", "a.scenario", "--json")

    assert json.loads(output)["marks"] == {"became_candidate": ["a.scenario"], "became_leader": ["a.scenario"]}
    assert code == 0 and "lists no rules" in errors
