"""`without` takes the same names everywhere, and its lists add up."""

import json
from pathlib import Path

import pytest

from checker import Bounds, ObjectSystem, Unbounded, UsageError, check
from checker.workloads import Service, UniqueIds
from tests.unit.checker.fragile import InMemory, Unsynced, ids

SYSTEM = """
from tests.unit.checker.fragile import Expiring, Truncating, ids

class Fragile(Truncating):
    def __init__(self):
        Truncating.__init__(self)
        Expiring.__init__(self)

    def save(self):
        Expiring.save(self)
        Truncating.save(self)

it = ids(Fragile, {system}, without={wrapper})
"""
NAMES = {"system": "power_failures", "wrapper": "disk_faults", "project": "clock", "flag": "crash_points"}


def write_project(names):
    """Write a service that fails through each of the `NAMES`, and return the words that check it."""
    lists = {place: [names[place]] if place in names else [] for place in NAMES}
    module = "_".join(["fragile", *names.values()])
    Path(f"{module}.py").write_text(SYSTEM.format_map(lists))
    table = f"[tool.raftframe]\nsystem = '{module}.py:it'\nwithout = {json.dumps(lists['project'])}\n"
    Path("raftframe.toml").write_text(table)
    return "check", *(f"--without={name}" for name in lists["flag"])


@pytest.mark.parametrize("workers", [1, 2])
def test_the_lists_of_system_wrapper_project_and_flag_add_up(call, workers):
    code, output, errors = call(*write_project(NAMES), "--runs=60", f"--workers={workers}")

    assert code == 0, output + errors
    assert f"without: {', '.join(sorted(NAMES.values()))}\n" in output


@pytest.mark.parametrize("place", NAMES)
def test_a_saved_counterexample_keeps_the_other_lists(call, place):
    others = {other: name for other, name in NAMES.items() if other != place}

    code, output, _ = call(*write_project(others), "--runs=300", "--workers=1", "--write=found.scenario")
    Path("raftframe.toml").unlink()
    replayed_code, replayed, _ = call("run", "found.scenario")

    assert (code, replayed_code) == (1, 1)
    assert f'without=["{NAMES[place]}"]' in output
    assert f"without: {', '.join(sorted(others.values()))}\n" in replayed


def test_run_has_the_lists_of_system_wrapper_and_project(call):
    write_project(NAMES)
    Path("good.scenario").write_text("scenario: a call\n\nclient c1 generate to a => ok\n")

    code, output, errors = call("run", "good.scenario")

    assert code == 0, output + errors
    assert "without: clock, disk_faults, power_failures\n" in output


class Sender:
    def __init__(self, _name, node):
        self.send, self.sent, self.heard = node.send, 0, 0

    def go(self):
        self.sent += 1
        self.send("b", self.sent)

    def receive(self, sender, number):
        if sender == "a":
            assert number == self.heard + 1
            self.heard = number


@pytest.mark.parametrize(
    ("without", "verdict"), [(["drops", "duplicates"], "pass"), (["drops"], "fail"), (["duplicates"], "fail")]
)
def test_without_takes_budgets(without, verdict):
    system = ObjectSystem(["a", "b"], Sender, Sender.receive, events={"go": Sender.go}, without=without)
    service = Service(system, faults_at=[], network="fifo")

    assert check(service, strategy=Unbounded(runs=30, workers=1)).verdict == verdict


def test_a_bound_still_spends_a_budget_that_is_left_out():
    service = ids(InMemory, clients=1, without=["restarts"])

    assert check(service, bounds=Bounds({"calls": 2, "restarts": 1})).verdict == "fail"


@pytest.mark.parametrize(
    ("place", "start"),
    [("system", "without"), ("wrapper", "without"), ("project", "without"), ("flag", "--without")],
)
def test_a_misspelt_name_is_an_error_with_a_hint(call, place, start):
    code, _, errors = call(*write_project({place: "crash_point"}), "--runs=1")

    message = f"{start}: no fault, demand or budget is called 'crash_point'; did you mean 'crash_points'"
    assert (code, message in " ".join(errors.split())) == (2, True), errors


def test_a_single_name_needs_a_list():
    with pytest.raises(UsageError, match=r"without is .*write a list"):
        ids(Unsynced, without="clock")


def test_a_pass_names_what_was_left_out_and_what_could_not_be_tried():
    def answer(node, client, request):
        node.send(client, {"id": request["id"], "result": request["id"]})

    system = ObjectSystem(["a", "b"], lambda _name, node: node, answer, without=["clock"])
    service = Service(system, UniqueIds(), faults_at=[], without=["drops"])

    report = check(service, strategy=Unbounded(runs=3, workers=1))

    assert report.verdict == "pass"
    assert "without: clock, drops\n  cannot be tried: answered_calls (needs start= or a single node)\n" in str(report)
