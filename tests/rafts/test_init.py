"""Each project of `raftframe init` builds and passes at once. The command comes from a wheel, outside of the clone."""

import json
import subprocess
import sys

import pytest

from tests.rafts.tools import check_sources, run
from tests.tidy.repository import ROOT

SOURCES = {"go": "*.go", "rust": "src/*.rs", "java": "src/main/**/*.java"}
ACTIONLINT = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    run(ROOT, sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile", "--target", folder, ".")
    return folder


@pytest.mark.parametrize("name", SOURCES)
def test_a_new_project_passes_and_is_built_again_after_a_change(name, site, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(site))
    monkeypatch.setenv("PATH", str(site / "bin"), prepend=":")
    raftframe = site / "bin" / "raftframe"
    assert run(tmp_path, sys.executable, "-c", "import scenarios; print(scenarios.__file__)").startswith(str(site))

    run(tmp_path, raftframe, "init", "--for", "raft", "--language", name)

    suite = json.loads(run(tmp_path, raftframe, "run", "portable", "--json"))
    assert (suite["failed"], suite["passed"] >= 130) == (0, True)
    assert "3 passed" in run(tmp_path, sys.executable, "-m", "pytest", "-q", "tests")
    run(tmp_path, "go", "run", ACTIONLINT, ".github/workflows/raftframe.yml")
    check_sources(tmp_path)  # the tests of the project run its scenarios and a search

    source = max((path for path in tmp_path.rglob(SOURCES[name]) if "raftframe_sdk" not in path.parts), key=str)
    source.write_text(f"{source.read_text()}\nno code\n")
    done = subprocess.run([raftframe, "run"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, f"{source.name}:" in done.stdout + done.stderr) == (2, True), done.stdout + done.stderr
