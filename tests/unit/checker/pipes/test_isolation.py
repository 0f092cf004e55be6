"""A global variable that survives a crash is refused, even if each repeated step has the same answer."""

import sys
from contextlib import closing
from pathlib import Path

import pytest

from checker import Bounds, PipeSystem, Unbounded, UsageError, check
from checker.model.determinism.second_process import SWITCH
from checker.model.system import Step
from checker.pipes.isolation import StepSamples
from scenarios import check_scenario

REFUSAL = "cannot model state that outlives a node"
SEARCHES = [{"bounds": Bounds({"ann": 1, "bob": 1, "restart": 1})}]
SEARCHES += [{"strategy": Unbounded(seed=seed, runs=20, workers=1)} for seed in range(3)]
SCENARIOS = {"vote": "ann a\nrestart a\nbob a", "store": "open a\nput a\nrestart a\nopen a\nget a"}

pytestmark = pytest.mark.filterwarnings("ignore::checker.errors.EmptyPassWarning")


@pytest.fixture(autouse=True)
def second_process(monkeypatch):
    monkeypatch.delenv(SWITCH)
    monkeypatch.setattr("checker.search.hash_seeds._find_in_new_processes", lambda *_: None)  # Python starts slowly


def voter(*words):
    return PipeSystem([sys.executable, "-S", Path(__file__).with_name("voter.py"), *words])


def run_scenario(folder, place, program):
    (folder / "voters.py").write_text(f"from {__name__} import voter\nsystem = voter({place!r}, {program!r})\n")
    lines = f"scenario: a crash\nsystem: voters.py:system\n\n{SCENARIOS[program]}\nexpect a.is_open == a.is_open\n"
    check_scenario(lines, beside=folder / "voters.py")


@pytest.mark.parametrize("search", SEARCHES)
def test_a_search_refuses_a_vote_in_a_global(search):
    with closing(voter("global", "vote")) as system, pytest.raises(UsageError, match=f"{REFUSAL}.*true.*false"):
        check(system, **search)


@pytest.mark.parametrize("search", SEARCHES[:2])
def test_a_search_accepts_a_vote_on_the_disk_and_a_global_metric(search):
    with closing(voter("disk", "vote")) as system:
        assert check(system, **search).verdict == "pass"


@pytest.mark.parametrize(("program", "events"), [("vote", "start, bob"), ("store", "start, open, get")])
def test_a_scenario_refuses_a_global_that_survives_its_crash(program, events, tmp_path):
    with pytest.raises(AssertionError, match=rf"(?s){REFUSAL}.*a\s+handles\s+{events.replace(' ', r'\s+')}\s"):
        run_scenario(tmp_path, "global", program)


@pytest.mark.parametrize("program", SCENARIOS)
def test_a_scenario_accepts_data_on_the_disk(program, tmp_path):
    run_scenario(tmp_path, "disk", program)


def test_a_suite_starts_ever_fewer_processes():
    samples, tested = StepSamples(), []

    for number in range(1, 40):
        samples.add(['{"name":"start"}', '{"name":"go"}'], '{"name":"go"}', Step(None), has_changed=True)
        tested += [number] if samples.take((), is_scenario=True) else []

    assert tested == [1, 2, 3, 4, 16]


def test_the_latest_kind_of_answer_comes_first_and_a_step_without_effects_last():
    samples, start = StepSamples(), '{"name":"start"}'
    claims = [f'{{"name":"claim","number":{number}}}' for number in range(4)]

    for claim, outputs in zip(claims, [(True,), (False,), (True,), ()], strict=True):
        samples.add([start, claim], claim, Step(None, outputs=outputs), has_changed=True)

    assert samples.take((), is_scenario=False) == [(start, claims[1]), (start, claims[0]), (start, claims[3])]
