"""States of mutable objects work with everything that the states of other systems work with."""

from __future__ import annotations

import hashlib
import importlib
import os
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

from checker import Bounds, ExactStates, Full, Limits, RandomWalks, check
from checker.engine.store.checkpoints import Checkpoint
from checker.model.determinism.second_process import SWITCH
from checker.objects import Node, ObjectSystem
from checker.objects.memory.paths import contents
from checker.objects.steps.state import _fingerprint, restore_state
from checker.traces.replay import replay
from examples.mutex import mutexes, one_holder

from .toys import Hoarder, Toy, listing, system_of

ROOT = Path(__file__).resolve().parents[4]
BOUNDS = Bounds({"want": 2, "free": 1})


@pytest.fixture(autouse=True)
def _with_second_process(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH, raising=False)


def test_steps_are_taken_again_in_another_process() -> None:
    report = check(mutexes, bounds=BOUNDS)

    assert report.not_compared is None
    assert report.steps_compared > 100


def test_a_state_that_depends_on_the_process_is_found() -> None:
    (failure,) = check(listing, bounds=Bounds({"go": 1})).violations

    assert failure.property == "deterministic_step"
    assert failure.reason.startswith("a handles go differently in a process with another hash seed: state.names = [")
    assert "] here and [" in failure.reason


class Column:
    """Keeps a value that differs between processes and between replays, as SQLAlchemy's objects do."""

    def __init__(self) -> None:
        self.label = hash("column"), hash(self)


class Store:
    def __init__(self, kind: type[Column]) -> None:
        self.columns = [kind()]

    def go(self) -> None:
        self.columns.append(type(self.columns[0])())


def store_with_objects_of(module: str, *ignore: str) -> ObjectSystem:
    kind = type("Column", (Column,), {"__module__": module})
    return ObjectSystem(["a"], lambda *_: Store(kind), events={"go": Store.go}, ignore=ignore)


with_schema = store_with_objects_of("sqlalchemy.sql.schema")
with_rows = store_with_objects_of("sqlalchemy.engine.row")
with_labels = store_with_objects_of(__name__)
with_ignored_labels = store_with_objects_of(__name__, "label")


@pytest.mark.parametrize("system", [with_schema, with_ignored_labels], ids=["sqlalchemy", "ignored"])
def test_mere_labels_may_differ_between_processes(system: ObjectSystem) -> None:
    report = check(system, bounds=Bounds({"go": 2}))

    assert (report.verdict, report.not_compared) == ("pass", None)


@pytest.mark.parametrize("system", [with_rows, with_labels], ids=["rows", "own"])
def test_data_must_not_differ_between_processes(system: ObjectSystem) -> None:
    assert check(system, bounds=Bounds({"go": 2})).violations[0].property == "deterministic_step"


def test_a_stored_fingerprint_with_ignored_attributes_is_accepted() -> None:
    state = with_ignored_labels.initial("a")
    stored = hashlib.blake2b(repr(with_ignored_labels.read(state, contents)).encode(), digest_size=16).digest()

    assert restore_state(with_ignored_labels, "a", (), stored) is state


SCRIPT = """
from dataclasses import dataclass
from checker import Bounds, ObjectSystem, check

@dataclass(frozen=True)
class Record:
    names: object

class Plain:
    def __init__(self, names):
        self.names = names

class Peer:
    def __init__(self, _name, node):
        self.send = node.send

    def go(self):
        names = sorted("abcdefghij", key=lambda name: hash(name))
        {statement}

    def receive(self, _sender, _message):
        self.has_received = True

system = ObjectSystem(["a", "b"], Peer, Peer.receive, events=dict(go=Peer.go))

def main():
    report = check(system, bounds=Bounds(dict(go=1)))
    print(report.verdict, report.not_compared)

if __name__ == "__main__":
    main()
"""


def output_of_script(statement, command, folder):
    (folder / "script.py").write_text(SCRIPT.format(statement=statement))
    environment = {**os.environ, "PYTHONHASHSEED": "0"}
    return subprocess.check_output([sys.executable, *command], cwd=folder, env=environment, text=True)


@pytest.mark.parametrize(("order", "verdict"), [("list", "fail"), ("sorted", "pass")])
@pytest.mark.parametrize("command", [["script.py"], ["-m", "script"]], ids=["file", "module"])
def test_a_system_that_a_script_defines_is_compared(command, order, verdict, tmp_path):
    assert output_of_script(f"self.names = {order}(names)", command, tmp_path) == f"{verdict} None\n"


@pytest.mark.parametrize(
    ("message", "verdict"),
    [
        ("Record(1)", "pass"),
        ("Record(frozenset(names))", "pass"),
        ("[Plain(set(names))]", "pass"),
        ("Record(tuple(names))", "fail"),
        ("[Plain(list(names))]", "fail"),
        ("Record(dict.fromkeys(names))", "fail"),
    ],
)
@pytest.mark.parametrize("command", [["script.py"], ["-c", "import script; script.main()"]], ids=["run", "imported"])
def test_objects_in_messages_are_compared_by_their_contents(command, message, verdict, tmp_path):
    assert output_of_script(f"self.send('b', {message})", command, tmp_path) == f"{verdict} None\n"


