"""The adapters and baselines of 0.5.0 accept the conformance scenarios that were added later, unless one finds a bug.

Each adapter drives the program of today's example, which the other tests have built.
"""

import json
import subprocess
from pathlib import Path

import pytest

from checker.traces.baseline import Baseline
from scenarios.baseline import is_newer_than
from scenarios.raft.adapter.portable import FOLDER, TOPICS, name_in_suite
from tests.rafts.tools import BIN
from tests.releases.old_examples import EXAMPLES
from tests.tidy.repository import ROOT


@pytest.mark.parametrize("name", ["etcd_raft", "hashicorp_raft", "microraft", "noraft", "openraft", "raft_rs"])
def test_a_later_scenario_fails_an_example_of_0_5_only_by_a_bug(name, tmp_path):
    old, current = EXAMPLES / "3ac34021" / name, ROOT / "examples" / name
    baseline = Baseline.read(old / "known_failures.json")
    files = [path for topic in TOPICS for path in (FOLDER / topic).glob("*.scenario")]
    later = [path for path in files if is_newer_than(baseline, str(path))]
    source = (old / "adapter.py").read_text().replace("__file__", repr(str(current / "adapter.py")))
    Path(tmp_path, "adapter.py").write_text(source)

    flags = "--system", "adapter.py:raft", "--known-failures", baseline.path, "--workers", "1", "--json"
    done = subprocess.run([BIN / "raftframe", "run", *later, *flags], cwd=tmp_path, capture_output=True, text=True)

    assert done.returncode in (0, 1), done.stdout + done.stderr
    results = [result for file in json.loads(done.stdout)["results"] for result in file["instances"]]
    failed = {name_in_suite(str(tmp_path / result["id"])) for result in results if result["verdict"] == "fail"}
    assert failed <= Baseline.read(current / "known_failures.json").failures.keys()
    assert any(result["not_exercised"] for result in results)
