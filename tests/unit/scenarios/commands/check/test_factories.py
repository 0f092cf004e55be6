"""`--system` may name a function that makes a system of any kind, also for written files and for workers."""

from __future__ import annotations

import pytest

from .round_trips import Case, adapted, check_round_trip, in_folder, relay

COUNTER = """
from checker import ObjectSystem
from checker.workloads import Service, UniqueIds

class Source:
    def __init__(self, name, node):
        self.name, self.last = name, 0

    def start(self, request):
        self.last += 1
        request.ok(self.last if HAS_BUG else f"{self.name}{self.last}")

def system():
    return Service(ObjectSystem(["a", "b"], Source), UniqueIds(), start=Source.start, faults_at=[])
"""


def as_factory(case, name, begin, end):
    """Return *case* with the lines from *begin* up to *end* in a function *name*, which returns that variable."""

    def wrapped(text):
        first = text.index(f"\n{begin}")
        last = text.index(f"\n{end}", first) if end else len(text)
        body = text[first:last].replace("\n", "\n    ")
        return f"{text[:first]}\ndef {name}():{body}\n    return {name}\n{text[last:]}"

    return case._replace(buggy=wrapped(case.buggy), fixed=wrapped(case.fixed))


def made(runtime, symptom, workload=""):
    return as_factory(relay(runtime, "unordered", symptom, workload=workload), "system", "system = {", "def is_intact")


CASES = {
    "plain": made("plain", "invariant"),
    "objects": made("class", "invariant"),
    "pipe": made("pipe", "invariant"),
    "service with messages": made("class", "result", "unique-ids"),
    "service with start": Case(
        f"HAS_BUG = True{COUNTER}", f"HAS_BUG = False{COUNTER}", ("--system=program.py:system", "--runs=400")
    ),
    "raft": as_factory(adapted("votes twice", "unordered", 0, is_shrunk=True), "raft", "raft = ", ""),
}


@pytest.mark.parametrize("name", CASES)
def test_the_files_of_a_factory_fail_until_the_fix(call, tmp_path, name):
    case = CASES[name]

    check_round_trip(call, tmp_path, case._replace(flags=(*case.flags, "--workers=1")))


@pytest.mark.parametrize("name", ["objects", "service with messages", "service with start", "raft"])
def test_workers_call_a_factory(call, tmp_path, name):
    case = CASES[name]
    with in_folder(tmp_path / "buggy", case.buggy):
        code, out, errors = call("check", *case.flags, "--runs=40", "--workers=2", "--keep-going")

    assert code == 1 and "after 80 runs" in out, errors + out
