"""Every test is in a tier that runs, an unlisted skip fails CI, and a change selects the tests of its folder."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from .changed import EVERYTHING, ROOT, TESTS_OF, changed_files, folders_for
from .durations import read_durations, write_durations
from .tiers import FROZEN, NEVER_IN_CI, NEVER_QUICK, compute_tiers, file_of, read_list

CONFTEST = """
from tests.selection.durations import Recorder
from tests.selection.reports import FileTimes, StrictSkips
from tests.selection.tiers import Tiers

def pytest_configure(config):
    durations = {"test_a.py::test_case[1]": 0.03, "test_a.py::test_case[2]": 1}
    durations |= {"test_a.py::test_slow[1]": 60, "test_b.py::test_slow[1]": 60, "test_b.py::test_slow[2]": 0.03}
    config.pluginmanager.register(Tiers(durations))
    config.pluginmanager.register(Recorder(config.rootpath, config.rootpath / "durations.json"))
    config.pluginmanager.register(FileTimes())
    config.pluginmanager.register(StrictSkips(["test_a.py | no printer"]))
"""
TESTS = """
@pytest.mark.parametrize("number", [1, 2])
def test_case(number): pass

@pytest.mark.parametrize("number", [1, 2])
def test_slow(number): pass
"""
BUSY_CHILD = """
def test_child():
    import subprocess, sys
    global child
    code = "import time\\nwhile time.process_time() < 0.3: pass\\nprint(flush=True); open(0).read()"
    child = subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    child.stdout.readline()