class Counter:
    def __init__(self, node: Node) -> None:
        self.node, self.count = node, 0

    def go(self) -> None:
        self.count += 1


class DerivedSystem(ObjectSystem):
    """A system with a method of its own, in the module of the code that it checks."""


counters = DerivedSystem(("a",), make=lambda _name, node: Counter(node), events={"go": Counter.go})


all_systems = {"counters": counters}  # a global variable, which belongs to the states


def test_the_system_is_no_part_of_the_states() -> None:
    report = check(counters, bounds=Bounds({"go": 1}))

    assert report.verdict == "pass", report.violations
    assert report.not_compared is None


hoarders = system_of(Hoarder)


def test_a_function_of_another_module_may_make_the_system() -> None:
    assert pickle.loads(pickle.dumps(hoarders)) is hoarders


def test_the_report_says_why_a_system_without_a_name_is_not_compared() -> None:
    report = check(system_of(Hoarder), bounds=Bounds({"go": 1}))

    assert "assign it to a global variable of its module" in str(report.not_compared)


def test_a_state_is_the_same_object_when_it_comes_back_and_has_the_same_contents_elsewhere() -> None:
    run = check(mutexes, goal=lambda nodes: nodes["ann"].holding, bounds=BOUNDS).reached
    assert run is not None
    state = replay(mutexes, run.schedule).states[-1].states[0]
    packed = pickle.dumps(state)
    program = f"import pickle; state = pickle.loads({packed!r}); print(state.holding, state.clock)"
    other = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=ROOT)

    assert pickle.loads(packed) is state
    assert other.stdout == f"True {state.clock}\n"


def test_a_search_goes_on_from_a_checkpoint(tmp_path: Path) -> None:
    whole = check(mutexes, bounds=BOUNDS, strategy=Full())
    place = Checkpoint(folder=tmp_path, every_s=0)
    begun = check(mutexes, bounds=BOUNDS, strategy=Full(place), limits=Limits(depth=6))
    resumed = check(mutexes, bounds=BOUNDS, strategy=Full(Checkpoint(folder=tmp_path, every_s=0, resume=True)))

    assert begun.verdict == "unknown"
    assert (resumed.verdict, resumed.states) == ("pass", whole.states)


def test_whole_states_are_compared() -> None:
    exact = check(mutexes, bounds=BOUNDS, strategy=Full(ExactStates()))

    assert exact.states == check(mutexes, bounds=BOUNDS, strategy=Full()).states


def test_a_long_run_is_shortened() -> None:
    walks = RandomWalks(count=200, length=60, seed=1)
    report = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 4, "free": 3}), strategy=walks)

    (failure,) = report.violations
    assert len(failure.schedule) == 10


class Rooted(Toy):
    """Keeps a Path, which keeps its own hash once something has asked for it."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.folder = Path("data")
        self.is_known = self.folder in {Path("other")}

    def go(self) -> None:
        self.is_known = True


rooted = system_of(Rooted)


def test_a_path_is_the_same_in_every_process() -> None:
    report = check(rooted, bounds=Bounds({"go": 1}))

    assert report.verdict == "pass", report
    assert report.steps_compared > 0


SHARED_ADDRESS = """
from tests.unit.checker.objects.toys import Toy, system_of

class Address:
    def __init__(self):
        self.cache = {}

    def __repr__(self):
        return self.cache.setdefault("text", "address")

ADDRESS = Address()

class Addressed(Toy):
    def go(self):
        self.address = ADDRESS

addressed = system_of(Addressed)
"""


def test_a_cache_that_only_this_process_has_filled_is_no_finding(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "shared_address.py").write_text(SHARED_ADDRESS)
    module = importlib.import_module("shared_address")
    module.ADDRESS.cache["host"] = "a"

    reports = [check(module.addressed, bounds=Bounds({"go": 1})) for _ in range(2)]  # the first one describes it there

    assert [report.violations for report in reports] == [(), ()]
    assert all("depend on a global" in report.not_compared for report in reports)


class Member:
    """Its place in a set varies between processes, and its text does not show its contents."""

    def __init__(self, name, hashes):
        setattr(self, name, 1)
        self.hash = hashes[name]

    def __hash__(self):
        return self.hash

    def __repr__(self):
        return "member"


def test_a_fingerprint_does_not_depend_on_the_order_of_a_set():
    def fingerprint(**hashes):
        system = ObjectSystem(["a"], lambda *_: [{Member(name, hashes) for name in "xy"}], ignore=["hash"])
        return _fingerprint(system.initial("a"))

    assert fingerprint(x=0, y=1) == fingerprint(x=1, y=0)
