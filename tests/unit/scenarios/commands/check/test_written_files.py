"""Every counterexample can be written, as a scenario and as a test, and its file repeats it.

Each system has one run that violates its property: the one with the last choice and the last message. The reason
names what happened, so a file that changes a command, a message or a choice fails for another reason, or passes.
"""

from __future__ import annotations

import itertools
import json
import runpy
import sys
import warnings
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

PIECES = [*"\"'#$()[]{}\\ \n\t,.:=|*-é\u2028", "  ", " -> ", "=>", '"""', " #2", " (x)", "$x", "x", "y", "007", "1"]
PIECES += ["to", " to s1", " at ", " as ", "all", "any", "nth 2", "again ", "try", "deliver", "crash", "s1.term", "x=1"]
texts = st.lists(st.sampled_from(PIECES), min_size=1, max_size=4).map("".join)
names = st.sampled_from(["a", "b", "node-1", "10.0.0.1:80", "my node", "all", "to", "é", "s1", "leader"]) | texts
plain_values = st.none() | st.booleans() | st.integers(-2, 2) | st.sampled_from([0.5, 10**20]) | texts
values = st.recursive(
    plain_values | st.binary(max_size=2), lambda inner: st.lists(inner, max_size=2).map(tuple), max_leaves=3
)
documents = st.recursive(
    plain_values,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.just("type") | texts, inner, max_size=2),
    max_leaves=3,
)
networks = st.sampled_from(["unordered", "fifo", "tcp", "ever-sent"])


def several(strategy, *, unique_by=repr):
    return st.lists(strategy, min_size=1, max_size=3, unique_by=unique_by)


PLAIN = """
from checker import Deliver, EventKind, Local, Send, Step

class Courier:
    actors = ACTORS
    local_kinds = (EventKind(KIND, "sends"),)

    def initial(self, actor):
        return ()

    def step(self, actor, state, event):
        if isinstance(event, Deliver) and len(state) < 3:
            return tuple(Step((*state, ascii((event.message, one))), choice=one) for one in CHOICES)
        if isinstance(event, Local) and actor == ACTORS[0] and not state:
            sends = tuple(Send(ACTORS[1], message) for message in MESSAGES)
            return tuple(Step((ascii(one),), sends, choice=one) for one in CHOICES)
        return None

system = Courier()

def holds(states):
    if states[ACTORS[0]] == (ascii(CHOICES[-1]),) and ascii((MESSAGES[-1], CHOICES[-1])) in states[ACTORS[1]]:
        return "it has arrived"
"""
OBJECTS = """
from checker import ObjectSystem

class Courier:
    def __init__(self, name, node):
        self.name, self.node, self.chosen, self.got = name, node, None, None

    def send(self):
        self.chosen = ascii(self.node.choose(CHOICES))
        for message in MESSAGES:
            self.node.send(ACTORS[1], message)

    def receive(self, sender, message):
        self.got = ascii((message, self.node.choose(CHOICES)))

system = ObjectSystem(ACTORS, Courier, Courier.receive, events={KIND: Courier.send})

def holds(nodes):
    if (nodes[ACTORS[0]].chosen, nodes[ACTORS[1]].got) == (ascii(CHOICES[-1]), ascii((MESSAGES[-1], CHOICES[-1]))):
        return "it has arrived"
"""
PIPE = """
import json, sys

def answer(event):
    sends = [{"to": ACTORS[1], "message": one} for one in MESSAGES if event.get("name") == KIND]
    is_last = len({json.dumps(one, sort_keys=True) for one in (event.get("message"), MESSAGES[-1])}) == 1
    return {"state": {"has_last": is_last}, "sends": sends}

if __name__ == "__main__":
    print(json.dumps({"version": 2, "nodes": ACTORS, "events": [{"name": KIND, "budget": "sends"}]}), flush=True)
    for line in sys.stdin:
        print(json.dumps([answer(request.get("event", {})) for request in json.loads(line)]), flush=True)
    sys.exit()

from checker import PipeSystem

system = PipeSystem([sys.executable, "-S", __file__])

def holds(nodes):
    return "it has arrived" if nodes[ACTORS[1]]["has_last"] else None
"""
ADAPTED = """
from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, server

class Chooser(Server):
    def __init__(self, name, names, node):
        self.node, self.chosen = node, {}
        super().__init__(name, names, node.send)
        if self.term:
            self.choose("restart")

    def choose(self, where):
        if where == WHERE:
            self.chosen[where] = ascii(self.node.choose(CHOICES))

    def tell(self, peer, kind, **fields):
        self.choose(kind)
        self.send(peer, {"type": kind, "term": self.term, "note": MESSAGES[-1], **fields})

    def receive(self, sender, message):
        super().receive(sender, {key: value for key, value in message.items() if key != "note"})

    def propose(self, number):
        if self.role == "leader":
            self.choose("command")
        return super().propose(number)

    def audit(self):
        self.choose("audit")

def cluster(names):
    events = {"tick": Chooser.tick, "command": Chooser.propose, KIND: Chooser.audit}
    return ObjectSystem(names, lambda name, node: Chooser(name, names, node), Chooser.receive, events=events)

system = RaftAdapter(cluster, server=server)

def holds(servers):
    if any(one.state.chosen.get(WHERE) == ascii(CHOICES[-1]) for one in servers.values()):
        return "it has arrived"
"""
APPLICATION = """
from raftframe import Applied

class Shop:
    def initial_state(self):
        return ()
    def problem_with(self, order):
        return None
    def apply(self, orders, order):
        return Applied((*orders, order), order)

def holds(states):
    return "it has arrived" if tuple(COMMANDS) in states.values() else None
"""
_numbers = itertools.count()


