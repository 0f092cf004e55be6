"""Every test is in a tier that runs, an unlisted skip fails CI, and a change selects the tests of its folder."""

import os
import re
import subprocess
import sys

import pytest

from .changed import EVERYTHING, ROOT, TESTS_OF, changed_files, folders_for
from .tiers import read_list

CONFTEST = """
from tests.selection.reports import FileTimes, StrictSkips
from tests.selection.tiers import Tiers

def pytest_configure(config):
    config.pluginmanager.register(Tiers(["test_b.py"]))
    config.pluginmanager.register(FileTimes())
    config.pluginmanager.register(StrictSkips(["test_a.py | no printer"]))
"""
TESTS = """
@pytest.mark.parametrize("number", [1, 2])
def test_case(number): pass

@pytest.mark.parametrize("number", [1, 2])
def test_slow(number): pass
"""


def marked(text, **markers):
    """Return *text* with a marker on each function that *markers* names."""
    for function, marker in markers.items():
        text = text.replace(f"def {function}", f"@pytest.mark.{marker}\ndef {function}")
    return text


MIXED = marked(TESTS, test_case="extended_cases('2')", test_slow="slow")
ALL_SLOW = "pytestmark = pytest.mark.slow" + marked(TESTS, test_slow="cheapest_cases('2')")


def run_pytest(folder, *arguments, **files):
    for name, text in {"conftest": CONFTEST, **files}.items():
        (folder / f"{name}.py").write_text(f"import pytest\n{text}")
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    command = [sys.executable, "-m", "pytest", "-rp", *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


def test_the_extended_tier_has_its_list_and_one_slow_test_of_each_file(tmp_path):
    output = run_pytest(tmp_path, "-m", "extended or smoke", test_a=MIXED, test_b=ALL_SLOW).stdout

    passed = re.findall(r"PASSED (\S+)", output)
    assert passed == ["test_a.py::test_case[2]", "test_a.py::test_slow[1]", "test_b.py::test_slow[2]"]
    assert sorted(re.findall(r"\d s  (\S+)", output)) == ["test_a.py", "test_b.py"]


def test_a_long_test_leaves_the_extended_tier_and_stands_for_no_file(tmp_path):
    long = marked(MIXED, test_case="long_cases('2')", test_slow="long_cases('1')")

    output = run_pytest(tmp_path, "-m", "extended or smoke", test_a=long, test_b=ALL_SLOW).stdout

    assert re.findall(r"PASSED (\S+)", output) == ["test_b.py::test_slow[2]"]


@pytest.mark.extended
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


@pytest.mark.parametrize("name", ["extended", "skips"])
def test_every_line_of_a_list_names_a_test(name):
    named = {re.split(r"\[| \| ", line)[0].partition("::") for line in read_list(name)}

    assert [path for path, _, _ in named if not (ROOT / path).exists()] == []
    assert [test for path, _, test in named if test and f"def {test}(" not in (ROOT / path).read_text()] == []


def test_every_folder_that_needs_only_python_has_a_quick_file():
    files = [path.relative_to(ROOT) for path in (ROOT / "tests").rglob("test_*.py") if "files" not in path.parts]
    left_out = re.compile(r"^pytestmark = .*mark\.(extended|slow)", re.MULTILINE)

    quick = {file.parent.parts[:4] for file in files if not left_out.search((ROOT / file).read_text())}

    assert {file.parent.parts[:4] for file in files} - quick == {("tests", "browser")}


def test_no_program_of_a_release_is_left_to_the_slow_tests():
    assert "mark.slow" not in (ROOT / "tests/releases/test_programs.py").read_text()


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
