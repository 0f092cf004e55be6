"""A `Service` hides nothing of the system that it wraps, and leaves the messages between its nodes alone."""

import re
from pathlib import Path

import pytest

import checker
from checker import Bounds, Full, ObjectSystem, Step, check
from checker.model.abilities import MEMBERS, PUBLIC_VALUES, offers
from checker.model.system import Reference
from checker.model.system_info import describe_fault_model
from checker.workloads import AtomicCounter, Service, UniqueIds
from scenarios.runner.crashed import WithCrashed

OWN = {
    "_events",
    "with_commands",
    "_takes_messages",
    "_fault_model",
    "_start_of",
    "system",
    "complete_properties",
    "recovered",
    "success_mark",
    "tick_period_ms",
    "owner",
}
"""The hooks of a service itself, and those that it uses to wrap a system."""
WITHHELD = {
    "the clients are not symmetric": {"rename", "rename_kind", "is_symmetric"},
    "the arguments of a service name its nodes": {"sizes", "with_servers", "with_fixed_size"},
    "move_cost asks the wrapped system itself": {"runner", "stepper"},
    "a sweep asks the wrapped system itself": {"_chooses_losses"},
    "the innermost system is asked itself": {
        *("_code_key", "_request_threads_for", "_most_writes", "_program_files", "_runs_other_programs"),
        "_test_isolation",
    },
    "the recovery check asks the wrapped system itself": {"_grace_period_s"},
    "only the adapter of a Raft asks": {"_has_paused_tasks"},
    "only the workload makes commands": {"takes_commands"},
    "only a RaftAdapter asks its own system": {"is_partial", "protocol_version", "visible", "wants_hold", "wrappers"},
    "only the reader of a Raft asks for it": {"_peek"},
    "only a Raft has them, and it has its own clients": {
        *("APPLICATION_SEARCH", "commands_between", "show_step", "deadlines", "scripted_kinds", "_other_meanings"),
        *("describe_own_message", "describe_own_state", "reader", "_default_properties", "_has_own_application"),
        "_step_rules",
    },
}


def optional_members():
    """Return each member of `Abilities`, and each name that the source looks up on a system directly."""
    root, names = Path(checker.__file__).parents[1], {*MEMBERS}
    for file in (*root.glob("checker/**/*.py"), *root.glob("scenarios/**/*.py")):
        text = file.read_text()
        names |= {*re.findall(r'\b(?:getattr|hasattr)\([\w.]*system, "(\w+)"', text)}
    return names


class Plain:
    actors, local_kinds = ("a",), ()

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        return Step(state)

    def describe_details(self, actor, state):
        return {"disk": "empty"}

    def reference(self):
        return Reference("the model", Plain())


class Able(Plain):
    """Has every optional member."""

    def __getattr__(self, name):
        if name.startswith("__"):
            raise AttributeError(name)
        if name in PUBLIC_VALUES:
            return "unordered" if name == "network" else {}
        if name in (values := {"_max_delay_ms": 5_000, "_real_servers": ()}):
            return values[name]
        return lambda *arguments: {"unexplored_races": "no races at atomics"}.get(name, {})


def test_each_optional_member_is_passed_on_or_withheld_for_a_reason():
    members, service = optional_members(), Service(Able(), UniqueIds())
    withheld = set().union(*WITHHELD.values())

    lacking = {name for name in members - OWN if not offers(service, [name])}

    assert {"unexplored_races", "take_warnings", "APPLICATION_SEARCH", "has_threads"} <= members
    assert lacking == withheld & members


@pytest.mark.parametrize("wrap", [lambda system: system, lambda system: WithCrashed(system, is_reliable=False)])
def test_the_fault_model_names_the_races_that_the_system_lacks(wrap):
    service = wrap(Service(Able(), UniqueIds(), clients=1))

    assert "no races at atomics" in describe_fault_model(service, "unordered").split("; ")


def test_the_details_and_the_reference_of_a_system_know_the_clients():
    service = Service(Plain(), UniqueIds(), clients=1)

    assert [service.describe_details(one, service.initial(one)) for one in service.actors] == [{"disk": "empty"}, {}]
    assert service.reference().system.actors == ("a", "c1")


class Forwarding:
    def __init__(self, name, node, ignores_duplicates):
        self.name, self.send, self.ignores_duplicates = name, node.send, ignores_duplicates
        self.total, self.seen = 0, []

    def forward(self, request):
        assert self.name == "proxy", "only the proxy has clients"
        self.send("leader", request)

    def forward_or_execute(self, request):
        self.send("leader", request) if self.name == "proxy" else self.execute("proxy", request)

    def execute(self, sender, request):
        if not (self.ignores_duplicates and request.id in self.seen):
            self.seen.append(request.id)
            self.total += sum(request.args)
            request.ok(self.total)


@pytest.mark.parametrize(("ignores_duplicates", "violated"), [(True, []), (False, ["linearizable"])])
@pytest.mark.parametrize(
    ("start", "on_message"), [(Forwarding.forward, Forwarding.execute), (Forwarding.forward_or_execute, None)]
)
def test_a_forwarded_request_is_no_further_call(start, on_message, ignores_duplicates, violated):
    system = ObjectSystem(["proxy", "leader"], lambda *both: Forwarding(*both, ignores_duplicates), on_message)
    service = Service(system, AtomicCounter(), start=start, nodes=["proxy"], faults_at=[], clients=1)

    report = check(service, bounds=Bounds({"calls": 2, "duplicates": 1}), strategy=Full())

    assert [found.property for found in report.violations] == violated
