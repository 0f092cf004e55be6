"""A failed test leaves a page with the run that broke a property, and pytest's output names it."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree

import pytest
from attrs import evolve

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.views.pages import add_pages, traces_of
from examples.mutex import mutexes, one_holder

SCENARIO = "scenario: a title\nformat: 3\n\nelect s1\nexpect s1.term == 5\n"
TEST = "def test_without_a_run():\n    assert 1 + 1 == 3\n"


def test_a_failed_scenario_leaves_a_page(tmp_path: Path) -> None:
    """Other tests leave none. JUnit's file has the title of the scenario and the line that failed."""
    (tmp_path / "wrong.scenario").write_text(SCENARIO, encoding="utf-8")
    (tmp_path / "test_own.py").write_text(TEST, encoding="utf-8")
    options = ["--scenario-pages=pages", "--junitxml=all.xml", "-o", "junit_family=xunit1"]

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *options],
        cwd=tmp_path,
        env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"},
        capture_output=True,
        text=True,
        check=False,
    )

    page = tmp_path / "pages" / "wrong.scenario" / "wrong.html"
    assert "2 failed" in done.stdout, done.stdout
    assert [line for line in done.stdout.splitlines() if "trace: " in line] == [f"trace:  {page}"]
    assert "s1.term is 1, not 5" in page.read_text(encoding="utf-8")
    (case,) = ElementTree.parse(tmp_path / "all.xml").iterfind(".//testcase[@name='wrong']")
    assert case.get("line") == "4", "pytest counts from 0"
    properties = [(each.get("name"), each.get("value")) for each in case.iter("property")]
    assert properties[:2] == [("scenario", "a title"), ("raftframe_system", "built-in Raft (app KeyValueStore)")]
    assert [name for name, _ in properties[2:]] == ["raftframe_fault_model"]


def test_the_page_is_that_of_the_failed_line() -> None:
    """Another report of the test is no part of the failure."""
    shorter = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2}))
    longer = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2, "free": 1}))

    with pytest.raises(AssertionError) as failed:
        assert longer.verdict == "pass"

    assert shorter.verdict == "fail"
    (trace,) = (violation.trace for violation in longer.violations)
    about = {**trace.about, "system": longer.system, "fault model": longer.fault_model}
    assert traces_of(failed.value) == [evolve(trace, about=about)]


class Proxy:
    """An object that stands for one that is not there yet."""

    @property
    def __class__(self) -> type:
        raise RuntimeError("not yet")


def test_a_counterexample_needs_no_name() -> None:
    """A test may assert on what `check()` returns. Its other variables are left alone."""
    proxy = Proxy()

    with pytest.raises(AssertionError) as failed:
        assert check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2})).verdict == "pass", "a bug"

    (trace,) = traces_of(failed.value)
    assert trace.violation is not None and trace.violation.property == "one_holder"
    assert type(proxy) is Proxy


LOUD_SYSTEM = r"""
from checker import Bounds, ObjectSystem, check

TEXT = "\n::error::of the node\r::error::again ##[error]"
system = ObjectSystem(["a"], lambda name, node: [], events={"go": lambda it: it.append(print(TEXT))})

def is_quiet(nodes):
    return TEXT if nodes["a"] else None

def test_check():
    report = check(system, properties=[is_quiet], bounds=Bounds({"go": 1}))
    assert report.verdict == "pass", report.violations[0].reason
"""
OWN_COMMAND = "def pytest_terminal_summary(terminalreporter):\n    terminalreporter.write_line('::notice::mine')\n"


@pytest.mark.parametrize("flags", ["-vv", "-s a.scenario", "-n1"])
def test_the_text_of_a_node_is_no_workflow_command(tmp_path: Path, flags: str) -> None:
    (tmp_path / "test_own.py").write_text(LOUD_SYSTEM)
    (tmp_path / "conftest.py").write_text(OWN_COMMAND)
    (tmp_path / "a.scenario").write_text(
        "scenario: a\nsystem: test_own.py:system\ninvariant: test_own.py:is_quiet\n\ngo a\n"
    )
    variables = {**os.environ, "GITHUB_ACTIONS": "true", "CI": "true"}

    done = subprocess.run(
        [sys.executable, "-m", "pytest", *flags.split()],
        cwd=tmp_path,
        env=variables,
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 1, done.stdout
    assert "\\::error::of the node" in done.stdout
    assert [line for line in done.stdout.splitlines() if line.lstrip()[:2] == "::" or "##[" in line] == [
        "::notice::mine"
    ]


def test_the_counterexample_of_a_failed_test_names_the_fault_that_it_needs(tmp_path: Path) -> None:
    def make(name: str, node: object) -> SimpleNamespace:
        has_restarted = Path("started").exists()
        Path("started").touch()
        return SimpleNamespace(has_restarted=has_restarted)

    def never_restarts(nodes):
        return not nodes["a"].has_restarted

    system = ObjectSystem(["a"], make, without=["power_failures", "faults_in_starts"])
    error, result = AssertionError(), SimpleNamespace(nodeid="test_a.py::test_b", sections=[])
    error.report = check(system, properties=[never_restarts], strategy=Unbounded(runs=20, workers=1))

    add_pages(result, error, tmp_path)

    assert 'without=["restarts", "crash_points"]' in dict(result.sections)["counterexample"]
