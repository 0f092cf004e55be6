"""An installed raftframe leaves other people's pytest alone, whatever their packages are called."""

from __future__ import annotations

import os
import subprocess
import sys
import tomllib
import venv
from collections.abc import Callable
from pathlib import Path
from typing import TypeAlias

import pytest

ROOT = Path(__file__).resolve().parents[2]
SCENARIO = "scenario: a server elects itself\nservers: 1\n\ntimeout s1\nexpect s1 is leader\n"

Python: TypeAlias = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Python:
    """Runs the Python of an environment in which raftframe is installed, and not in the form for development: its
    packages are where the wheel puts them, and nothing else of this repository is there.
    """
    place = tmp_path_factory.mktemp("environment")
    venv.create(place, symlinks=True)
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    site = next(place.glob("lib/python*/site-packages"))
    wheel = settings["tool"]["hatch"]["build"]["targets"]["wheel"]
    for name in wheel["only-include"]:
        (site / wheel["sources"].get(name, name)).symlink_to(ROOT / name)
    about = site / "raftframe-0.1.0.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: raftframe\nVersion: 0.1.0\n", encoding="utf-8")
    plugins = settings["project"]["entry-points"]["pytest11"]
    lines = ["[pytest11]", *(f"{name} = {module}" for name, module in plugins.items())]
    (about / "entry_points.txt").write_text("\n".join(lines), encoding="utf-8")
    needed = [path for path in sys.path if Path(path).name == "site-packages"]
    (site / "needed.pth").write_text("\n".join(needed), encoding="utf-8")

    def run(*words: str, folder: Path, **environment: str) -> subprocess.CompletedProcess[str]:
        command = [str(place / "bin" / "python"), "-P", *words]  # -P: as `pytest` does, not `python -m pytest`
        variables = {**os.environ, "PYTEST_ADDOPTS": "-p no:cacheprovider", **environment}
        return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)

    return run


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A project with a package `scenarios`, and with a folder `checker` of modules without __init__.py."""
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "__init__.py").write_text("ANSWER = 42\n", encoding="utf-8")
    (tmp_path / "checker").mkdir()
    (tmp_path / "checker" / "spelling.py").write_text("WORDS = 3\n", encoding="utf-8")
    (tmp_path / "conftest.py").touch()
    imports = "from checker.spelling import WORDS\nfrom scenarios import ANSWER\n"
    test = f"{imports}\n\ndef test_it():\n    assert ANSWER + WORDS == 45\n"
    (tmp_path / "test_it.py").write_text(test, encoding="utf-8")
    return tmp_path


def test_packages_with_our_names_are_the_projects_own(python: Python, project: Path) -> None:
    """Its tests run, and nothing is said."""
    done = python("-m", "pytest", "-q", folder=project)

    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 passed" in done.stdout and "raftframe" not in done.stdout


def test_scenarios_fail_where_a_package_is_in_the_way(python: Python, project: Path) -> None:
    """One line says so, and what to do; the project's tests run, also those that are collected later."""
    (project / "a.scenario").write_text(SCENARIO, encoding="utf-8")
    (project / "of_a_game.scenario").write_text("level 1\n", encoding="utf-8")

    done = python("-m", "pytest", "-q", folder=project)

    assert done.returncode == 1, done.stdout + done.stderr
    assert "1 failed, 1 passed" in done.stdout
    (line,) = [line for line in done.stdout.splitlines() if line.startswith("raftframe: ")]
    assert "scenarios/__init__.py" in line and "raftframe run" in line


@pytest.mark.parametrize("on_the_path", [True, False])
def test_the_command_works_where_a_package_is_in_the_way(python: Python, project: Path, on_the_path: bool) -> None:
    """Also in other processes, and even if the project is on the module path."""
    (project / "a.scenario").write_text(SCENARIO, encoding="utf-8")
    program = "import sys; from raftframe_entry import main; sys.argv[0] = 'raftframe'; main()"

    path = {"PYTHONPATH": str(project)} if on_the_path else {}
    words = ("run", "a.scenario", "--mode", "udp", "--mutant", "forgets_vote_on_restart")  # which processes import
    done = python("-c", program, *words, folder=project, **path)

    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 passed" in done.stdout


def test_only_scenario_files_of_other_programs_are_left_alone(python: Python, tmp_path: Path) -> None:
    """They are skipped, whatever is in them. A folder `scenarios` without modules is in nobody's way."""
    (tmp_path / "test_it.py").write_text("def test_it(): ...\n", encoding="utf-8")
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "a.scenario").write_text(SCENARIO, encoding="utf-8")
    for name, content in {"game": b"level 1\nboss: dragon\n", "binary": bytes(range(256)), "empty": b""}.items():
        (tmp_path / f"{name}.scenario").write_bytes(content)

    done = python("-m", "pytest", "-q", folder=tmp_path)

    assert done.returncode == 0, done.stdout + done.stderr
    assert "2 passed, 3 skipped" in done.stdout


SHOP = """
import asyncio
from checker import Bounds, ObjectSystem, check

class Shop:
    def __init__(self, name, node):
        self.stock = 1

    async def buy(self):
        if self.stock:
            await asyncio.sleep(0)
            self.stock -= 1

def in_stock(nodes):
    return nodes["a"].stock >= 0

def test_the_race_is_found():
    shop = ObjectSystem(["a"], Shop, events={"buy": Shop.buy})
    report = check(shop, properties=[in_stock], bounds=Bounds({"buy": 2}))

    assert (__name__, [found.property for found in report.violations]) == ("checker.test_shop", ["in_stock"])
"""


def test_code_in_a_folder_with_our_name_is_the_users(python: Python, tmp_path: Path) -> None:
    (tmp_path / "checker").mkdir()
    (tmp_path / "checker" / "test_shop.py").write_text(SHOP, encoding="utf-8")
    (tmp_path / "conftest.py").write_text("import checker\n", encoding="utf-8")

    done = python("-m", "pytest", "-q", "--import-mode=importlib", folder=tmp_path)

    assert done.returncode == 0, done.stdout + done.stderr


COMMAND = "-c", "import raftframe_entry; raftframe_entry.main()", "check", "--system=test_it.py:system"


@pytest.mark.parametrize(
    ("file", "line", "words"),
    [
        ("checker.py", "from checker import ObjectSystem", ("-m", "pytest")),
        ("checker.py", "from checker import MINE", COMMAND),
        ("scenarios/__init__.py", "from scenarios import MINE", COMMAND),
    ],
)
def test_an_import_that_fails_for_a_shared_name_shows_the_way_out(python, tmp_path, file, line, words) -> None:
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).write_text("MINE = 1\n", encoding="utf-8")
    (tmp_path / "test_it.py").write_text(line, encoding="utf-8")

    done = python(*words, folder=tmp_path)

    assert f"{file.partition('/')[0]} has the same name as raftframe's package" in done.stdout + done.stderr