@pytest.fixture(autouse=True)
def _own_path(monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])


def module_with(source, **constants):
    file = Path(f"written_case_{next(_numbers)}.py")
    file.write_text("".join(f"{name} = {value!a}\n" for name, value in constants.items()) + source, encoding="utf-8")
    return file.name


def assert_scenario_repeats(call, words):
    file = Path(f"found_{next(_numbers)}.scenario")
    code, out, errors = call("check", *words, "--reduce", "none", "--write", file.name)
    assert (code, file.exists(), "it has arrived" in out) == (1, True, True), errors

    code, out, errors = call("run", file.name, "--json")

    (result,) = json.loads(out)["results"][0]["instances"]
    assert ({one["check"] for one in result["failures"]}, result["warnings"]) == ({"holds"}, []), file.read_text()
    assert "it has arrived" in out


def assert_test_repeats(call, words):
    file = Path(f"test_found_{next(_numbers)}.py")
    code, _out, errors = call("check", *words, "--reduce", "none", "--write", file.name)
    assert (code, file.exists()) == (1, True), errors

    sys.path.insert(0, str(Path.cwd()))
    with warnings.catch_warnings(action="error"), pytest.raises(AssertionError, match="it has arrived") as raised:
        runpy.run_path(file.name)["test_holds"]()

    assert "no longer fits" not in str(raised.value), file.read_text()


def assert_both_repeat(call, module, *words):
    words = ("--system", f"{module}:system", "--invariant", f"{module}:holds", *words)
    assert_scenario_repeats(call, words)
    assert_test_repeats(call, words)


def examples(count):
    return settings(max_examples=count, derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))


actors = st.lists(names, min_size=2, max_size=2, unique=True).map(tuple)


@examples(15)
@example(("a", "b"), "go", ["m #2", "m"], ["x", "x) (y"], "unordered")
@example(("a", "b"), "a b", ["m", "m (x)"], ["x", ""], "unordered")
@example(("a", "b"), "#go", ["m\n", "m "], ["x\n", "x\t"], "ever-sent")
@given(actors, names, several(values, unique_by=lambda one: one), several(texts | st.just("")), networks)
def test_a_plain_system(call, actors, kind, messages, choices, network):
    module = module_with(PLAIN, ACTORS=actors, KIND=kind, MESSAGES=messages, CHOICES=choices)

    assert_both_repeat(call, module, "--bound", "sends=1", "--network", network)


@examples(5)
@given(actors, several(documents), several(values, unique_by=lambda one: one), networks)
def test_objects(call, actors, messages, choices, network):
    module = module_with(OBJECTS, ACTORS=actors, KIND="send", MESSAGES=messages, CHOICES=choices)

    assert_both_repeat(call, module, "--bound", "send=1", "--network", network)


@examples(3)
@given(actors, names, several(documents.filter(lambda one: one is not None)), networks)
def test_a_program_behind_a_pipe(call, actors, kind, messages, network):
    module = module_with(PIPE, ACTORS=actors, KIND=kind, MESSAGES=messages)

    assert_both_repeat(call, module, "--bound", "sends=1", "--network", network)


