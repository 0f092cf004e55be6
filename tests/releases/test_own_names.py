"""A user's own event or attribute wins over a keyword or hook that a later release has added."""

import re
from functools import partial

import pytest

from checker import Bounds, EventKind, ObjectSystem, RaftAdapter, Step, Unbounded, check
from checker.model import abilities
from checker.model.system import Deliver, Send
from checker.workloads import Service
from examples.small_raft import Server, server
from scenarios.language.loader import load
from scenarios.language.vocabulary import ORIGINAL_VERBS, Vocabulary
from scenarios.raft.adapter.vocabulary import ADAPTED_RAFT
from scenarios.runner import run_file
from scenarios.services.vocabulary import SERVICE

from .support import ROOT

LATER_VERBS = sorted({*Vocabulary().verbs, *SERVICE.verbs, *ADAPTED_RAFT.verbs} - ORIGINAL_VERBS)
NAMES = ("s1", "s2", "s3")


class CountingServer(Server):
    own_events = 0

    def count(self):
        self.own_events += 1


def cluster(names):
    events = {"tick": Server.tick, "command": Server.propose} | dict.fromkeys(LATER_VERBS, CountingServer.count)
    make = lambda name, node: CountingServer(name, names, node.send)  # noqa: E731
    return ObjectSystem(names, make, on_message=Server.receive, events=events)


plain = cluster(NAMES)
service = Service(cluster(NAMES))
raft = RaftAdapter(
    cluster,
    server=server,
    events=dict.fromkeys(("expire_leader", "expire_transfer", "expire_quorum")),
    without=["clock"],  # with a clock, `elapse` is an event of the adapter
)


def run(folder, system, text):
    path = folder / "own.scenario"
    path.write_text(f"scenario: own names\nsystem: {__name__}:{system}\n\n{text}\n")
    result = run_file(path)
    assert not result.errors, result.errors[0]
    return result.instances[0]


def test_the_list_of_original_verbs_has_not_grown():
    assert len(ORIGINAL_VERBS) == 59
    assert {"sweep", "premise", "recovers", "elapse", "measure", "pass_time", "expire_lease"} <= {*LATER_VERBS}


@pytest.mark.parametrize("system", ["plain", "service", "raft"])
def test_an_own_event_wins_over_each_later_verb(system, tmp_path):
    forms = ("{} s2", "{} s1 s2", "{} all", "try {} s2", "{} at s2", "for x in s2\n  {} $x", "event {} s2")
    lines = [form.format(verb) for verb in LATER_VERBS for form in forms]

    result = run(tmp_path, system, "\n".join([*lines, f"expect s2.own_events == {len(lines)}"]))

    assert result.ok, result.failures[0]


@pytest.mark.parametrize("verb", LATER_VERBS)
@pytest.mark.parametrize("servers", ["s2", "s1 s2", "all"])
def test_lint_without_an_import_accepts_an_own_event(verb, servers):
    assert load(text=f"scenario: own names\nsystem: mine.py:system\n\n{verb} {servers}\n").errors == ()


def test_lint_without_an_import_reports_a_sweep_without_a_block():
    (error,) = load(text="scenario: own names\nsystem: mine.py:system\n\nsweep crash s1\n").errors

    assert error.message == "`sweep` needs a block"


def test_a_verb_keeps_its_other_forms_beside_an_own_event(tmp_path):
    result = run(tmp_path, "raft", "elect s1\npremise s1 is leader\nexpect s1.own_events == 0")

    assert result.ok, result.failures[0]


def test_the_conformance_suite_means_the_verb():
    path = next(
        path
        for path in sorted((ROOT / "scenarios/library/portable/elections").glob("*.scenario"))
        if re.search(r"^pass_time s\d$", path.read_text(), re.MULTILINE)
    )

    own, usual = (
        run_file(path, system=system).instances[0] for system in (f"{__name__}:raft", "examples.small_raft:raft")
    )

    assert (own.verdict, usual.verdict) == ("pass", "pass")
    assert not any(step.name == "pass_time" for step in own.trace.steps)


def hook_names():
    """Return each name that the source looks up on a system, apart from the hooks of the first release."""
    source = "".join(path.read_text() for top in ("checker", "scenarios") for path in (ROOT / top).rglob("*.py"))
    probed = re.findall(r'\b(?:getattr|hasattr)\([\w.]*system, "([a-z]\w*)"', source)
    members = [name for name in abilities.MEMBERS if not name.startswith("_")]
    return sorted({*probed, *members, *abilities.PUBLIC_METHODS} - {*abilities.PUBLIC_VALUES, *FIRST_HOOKS})


FIRST_HOOKS = ("step", "describe_state", "describe_message")


class Counters:
    actors = ("a", "b")
    local_kinds = (EventKind("add", "adds"), EventKind("restart", "restarts"))

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            return Step(state + 1)
        return Step(state, (Send("b", "one"),)) if event.kind == "add" else Step(state)


def never_called(self, first, second, third, fourth, fifth):
    raise AssertionError


def is_called(self, *arguments):
    raise AssertionError("raftframe has called a method of the user's")


def below_two(states):
    return states["b"] < 2


WithValues = type("WithValues", (Counters,), dict.fromkeys(hook_names(), "mine"))
WithOtherMethods = type(
    "WithOtherMethods", (Counters,), dict.fromkeys((*hook_names(), *abilities.PUBLIC_VALUES), never_called)
)
WithPrivateHooks = type(
    "WithPrivateHooks", (Counters,), dict.fromkeys({*hook_names()} - {*abilities.PUBLIC_METHODS}, is_called)
)
with_values, with_other_methods, with_private_hooks = WithValues(), WithOtherMethods(), WithPrivateHooks()
WITH_OWN_ATTRIBUTES = ("with_values", "with_other_methods", "with_private_hooks")


def test_the_hooks_are_found_in_the_source():
    assert {"live", "take_warnings", "crash_effects", "counts_writes", "APPLICATION_SEARCH", "read"} <= {*hook_names()}


@pytest.mark.parametrize("wrap", [lambda system: system, Service], ids=["alone", "in a service"])
@pytest.mark.parametrize("name", WITH_OWN_ATTRIBUTES)
@pytest.mark.parametrize("search", [{"bounds": Bounds({"adds": 2})}, {"strategy": Unbounded(runs=20)}], ids=str)
def test_a_search_takes_no_own_attribute_for_a_hook(name, wrap, search):
    search_of = partial(check, properties=[below_two], **search)

    (found,), (expected,) = (search_of(wrap(system)).violations for system in (globals()[name], Counters()))

    assert (found.property, found.trace.steps) == ("below_two", expected.trace.steps)


class OwnObjects(ObjectSystem):
    def __init__(self):
        super().__init__(
            NAMES, lambda name, node: CountingServer(name, NAMES, node.send), events={"add": CountingServer.count}
        )
        for name in {*hook_names(), "failed_sync_loses_data"} - {*dir(self)}:
            setattr(self, name, "mine")


def test_a_subclass_keeps_the_names_that_its_base_class_lacks():
    system = OwnObjects()

    assert (system.recovered, system.failed_sync_loses_data) == ("mine", "mine")
    assert check(system, strategy=Unbounded(runs=5)).verdict == "pass"


@pytest.mark.parametrize("name", WITH_OWN_ATTRIBUTES)
def test_a_scenario_takes_no_own_attribute_for_a_hook(name, tmp_path):
    result = run(tmp_path, name, "add a\ncrash a\nsettle\nshow\nexplore\n  limit runs 3\nexplore\n  vary deliver, add")

    assert result.ok, result.failures[0]
