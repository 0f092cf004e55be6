"""The power can fail between two writes of one step: in searches, in scenario lines, and in a `sweep`."""

import os
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, Local, ObjectSystem, Unbounded, check
from checker.model.faults.write_faults import POWER_FAILURE_KINDS
from checker.raft.adapter.builtin import adapt
from examples import small_raft
from scenarios.cli import raftframe
from scenarios.runner import run_file
from scenarios.session import LineError, ScenarioSession
from tests.unit.checker.raft.adapter import deployed_rafts
from tests.unit.scenarios.runner.journals import PendingJournal


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


class Store:
    """Replaces its file. Its start syncs what it finds, so only a power failure within `save` can lose anything."""

    syncs_first = True

    def __init__(self, _name, _node):
        os.chdir("/srv")
        self.found = Path("data").read_text()
        sync("data")
        sync(".")

    def save(self):
        Path("next").write_text("new")  # writes 1 and 2
        if self.syncs_first:
            sync("next")
        Path("next").replace("data")
        sync("data")
        sync(".")


class HastyStore(Store):
    syncs_first = False


def system_of(store, **arguments):
    return ObjectSystem(["ann"], store, **{"events": {"save": store.save}, "files": {"/srv/data": "old"}, **arguments})


careful, hasty = system_of(Store), system_of(HastyStore)
plain = system_of(HastyStore, without=["crash_points", "disk_faults"])
own_outage = system_of(HastyStore, events={"save": Store.save, "power_failure": Store.save})
own_event = system_of(Store, events={"power_failure after write 1": lambda store: setattr(store, "found", "own")})
pending, raft = PendingJournal(), adapt()


def has_a_value(nodes):
    return nodes["ann"].found in ("old", "new")


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, system):
        Path("a.scenario").write_text(f"scenario: a test\nsystem: {__name__}:{system}\n{text}\n")
        result = run_file("a.scenario")
        assert not result.errors, result.errors
        return result.instances[0]

    return run


@pytest.mark.parametrize("is_random", [False, True])
@pytest.mark.parametrize(
    ("system", "tears", "power_failures", "verdict"),
    [(hasty, 1, 1, "fail"), (careful, 1, 1, "pass"), (hasty, 1, 0, "pass"), (hasty, 0, 1, "pass")],
)
def test_a_search_needs_both_faults_to_lose_power_at_a_write(is_random, system, tears, power_failures, verdict):
    few = 8 if is_random else 1
    bounds = Bounds({"save": few, "tears": few * tears, "power_failures": few * power_failures, "failed_writes": 0})
    strategy = {"strategy": Unbounded(runs=3_000 if verdict == "fail" else 20)} if is_random else {}

    report = check(system, properties=[has_a_value], bounds=bounds, **strategy)

    assert report.verdict == verdict
    assert any(kind.name in report.happened for kind in POWER_FAILURE_KINDS) == bool(tears and power_failures)


def test_a_finding_is_written_as_a_scenario_that_fails_until_the_fix(run):
    names = ["--system", f"{__name__}:hasty", "--invariant", f"{__name__}:has_a_value"]

    CliRunner().invoke(
        raftframe, ["check", *names, "--without=disk_faults", "--runs=3000", "--workers=1", "--write", "b.scenario"]
    )

    text = Path("b.scenario").read_text()
    assert "power_failure after write 3 at ann" in text
    assert run_file("b.scenario").instances[0].cause.check == "has_a_value"
    Path("c.scenario").write_text(text.replace(":hasty", ":careful"))
    assert run_file("c.scenario").exit_code == 0


@pytest.mark.parametrize(
    ("line", "system", "notes"),
    [
        ("sweep power_failure ann", "plain", ["sweep: ann loses power after write 3 (loses writes to /srv/data)"]),
        ("sweep power_failure ann at 3", "plain", ["sweep: ann loses power after write 3 (loses writes to /srv/data)"]),
        ("sweep power_failure ann at 4", "plain", []),
        ("sweep power_failure ann", "careful", []),
        ("sweep crash ann", "hasty", []),
    ],
)
def test_a_sweep_tries_each_loss_at_each_write(run, line, system, notes):
    result = run(f'{line}\n  save ann\nrestart ann\nexpect ann.found != ""', system)

    found = [note for failure in result.failures for note in failure.diagnostic.notes if note.startswith("sweep")]
    assert [note.partition(" (to run")[0] for note in found] == notes
    assert result.verdict.value == ("fail" if notes else "pass")


