"""A later command reuses the probes of an adapter, and a stale result changes no verdict."""

import itertools
import json
import math
import runpy
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from checker.model.support import cached_probes
from checker.raft import probe_cache
from checker.raft.adapter import ordinary, system
from checker.raft.adapter.inference.drafter import Drafter
from checker.raft.adapter.steps import Stepper
from tests.releases.support import BIN, ROOT
from tests.unit.checker.raft.drafting.raft_program import GREETING_NODE, NODE

FORM = """\
from pathlib import Path
from checker import RaftAdapter


def raft():
    shift = Path("shifted").exists() + len(Path("shift.txt").read_text())
    return RaftAdapter(
        "python node.py 800{number} {all:800{number} }",
        command=lambda s, n: s.server.propose(n),
        server=lambda s: dict(role=s.server.role, term=s.server.term, log=s.server.log, commit=s.server.commit - shift),
        files={"settings.ini": Path("settings.ini").read_text()},
        servers=3,
    )
"""


@pytest.fixture
def probes(call, tmp_path, monkeypatch):
    """Write a Raft, and return the list of the probes that run from now on."""
    for name, text in {"node.py": NODE, "form.py": FORM, "shift.txt": "", "settings.ini": ""}.items():
        Path(name).write_text(text)
    monkeypatch.setenv("RAFTFRAME_PROBE_CACHE", "on")
    monkeypatch.setenv("RAFTFRAME_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(probe_cache, "_STARTED_NS", math.inf)
    monkeypatch.setattr(cached_probes, "_UNCONFIRMED", {})
    ran = []
    for owner, name in (Drafter, "watch"), (system, "run_trial"):
        probe = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given, name=name, probe=probe: ran.append(name) or probe(*given))
    return ran


def command(call, *words):
    return call(*words, "--system", "form.py:raft", "--workers", "1")


def run(call, scenario="portable/elections/first_election"):
    code, output, errors = command(call, "run", scenario)
    return code, " ".join((output + errors).split())


def test_a_second_command_runs_no_probe(call, probes):
    assert [run(call)[0], run(call)[0], probes] == [0, 0, ["watch", "run_trial"]]


def test_cached_probes_give_the_same_runs(call, probes):
    cold, warm = (json.loads(command(call, "check", "--runs", "3", "--json")[1]) for _ in range(2))

    assert probes == ["watch", "run_trial"]
    assert cold | {"seconds": 0} == warm | {"seconds": 0}


@pytest.mark.parametrize("changed", ["node.py", "form.py", "settings.ini", "environment", "cache"])
def test_a_change_repeats_the_smoke_test(call, probes, monkeypatch, changed):
    run(call)
    if changed == "environment":
        monkeypatch.setenv("ELECTION_TIMEOUT", "5")
    else:
        for path in Path("cache").glob("probes-*") if changed == "cache" else [Path(changed)]:
            path.write_bytes(path.read_bytes() + b"\n")

    assert (run(call)[0], probes.count("run_trial")) == (0, 2)


def test_a_change_of_a_file_that_the_adapter_reads_repeats_the_probes(call, probes):
    run(call)
    Path("shift.txt").write_text("1")

    _, output = run(call)

    assert probes.count("watch") >= 2 and "so run this one again" not in output


def test_a_probe_that_is_a_verdict_is_not_cached(probes):
    make, verdicts = runpy.run_path("form.py")["raft"], [False, True]

    def is_broken(_stepper):
        return verdicts.pop(0)

    cold, warm = make(), make()
    vars(cold)["_probe_cache"] = vars(warm)["_probe_cache"] = probe_cache.ProbeCache("raft", list)

    assert [raft.shows(is_broken, is_verdict=True) for raft in (cold, warm)] == [False, True]


def test_probes_are_not_kept_if_a_file_changed_during_the_command(call, probes, monkeypatch):
    monkeypatch.setattr(probe_cache, "_STARTED_NS", 0)
    run(call)
    first = [*probes]

    assert (run(call)[0], probes) == (0, first * 2)


def test_a_failure_from_a_stale_probe_is_not_reported(call, probes):
    command(call, "check", "--runs", "1")
    Path("shifted").touch()

    (code, _, stale), (_, _, fresh) = (command(call, "check", "--runs", "3") for _ in range(2))

    assert code == 2 and "so run this one again" in " ".join(stale.split()), stale
    assert "so run this one again" not in " ".join(fresh.split()) and probes.count("watch") == 3


def test_the_probes_before_the_greetings_are_cached_and_confirmed(call, probes, monkeypatch):
    Path("node.py").write_text(GREETING_NODE)
    assert run(call)[0] == 0
    sequences, counts = ordinary.sequences, []
    monkeypatch.setattr(ordinary, "sequences", lambda *given: counts.append(None) or sequences(*given))
    code, before = run(call)[0], len(counts)

    cached_probes.confirm_probes()

    assert (code, before) == (0, 0) and counts


def test_live_servers_find_the_same_greetings_as_saved_states(probes, monkeypatch):
    Path("node.py").write_text(GREETING_NODE)
    monkeypatch.setenv("RAFTFRAME_PROBE_CACHE", "off")
    make, sequences, systems = runpy.run_path("form.py")["raft"], ordinary.sequences, set()
    monkeypatch.setattr(ordinary, "sequences", lambda *given: systems.add(given[0]) or sequences(*given))
    live = make().stepper
    monkeypatch.setattr(Stepper, "counts_timers_live", False)

    saved = make().stepper

    assert [stepper.system in systems for stepper in (live, saved)] == [False, True]
    assert live.system.opening == saved.system.opening != {}


def test_the_results_of_the_same_command_are_not_repeated(probes, monkeypatch):
    monkeypatch.setattr(probe_cache.ProbeCache, "_save", lambda _cache: None)
    monkeypatch.setattr(probe_cache, "_STARTED_NS", time.time_ns())
    cache, probe = probe_cache.ProbeCache("raft", tuple), itertools.count().__next__

    results = [cache.get("tick", probe, lambda _: True) for _ in range(2)]
    cached_probes.confirm_probes()

    assert (results, probe()) == ([0, 0], 1)


def test_a_probe_is_repeated_with_the_modules_of_its_scenario(call, probes):
    """The messages of this Raft are instances of its own classes, which pickle looks up by their module."""
    shutil.copytree(ROOT / "benchmarks/corpus/programs/raft_membership", ".", dirs_exist_ok=True)
    Path("fails.scenario").write_text("scenario: fails\nformat: 3\n\nelect s1\nexpect s2.role == leader\n")
    words = "run", "fails.scenario", "--system", "adapter.py:raft", "--workers", "1"

    cold, warm = (subprocess.run([BIN / "raftframe", *words], capture_output=True, text=True) for _ in range(2))

    assert (cold.returncode, warm.returncode) == (1, 1), warm.stderr
