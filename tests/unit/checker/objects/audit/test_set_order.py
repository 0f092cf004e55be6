"""A `System` that chooses by the order of a set fails under every hash seed."""

import enum
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from checker import Bounds, EventKind, ObjectSystem, Step, Unbounded, check
from checker.engine.watchdog import Watchdog
from checker.model.determinism import second_process
from checker.model.determinism.second_process import SWITCH
from checker.search import hash_seeds
from checker.simulation.search import _UnboundedSearch

BOUNDS = Bounds({"go": 2})
Side = enum.Enum("Side", "LEFT RIGHT")


@dataclass(frozen=True)
class Peer:
    name: str


class Chooser:
    actors, local_kinds = ("a",), (EventKind("go", "go"),)

    def __init__(self, choose):
        self.choose = choose

    def initial(self, _actor):
        return ""

    def step(self, _actor, _state, _event):
        chosen = self.choose(set("pq"))
        return None if chosen is False else Step(repr(chosen))


class Named(Chooser):
    """Another process can import it."""

    def __reduce__(self):
        return next(name for name, value in globals().items() if value is self)


first = Named(lambda peers: next(iter(peers)))
hashing = ObjectSystem(["a"], lambda *_: [], events={"go": lambda own: own.append(hash("p") % 2)})
sorting = Named(lambda peers: (sorted(peers), max(peers), list({1, 2})))
looping = Named(lambda peers: sum(len(peer) for peer in peers))
refusing = Named(lambda peers: peers.pop() == "p")
starting = ObjectSystem(["a"], lambda *_: {"first": hash("p")}, events={"go": lambda own: own.update(went=1)})


@pytest.fixture(autouse=True)
def _on(monkeypatch):
    monkeypatch.delenv(SWITCH)


def failed(system, **how):
    return [one.property for one in check(system, bounds=BOUNDS, **how).violations]


@pytest.mark.parametrize(
    "choose",
    [
        lambda peers: peers.pop(),
        lambda peers: next(iter(frozenset(peers))),
        lambda peers: list(peers),
        lambda peers: min(peers, key=len),
        lambda peers: next(iter(dict.fromkeys(peers))),
        lambda peers: {(peer, 80) for peer in peers}.pop(),
        lambda peers: set(map(Peer, peers)).pop(),
        lambda _: set(Side).pop(),
    ],
)
def test_a_choice_is_found_in_a_system_without_a_name(choose):
    assert failed(Chooser(choose)) == ["deterministic_step"]


def test_a_loop_whose_order_does_not_matter_passes_in_a_system_without_a_name():
    assert failed(Chooser(lambda peers: sorted(dict.fromkeys(peers, 0)))) == []


@pytest.mark.parametrize("seed", hash_seeds.SEEDS[:2])
def test_a_choice_is_found_even_with_the_seed_of_another_process(seed):
    program = "from tests.unit.checker.objects.audit.test_set_order import *; print(*failed(first), *failed(refusing))"
    environment = os.environ | {"PYTHONHASHSEED": seed}

    output = subprocess.check_output([sys.executable, "-c", program], cwd=Path(__file__).parents[5], env=environment)

    assert output.split() == [b"deterministic_step"] * 2


def test_a_choice_by_one_bit_of_a_hash_is_found():
    assert failed(hashing) == ["deterministic_step"]


def test_further_processes_start_only_for_code_that_sees_an_order():
    hash_seeds._end()

    assert [(failed(one), len(hash_seeds._SHARED)) for one in (sorting, looping)] == [([], 1), ([], 2)]


def test_a_simulation_compares_steps_after_its_time_is_up(monkeypatch):
    monkeypatch.setattr("checker.simulation.sampler.FIRST_AUDIT_AFTER_MOVES", 10**9)
    monkeypatch.setattr(_UnboundedSearch, "_limit_hit", lambda self: "max_time_s" if self._tally().runs > 9 else None)

    assert failed(first, strategy=Unbounded(workers=1)) == ["deterministic_step"]


def test_a_complete_search_compares_steps_after_its_time_is_up(monkeypatch):
    def run_out(_system):
        monkeypatch.setattr(Watchdog, "check_time", lambda _self: "max_time_s")

    monkeypatch.setattr(ObjectSystem, "not_explored", run_out)  # A search calls it after its last level.

    assert failed(hashing) == ["deterministic_step"]


def test_a_failed_simulation_says_why_it_has_compared_nothing():
    report = check(Chooser(lambda _: 1 / 0), strategy=Unbounded(runs=9, workers=1))

    assert (report.steps_compared, report.not_compared) == (0, "the search has ended before that test")


def test_a_slow_comparison_suggests_a_longer_time_limit(monkeypatch):
    def time_out(*_):
        raise TimeoutError

    monkeypatch.setattr(second_process.SecondProcess, "ask", time_out)

    assert "longer time limit" in check(sorting, bounds=BOUNDS).not_compared


def test_a_report_names_the_set_of_a_pop(monkeypatch):
    monkeypatch.setenv(SWITCH, "off")
    system = ObjectSystem(["a"], lambda *_: {"free": {1, 2, 3}}, events={"go": lambda own: own["free"].pop()})

    (failure,) = check(system, bounds=BOUNDS).violations

    assert "likely cause: the order of the set dict['free']" in failure.reason


@pytest.mark.parametrize("how", [{}, {"strategy": Unbounded(runs=9, workers=1)}], ids=["full", "random"])
def test_a_choice_in_make_is_not_blamed_on_an_event(how):
    (failure,) = check(starting, bounds=BOUNDS, **how).violations

    assert (failure.property, failure.schedule) == ("deterministic_step", ())
    assert failure.reason.startswith("a begins differently")
    assert "first" in failure.reason


WITH_LIBRARY = """
from checker import ObjectSystem
import greetings

FIRST = next(iter({"p", "q"}))

def greet(node):
    node.sent.append(greetings.encode({"get", "put"}))

def choose(node):
    node.sent = [*node.sent, FIRST] if len(node.sent) > 6 else node.sent

class Greeter:
    def __init__(self, *_):
        self.sent = []

system = ObjectSystem(["a"], Greeter, events={"greet": greet, "choose": choose})
"""


@pytest.mark.parametrize(
    ("folder", "records", "choices", "verdict"),
    [
        ("site-packages", [], 0, "pass"),
        ("site-packages", [], 1, "fail"),
        ("target", ["RECORD"], 0, "pass"),
        ("target", ["RECORD", "direct_url.json"], 0, "pass"),  # the user's own project
    ],
)
def test_the_order_of_a_library_fails_no_step_and_hides_no_choice(tmp_path, folder, records, choices, verdict):
    (library := tmp_path / folder).mkdir()
    (metadata := library / "greetings-1.dist-info").mkdir()
    for name in records:
        (metadata / name).write_text("greetings.py,,\n")
    (library / "greetings.py").write_text("def encode(names):\n    return [name for name in names]\n")
    (tmp_path / "greeter.py").write_text(WITH_LIBRARY)
    # This process always has the descending order.
    program = f"""if True:
        import greeter, greetings, checker
        greetings.encode = lambda names: sorted(names, reverse=True)
        report = checker.check(greeter.system, bounds=checker.Bounds({{"greet": 7, "choose": {choices}}}))
        print(report.verdict, report.not_compared)
    """
    paths = {"PYTHONPATH": os.pathsep.join(map(str, (library, tmp_path, Path(__file__).parents[5])))}

    output = subprocess.check_output([sys.executable, "-c", program], env=os.environ | paths, text=True)

    assert output.split()[0] == verdict
    assert ("set in a library" in output) == (verdict == "pass")