def test_a_sweep_goes_on_after_the_last_loss_of_a_write(run):
    result = run('sweep power_failure ann\n  save ann\nrestart ann\nexpect ann.found != "new"', "careful")

    assert "ann loses power after write 4" in " ".join(result.failures[0].diagnostic.notes)


def test_a_line_names_the_write_and_the_loss(run):
    text = 'power_failure after write 3 at ann\nsave ann (loses writes to /srv/data)\nexpect ann.found == ""'

    assert run(text, "plain").verdict.value == "pass"


def test_an_event_of_the_user_keeps_its_name(run):
    assert run('power_failure after write 1 at ann\nexpect ann.found == "own"', "own_event").verdict.value == "pass"


@pytest.mark.parametrize(
    ("system", "server", "line"),
    [("own_outage", "ann", "save ann"), ("pending", "ann", "write ann"), ("raft", "s1", "elect s1")],
)
def test_a_sweep_is_refused_where_the_power_cannot_fail_at_a_write(run, system, server, line):
    result = run(f"sweep power_failure {server}\n  {line}", system)

    assert "write `sweep crash`" in result.failures[0].diagnostic.label


def test_a_system_with_its_own_power_failure_gets_none_at_a_write():
    armed = own_outage.step("ann", own_outage.initial("ann"), Local("power_failure after write 1"))

    assert armed is None and POWER_FAILURE_KINDS.isdisjoint(own_outage.local_kinds)


@pytest.mark.parametrize("restart", ["restart", "power_failure"])
@pytest.mark.parametrize("without", [[], ["crash_points"]])
def test_an_adapter_needs_both_faults_to_lose_power_at_a_write(restart, without):
    adapter = deployed_rafts.adapt(small_raft.Server, without=without, events={"restart": restart})

    assert ({*adapter.local_kinds} >= POWER_FAILURE_KINDS) == (restart == "power_failure" and not without)


class Diary:
    def __init__(self, _name, _node):
        self.found = Path("/srv/data").read_text()

    def save(self):
        with Path("/srv/data").open("a") as file:
            file.write(" new")


diary = system_of(Diary)
OUTAGE = 'save ann\n{}\nexpect ann.found == "old new"'


@pytest.mark.parametrize(
    ("header", "line", "verdict"),
    [
        ("", "power_failure ann", "fail"),
        ("", "power_failure all", "fail"),
        ("", 'power_failure ann ("")', "pass"),
        ("generated: raftframe check\n", "try power_failure ann  # 2", "pass"),
        ("generated: raftframe check\nformat: 3\n", "event power_failure ann", "pass"),
        ("generated: raftframe check\nformat: 3\nrelease: 1.0.0\n", "power_failure ann", "fail"),
    ],
)
def test_a_bare_power_failure_tries_each_loss_unless_an_earlier_release_has_saved_it(run, header, line, verdict):
    result = run(header + OUTAGE.format(line), "diary")

    assert result.verdict == verdict
    assert ("in this run: loses writes to /srv/data" in result.report()) == (verdict == "fail")


@pytest.mark.parametrize(("system", "verdict"), [("hasty", "fail"), ("careful", "pass")])
def test_a_power_failure_at_a_write_tries_each_loss(run, system, verdict):
    assert run('power_failure after write 3 at ann\nsave ann\nexpect ann.found != ""', system).verdict == verdict


def test_a_recorded_power_failure_says_that_it_has_lost_nothing(run):
    result = run(OUTAGE.format('power_failure ann ("")'), "diary")

    assert [*map(str, result.replayable_events)] == ["save ann", 'power_failure ann ("")']


def test_too_many_combinations_of_losses_have_no_verdict(run, monkeypatch):
    monkeypatch.setattr("scenarios.runner.execution.MOST_LOSS_RUNS", 3)

    result = run("repeat 3\n  save ann\n  power_failure ann", "diary")

    assert result.verdict == "unknown" and "more than 3 ways" in result.reason


def test_a_session_offers_each_loss_and_takes_no_bare_line():
    session = ScenarioSession.of_system(f"{__name__}:diary")
    session.execute("save ann")

    with pytest.raises(LineError, match="cannot try each loss"):
        session.execute("power_failure ann")
    session.execute(next(event.line for event in session.events() if event.line.startswith("power_failure ann")))