@pytest.mark.parametrize("where", ["request_vote", "vote_reply", "append", "command", "restart", "audit"])
@examples(2)
@given(documents, st.lists(texts, min_size=2, max_size=2, unique=True))
def test_an_adapted_raft(call, where, message, choices):
    module = module_with(ADAPTED, WHERE=where, KIND="audit", MESSAGES=[message], CHOICES=choices)
    bounds = [word for name in ("timeouts", "commands", "crashes", "audit") for word in ("--bound", f"{name}=1")]

    assert_both_repeat(call, module, *bounds)


@examples(10)
@example(["order #12", 'say "hi"'])
@example(["pay $price", "a  b to s1"])
@given(st.lists(texts, min_size=1, max_size=2, unique=True))
def test_the_commands_of_an_application(call, commands):
    module = module_with(APPLICATION, COMMANDS=commands)
    words = ["--app", f"{module}:Shop", "--invariant", f"{module}:holds", "--servers", "1"]
    words += ["--bound", "timeouts=1", "--bound", "commands=2", *(f"--command={text}" for text in commands)]

    assert_scenario_repeats(call, words)


SERVICE = """
import asyncio, time
from pathlib import Path
from checker import ObjectSystem

class Service:
    def __init__(self, name, node):
        self.name, self.node, self.file = name, node, Path("seen")
        self.seen = self.file.read_text().split() + ["restarted"] if self.file.exists() else []

    def note(self, word):
        if self.seen.count(word) < 2:
            self.seen.append(word)
            self.file.write_text(" ".join(self.seen))

    async def go(self):
        self.node.send("b", "one")
        self.note("began")
        await asyncio.sleep(0)
        self.node.send("b", "two")
        self.note("turned")
        await asyncio.sleep(1)
        self.note("slept")

    def receive(self, sender, message):
        self.note(message)

    def lose(self, peer):
        self.note("lost")

system = ObjectSystem(["a", "b"], Service, Service.receive, events={"go": Service.go}, on_disconnect=Service.lose)

def holds(nodes):
    return "it has arrived" if all(nodes[name].seen == words.split() for name, words in SEEN.items()) else None
"""


@pytest.mark.parametrize(
    ("seen", "flags"),
    [
        ({"a": "", "b": ""}, "--bound go=1"),
        ({"a": "began turned began turned slept"}, "--bound go=2"),
        ({"a": "began began turned turned"}, "--bound go=2"),
        ({"a": "began turned restarted", "b": "two"}, "--bound go=1 --bound restarts=1"),
        ({"a": "began restarted", "b": "one"}, "--bound go=1 --bound power_failures=1"),
        ({"a": "", "b": "one two"}, "--bound go=1 --bound power_failures=1"),
        ({"b": "two one two"}, "--bound go=1 --bound duplicates=1"),
        ({"b": "two two"}, "--bound go=1 --bound duplicates=1 --bound drops=1 --network fifo"),
        ({"b": "two two one one"}, "--bound go=1 --network ever-sent"),
        ({"a": "began lost turned", "b": "lost two"}, "--bound go=1 --bound disconnects=1 --network tcp"),
        ({"a": "began turned restarted", "b": "one lost"}, "--bound go=1 --bound restarts=1 --network tcp"),
    ],
)
def test_a_service_with_faults(call, seen, flags):
    assert_both_repeat(call, module_with(SERVICE, SEEN=seen), *flags.split())


RECOVERING = """
from checker import EventKind, Step

class Machine:
    actors = ("a",)
    local_kinds = tuple(EventKind(name, "events") for name in ("crash", "restart", "recover"))

    def initial(self, actor):
        return ()

    def step(self, actor, state, event):
        is_down = bool(state) and state[-1].startswith("crash")
        if is_down != (event.kind == "crash"):
            return tuple(Step((*state, event.kind + choice), choice=choice) for choice in ("1", "", "2"))

system = Machine()

def holds(states):
    return "it has arrived" if states["a"] == RUN else None
"""


@pytest.mark.parametrize("run", ["crash restart crash restart", "crash2 restart1", "crash recover crash1 recover2"])
def test_crashes_and_restarts_with_several_outcomes(call, run):
    assert_both_repeat(call, module_with(RECOVERING, RUN=tuple(run.split())), "--bound", "events=4")