"""


def run_pytest(folder, *arguments, **files):
    for name, text in {"conftest": CONFTEST, **files}.items():
        (folder / f"{name}.py").write_text(f"import pytest\n{text}")
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    command = [sys.executable, "-m", "pytest", "-rp", *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


def tiers_of(function, *seconds, new=0):
    """Return the first letter of the tier of each case of *function*. It has *new* cases without a record."""
    durations = {f"{function}[{number}]": cost for number, cost in enumerate(seconds)}
    nodeids = [f"{function}[{number}]" for number in range(len(seconds) + new)]
    return "".join(tier[0] for tier in compute_tiers(durations, nodeids).values())


@pytest.mark.parametrize(
    ("folder", "seconds", "new", "tiers"),
    [
        pytest.param("unit", (0.03, 0.04), 0, "qe", id="threshold"),
        pytest.param("unit", (1, 0.6, 0.8, 0.03), 0, "seeq", id="the cheapest cases share the budget"),
        pytest.param("unit", (1.8, 1.9), 0, "es", id="one case may exceed it"),
        pytest.param("unit", (0.1,) * 20 + (1.4,), 0, "e" * 21, id="cheap cases spend no budget"),
        pytest.param("unit", (60,), 0, "s", id="long"),
        pytest.param("unit/raftframe", (0.03, 0.3, 0.4), 0, "qes", id="frozen"),
        pytest.param("browser", (0.03,), 0, "e", id="needs a browser"),
        pytest.param("unit", (), 2, "qq", id="new function"),
        pytest.param("unit", (0.03, 60), 1, "qss", id="new case"),
        pytest.param("rafts", (), 1, "s", id="new function that may build"),
    ],
)
def test_the_durations_of_a_function_decide_its_tiers(folder, seconds, new, tiers):
    assert tiers_of(f"tests/{folder}/test_a.py::test_it", *seconds, new=new) == tiers


def test_the_tier_of_a_case_does_not_depend_on_the_selection():
    durations = {"test_a.py::test_it[0]": 1.5, "test_a.py::test_it[1]": 1.6}

    assert compute_tiers(durations, ["test_a.py::test_it[1]"]) == {"test_a.py::test_it[1]": "slow"}


def test_the_extended_tier_has_the_slow_tests_that_always_run(tmp_path):
    always = TESTS.replace("def test_slow", "@pytest.mark.always\ndef test_slow")

    output = run_pytest(tmp_path, "-m", "extended", test_a=TESTS, test_b=always).stdout

    assert re.findall(r"PASSED (\S+)", output) == ["test_a.py::test_case[2]", "test_b.py::test_slow[1]"]
    assert sorted(re.findall(r"\d s  (\S+)", output)) == ["test_a.py", "test_b.py"]


def test_a_test_cannot_name_its_own_tier(tmp_path):
    done = run_pytest(tmp_path, test_a=f"pytestmark = pytest.mark.slow{TESTS}")

    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert "make durations" in done.stderr


def test_a_recording_counts_a_child_that_outlives_its_test_and_forgets_deleted_tests(tmp_path):
    old = {"test_a.py::test_case[3]": 1, "test_a.py::test_gone": 1, "test_gone.py::test_it": 1}
    write_durations(old | {"test_b.py::test_case[1]": 7}, tmp_path / "durations.json")

    run_pytest(tmp_path, "test_a.py", test_a=TESTS + BUSY_CHILD, test_b=TESTS)

    durations = read_durations(tmp_path / "durations.json")
    assert durations["test_a.py::test_child"] >= 0.25
    assert (durations["test_b.py::test_case[1]"], durations.keys() & old) == (7, set())


def test_no_recorded_id_depends_on_the_checkout():
    assert [nodeid for nodeid in read_durations() if f"{ROOT}/" in nodeid] == []


def test_each_recorded_file_exists():
    assert [file for file in {*map(file_of, read_durations())} if not (ROOT / file).exists()] == []


@pytest.mark.parametrize(
    ("file", "text", "code"),
    [
        pytest.param("test_a", "def test_it(): pytest.skip('no printer here')", 0, id="listed"),
        pytest.param("test_a", "def test_it(): pytest.xfail('a known bug')", 0, id="xfail"),
        pytest.param("test_a", "def test_it(): pytest.skip('no browser')", 1, id="other-reason"),
        pytest.param("test_b", "def test_it(): pytest.skip('no printer')", 1, id="other-file"),
        pytest.param("test_a", "pytest.importorskip('missing')", 1, id="whole-file"),
    ],
)
def test_only_an_unlisted_skip_fails_the_run(file, text, code, tmp_path):
    done = run_pytest(tmp_path, test_c=TESTS, **{file: text})

    assert (done.returncode, "skips.txt" in done.stdout) == (code, bool(code))


def test_every_line_of_a_list_names_a_test():
    lines = [*read_list("skips"), *FROZEN, *NEVER_QUICK, *NEVER_IN_CI]
    named = {re.split(r"\[| \| ", line)[0].partition("::") for line in lines}

    assert [path for path, _, _ in named if not (ROOT / path).exists()] == []
    assert [test for path, _, test in named if test and f"def {test}(" not in (ROOT / path).read_text()] == []


def test_every_folder_that_needs_only_python_has_a_quick_test():
    durations = read_durations()
    tiers = compute_tiers(durations, [nodeid for nodeid in durations if nodeid.startswith("tests/")])

    folders = {nodeid: Path(file_of(nodeid)).parent.parts[:4] for nodeid in tiers}

    quick = {folders[nodeid] for nodeid, tier in tiers.items() if tier == "quick"}
    assert {*folders.values()} - quick == {("tests", "browser")}


@pytest.mark.parametrize("file", ["quality/test_mission.py", "releases/test_programs.py", "releases/test_stored.py"])
def test_the_mission_and_the_releases_always_run(file):
    assert "pytestmark = pytest.mark.always" in (ROOT / "tests" / file).read_text()


@pytest.mark.parametrize(
    ("files", "folders"),
    [
        ([], []),
        (
            ["README.md", "scenarios/editor/lexer.py"],
            ["tests/tidy", "tests/unit/docs", "tests/unit/examples", "tests/unit/scenarios/editor"],
        ),
        (
            ["scenarios/library/portable/a/b.scenario"],
            ["scenarios/library", "tests/tidy", "tests/unit/checker/raft/adapter"],
        ),
        (
            ["tests/unit/bank_app/a.py", "tests/releases/files/a.py"],
            ["tests/releases", "tests/tidy", "tests/unit/bank_app"],
        ),
        (["docs/guides/ci.md", "checker/model/system.py"], EVERYTHING),
        (["tests/conftest.py"], EVERYTHING),
    ],
)
def test_a_change_selects_the_tests_of_its_folder(files, folders):
    assert folders_for(files) == folders


def test_the_table_of_changes_names_folders_that_exist():
    folders = [*TESTS_OF, *folders_for([f"{folder}/file" for folder in TESTS_OF])]

    assert [folder for folder in folders if not (ROOT / folder).exists()] == []


def test_committed_edited_and_new_files_count_as_changed(tmp_path):
    commit = "git add . && git -c user.name=a -c user.email=a -c commit.gpgsign=false commit -qm a"
    script = f"""git init -qb main && touch same edited && {commit}
        git checkout -qb topic && touch committed && {commit} && echo 1 > edited && touch 'new file'"""
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)

    assert changed_files(tmp_path) == ["committed", "edited", "new file"]
