"""`go test` finds the seeded bugs of the store on etcd's raft. test_sources.py runs its correct form."""

import re
import shutil

import pytest

from checker.pipes.build import build_go_tests
from tests.rafts.tools import BIN, run
from tests.tidy.repository import ROOT

STORE = ROOT / "examples" / "etcd_store"


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    """Return a copy of the example, so that no other test shares its reports."""
    folder = shutil.copytree(STORE, tmp_path_factory.mktemp("etcd") / "store", ignore=shutil.ignore_patterns("reports"))
    run(folder, "go", "mod", "edit", f"-replace=raftframe={ROOT / 'sdk' / 'go'}")
    return folder


@pytest.mark.parametrize(
    ("bug", "symptoms"),
    [
        # Lost entries make the library panic, or lose an acknowledged write. The seed decides which comes first.
        ("unsynced_entries", ["Was the raft log corrupted", "linearizable violated"]),
        ("local_read", ["linearizable violated"]),
    ],
)
def test_a_seeded_bug_is_found_and_its_scenario_repeats_it(bug, symptoms, store, monkeypatch):
    monkeypatch.setenv("SEEDED_BUG", bug)

    output = run(store, build_go_tests(store), code=1)

    (failure,) = (symptom for symptom in symptoms if symptom in " ".join(output.split()))
    scenario = re.search(r"raftframe replay (\S+)", output)[1]
    assert failure in " ".join(run(store, BIN / "raftframe", "replay", scenario, code=1).split())