SERVERS = """
def holds(servers):
    return "it has arrived" if any(eval(CONDITION) for one in servers.values()) else None
"""


@pytest.mark.parametrize(
    ("condition", "flags"),
    [
        ("True", "--bound timeouts=1"),
        (
            "one.state is None and one.durable.term and not one.durable.log.last_index",
            "--servers 1 --option async_storage=on --bound timeouts=1 --bound tears=1",
        ),
    ],
)
def test_the_built_in_raft(call, condition, flags):
    module = module_with(SERVERS, CONDITION=condition)

    assert_scenario_repeats(call, ["--invariant", f"{module}:holds", *flags.split()])


SKIPS_A_TERM = """
from checker import StepRule

def skips(actor, before, event, step):
    return "it has arrived" if step.state.durable.term > before.durable.term + 1 else None

holds = StepRule("holds", skips)
"""


def test_a_lost_connection_of_the_built_in_raft_needs_no_line(call):
    """A server skips a term only if a connection has lost the request of that term."""
    module = module_with(SKIPS_A_TERM)
    flags = "--servers 2 --network tcp --bound timeouts=2 --bound disconnects=1"

    assert_scenario_repeats(call, ["--invariant", f"{module}:holds", *flags.split()])


TWO_LEADERS = """
from checker import RaftAdapter
from examples.small_raft import Server, cluster, server

class Fickle(Server):
    def on_request_vote(self, sender, index, log_term):
        self.tell(sender, "vote_reply", grant=True)

system = RaftAdapter(lambda names: cluster(names, Fickle), server=server)
"""


def test_a_test_checks_the_property_that_an_adapter_brings_along(call):
    module = module_with(TWO_LEADERS)

    call("check", "--system", f"{module}:system", "--bound", "timeouts=2", "--write", "test_it.py")

    sys.path.insert(0, str(Path.cwd()))
    (test,) = (one for name, one in runpy.run_path("test_it.py").items() if name.startswith("test_"))
    with pytest.raises(AssertionError, match=test.__name__.removeprefix("test_")):
        test()


IMPURE = """
import itertools
from checker import Deliver, EventKind, Send, Step

counter = itertools.count()

class Impure:
    actors = ("a", "b")
    local_kinds = (EventKind("go", "sends"),)

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        return Step(next(counter)) if isinstance(event, Deliver) else Step(1, (Send("b", "m"),))

system = Impure()
"""


def test_a_step_that_is_not_deterministic_is_written_as_a_search(call):
    words = ("check", "--system", f"{module_with(IMPURE)}:system", "--bound", "sends=1", "--write")
    call(*words, "impure.scenario")
    call(*words, "test_impure.py")

    code, out, _errors = call("run", "impure.scenario")

    assert (code, "differently the second time" in out) == (1, True)
    sys.path.insert(0, str(Path.cwd()))
    with pytest.raises(AssertionError, match="deterministic_step"):
        runpy.run_path("test_impure.py")["test_deterministic_step"]()


def test_an_event_with_the_name_of_a_verb_at_an_actor_with_the_name_of_a_group(call):
    module = module_with(OBJECTS, ACTORS=("all", "others"), KIND="deliver", MESSAGES=["x"], CHOICES=["a", "b"])

    assert_both_repeat(call, module, "--bound", "deliver=1")


@pytest.mark.parametrize("pair", [(1, "1"), (0.5, "0.5"), (None, "none"), (True, "True"), ((1,), [1])], ids=repr)
def test_messages_that_differ_only_in_the_type_of_a_value(call, pair):
    messages = [{"type": "put", "value": value} for value in pair]
    module = module_with(OBJECTS, ACTORS=("a", "b"), KIND="go", MESSAGES=messages, CHOICES=["x"])

    assert_scenario_repeats(call, ["--system", f"{module}:system", "--invariant", f"{module}:holds", "--bound", "go=1"])


@pytest.mark.parametrize("kind", ["resume", "elect"])
def test_an_event_of_a_raft_with_the_name_of_a_verb(call, kind):
    module = module_with(ADAPTED, KIND=kind, WHERE="audit", MESSAGES=["x"], CHOICES=["x"])
    Path(module).write_text(Path(module).read_text().replace("self.node.choose(CHOICES)", "CHOICES[0]"))

    assert_scenario_repeats(call, [f"--system={module}:system", f"--invariant={module}:holds", f"--bound={kind}=1"])
