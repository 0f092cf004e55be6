"""Each project of `raftframe init` builds and passes at once. The command comes from a wheel, outside of the clone."""

import json
import subprocess
import sys

import pytest

from tests.rafts.tools import BIN, check_sources, run
from tests.rafts.workflows import ACTIONLINT
from tests.tidy.repository import ROOT

SOURCES = {"go": "*.go", "rust": "src/*.rs", "java": "src/main/**/*.java"}
# Prints the ticks that each server needs for two campaigns. `split_votes` does not check a program.
CANDIDATES = """
from adapter import raft
from checker import Local

system = raft.system
for name in system.actors:
    state, ticks = system.step(name, system.initial(name), Local("start")).state, 0
    while raft.stepper.reader.read_server(state).term < 2:
        state, ticks = system.step(name, state, Local("tick")).state, ticks + 1
    print(ticks)
"""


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


@pytest.mark.always
@pytest.mark.parametrize("name", SOURCES)
def test_a_short_search_of_a_new_project_has_faults_and_passes(name, tmp_path):
    run(tmp_path, BIN / "raftframe", "init", "--for", "raft", "--language", name)

    report = json.loads(run(tmp_path, BIN / "raftframe", "check", "--runs=100", "--json"))

    assert (report["verdict"], report["sampling"]["runs"]) == ("pass", 100)
    assert min(report["sampling"]["coverage"][count] for count in ("leader changes", "crashes")) > 0


@pytest.mark.parametrize("name", ["go", "rust"])
def test_the_servers_of_a_new_project_end_a_split_vote(name, tmp_path):
    run(tmp_path, BIN / "raftframe", "init", "--for", "raft", "--language", name)

    waits = run(tmp_path, sys.executable, "-c", CANDIDATES).split()

    assert len(set(waits[-3:])) == 3


@pytest.mark.parametrize(
    ("members", "start"), [('"store"', "."), ('"store"', "store"), ('"store", "sim*"', "."), ('"store"', "new")]
)
def test_a_rust_crate_builds_in_a_workspace_and_leaves_it_working(members, start, tmp_path):
    files = {
        "Cargo.toml": f'[workspace]\nresolver = "2"\nmembers = [{members}]\n[workspace.package]\nedition = "2021"\n',
        "store/Cargo.toml": '[package]\nname = "my_raft"\nversion = "0.1.0"\nedition.workspace = true\n',
        "store/src/lib.rs": "pub const SIZE: u8 = 3;\n",
        "new/README.md": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    run(tmp_path / start, BIN / "raftframe", "init", "--language", "rust")

    crate = tmp_path / ("new" if start == "new" else f"{start}/simtest")
    if start == "store":
        with (crate / "src/main.rs").open("a") as file:
            file.write("const _: u8 = my_raft::SIZE;\n")
    run(crate, BIN / "raftframe", "run", "tests/vote.scenario")
    run(tmp_path, "cargo", "build", "--quiet", "--package", "my_raft")
    assert {name: (tmp_path / name).read_text() for name in files} == files
