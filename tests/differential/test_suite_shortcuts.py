"""Reports, ports and surveys are the same with and without their shortcuts."""

import sys
import types
from collections import Counter
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import pytest

from checker import Local, ObjectSystem, RaftAdapter
from checker.model.describing.debugging import DEBUGGING
from checker.model.describing.source_lines import LineTracer
from checker.model.describing.step_differences import describe_fields
from checker.model.forward import FORWARD
from checker.model.preemption import MERGING
from checker.objects.memory import survey
from checker.objects.steps.driver import NodeDriver
from checker.objects.steps.runner import ObjectRunner
from checker.objects.steps.state import record_of
from checker.raft.adapter.steps import Stepper
from checker.traces import recorder
from examples import small_raft
from scenarios.runner.files import load_to_run, run_loaded

POLLER = """
import time
def main():
    for count in range(100):
        time.sleep(1)
        print(count)
main()
"""
SERVER = """
import socket, sys, time
number = int(sys.argv[1])
def listen(port):
    return socket.create_server(("localhost", port))
{start}
time.sleep(1)
{later}
time.sleep(1000)
"""
AT_ONCE = "first = listen(7000 + number)"


@pytest.fixture
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def count_calls(monkeypatch, owner, name):
    counts, method = Counter(), getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *given: counts.update([name]) or method(*given))
    return counts


def programs(text, names):
    Path("main.py").write_text(text)
    return ObjectSystem(names, lambda name, node: node.run_program(f"main.py {name}"), interleave="none")


def report_of_a_poller(steps):
    """Return the output, lines and fields of each step, and whether the run's own node is still alive."""
    system = programs(POLLER, ["1"])
    states, report = [system.initial("1")], []
    with FORWARD, MERGING.only_if(False), DEBUGGING.session(is_interactive=False):
        for _ in range(steps):
            states.append(system.step("1", states[-1], Local("timer")).state)
        for state in states[:-1]:
            (call,) = DEBUGGING.calls_of(system, "1", state, Local("timer"), system.step("1", state, Local("timer")))
            report.append(call)
        tracers = [LineTracer() for _ in report]
        for call, tracer in zip(report, tracers, strict=True):
            call.trace(tracer)
        lines = [call.repeat(False) for call in report], [tracer.source() for tracer in tracers]
        fields = [describe_fields(system, state).text for state in states]
    return lines, fields, system.runner.is_parked(record_of(states[-1]).latest)


@pytest.mark.usefixtures("in_empty_folder")
def test_a_report_goes_forward_on_nodes_of_its_own(monkeypatch):
    counts = count_calls(monkeypatch, NodeDriver, "begin")
    lines, fields, is_alive = report_of_a_poller(30)
    starts = counts["begin"]

    monkeypatch.setattr(ObjectRunner, "_can_park", False)

    assert (lines, fields) == report_of_a_poller(30)[:2] and lines[0][-1] and len(set(fields)) > 20
    assert starts < 20 and is_alive


@pytest.mark.usefixtures("in_empty_folder")
@pytest.mark.parametrize(
    ("start", "later", "trials"),
    [
        (AT_ONCE, "", 1),
        ("", AT_ONCE, 3),
        (AT_ONCE, "second = listen(8000 + number)", 3),
        (f"time.sleep(number == 3)\n{AT_ONCE}", "", 3),
        (AT_ONCE, "second = listen(8003) if number == 3 else socket.create_connection(('localhost', 8003))", 3),
    ],
    ids=["at once", "late", "a second port", "one is slow", "one has a second port"],
)
def test_replicas_get_the_ports_that_a_trial_of_each_node_finds(monkeypatch, start, later, trials):
    replicas, others = (programs(SERVER.format(start=start, later=later), [*"123"]) for _ in range(2))
    replicas.keep_whole(lambda _: None)
    others.initial("1")
    counts = count_calls(monkeypatch, NodeDriver, "find_late_ports")

    replicas.initial("1")

    assert replicas.runner.driver.addresses._bound == others.runner.driver.addresses._bound
    assert counts["find_late_ports"] == trials and replicas.runner.driver.addresses.is_complete


class Forgetful(small_raft.Server):
    def save(self):
        pass


FORGETFUL = RaftAdapter(partial(small_raft.cluster, program=Forgetful), server=small_raft.server, trial=False)


def test_a_trace_restarts_a_server_only_for_steps_before_its_crash(monkeypatch):
    def departures():
        text = f"scenario: a\nsystem: {__name__}:FORGETFUL\n\nelect s1\ncrash s2\n"
        (result,) = run_loaded(load_to_run(None, text=text)).instances
        counts.clear()
        return result.trace.departures, counts["stored"]

    counts = count_calls(monkeypatch, Stepper, "stored")
    fast, restarts = departures()
    monkeypatch.setattr(recorder, "CRASH_RULES", types.SimpleNamespace(only_if=nullcontext))

    slow, all_restarts = departures()

    assert fast == slow and fast and restarts < all_restarts


@pytest.mark.parametrize("is_fast", [True, False])
def test_a_survey_names_the_changed_variables(monkeypatch, is_fast):
    library = types.ModuleType("library")
    vars(library).update(table=[*range(99)], order={1: 1, 2: 2}, count=1, gone=1, inner=[types.SimpleNamespace()])
    vars(library).update(same=(1, "a"), __file__=pytest.__file__)
    monkeypatch.setitem(sys.modules, "library", library)
    if not is_fast:
        monkeypatch.setattr(survey, "_plain", lambda _: None)
    surveyed = survey.Survey()
    surveyed.add(["library"])

    library.table[50], library.order, library.count, library.inner[0].new = 0, {2: 2, 1: 1}, 2, 1
    del library.gone

    assert surveyed.changed() == [f"library.{name}" for name in ("table", "count", "gone", "inner")]
