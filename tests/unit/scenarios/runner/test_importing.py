"""The modules of a folder are found, and imported once."""

from importlib import import_module

import pytest

from scenarios.runner import run_file
from scenarios.runner.importing import importing_from


@pytest.mark.parametrize(("file", "link"), [("linked_module.py", "linked_module.py"), ("linked/__init__.py", "linked")])
def test_a_module_that_is_a_link_is_imported_once(file, link, tmp_path):
    project, elsewhere = tmp_path.resolve() / "project", tmp_path / "elsewhere"
    project.mkdir()
    (elsewhere / file).parent.mkdir(parents=True)
    (elsewhere / file).write_text("")
    (project / link).symlink_to(elsewhere / link)

    with importing_from((project,)):
        first = import_module(link.removesuffix(".py"))
    with importing_from((project,)):
        second = import_module(link.removesuffix(".py"))

    assert first is second


def test_a_system_is_found_if_the_current_folder_is_a_package(tmp_path, monkeypatch):
    package = tmp_path / "own_package"
    package.mkdir()
    (package / "__init__.py").write_text("")
    (package / "nodes.py").write_text("from examples.two_phase_commit import two_phase_commit")
    (package / "a.scenario").write_text("scenario: a\nsystem: nodes.py:two_phase_commit\nbegin c\n")
    monkeypatch.chdir(package)

    result = run_file("a.scenario")

    assert (result.errors, result.ok) == ((), True)


COUNTER = """
import limits
from checker import ObjectSystem

class Counter:
    def __init__(self, name, node):
        self.limit = limits.LIMIT

system = ObjectSystem(["n"], Counter)
"""


@pytest.fixture
def checkouts(tmp_path):
    for name, limit in ("fixed", 1), ("buggy", 2):
        (tmp_path / name).mkdir()
        (tmp_path / name / "limits.py").write_text(f"LIMIT = {limit}\n")
        (tmp_path / name / "rules.py").write_text(f"def holds(nodes):\n    return {name == 'fixed'}\n")
    (tmp_path / "buggy" / "counter.py").write_text(COUNTER)
    return tmp_path


@pytest.mark.parametrize("by_flag", [False, True])
@pytest.mark.parametrize("current", [".", "buggy", "fixed"])
def test_a_system_imports_the_modules_beside_its_own_file(current, by_flag, checkouts, monkeypatch):
    scenario = checkouts / "fixed" / "a.scenario"
    scenario.write_text("scenario: a\nsystem: ../buggy/counter.py:system\nexpect n.limit == 2\n")
    monkeypatch.chdir(checkouts / current)

    result = run_file(scenario, system=f"{checkouts}/buggy/counter.py:system" if by_flag else None)

    assert (result.errors, result.ok) == ((), True)


def test_a_module_that_a_header_names_is_searched_beside_the_scenario_first(checkouts, monkeypatch):
    scenario = checkouts / "fixed" / "a.scenario"
    scenario.write_text(
        "scenario: a\nsystem: ../buggy/counter.py:system\ninvariant: rules:holds\nexpect n.limit == 2\n"
    )
    (checkouts / "fixed" / "limits.py").unlink()
    monkeypatch.chdir(checkouts / "buggy")

    result = run_file(scenario)

    assert (result.errors, result.ok) == ((), True)


@pytest.mark.parametrize("module", ["rules", "limits"])
def test_a_system_that_gets_a_module_of_another_checkout_is_refused_each_time(module, checkouts, monkeypatch):
    scenario = checkouts / "fixed" / "a.scenario"
    header = f"scenario: a\nsystem: ../buggy/counter.py:system\ninvariant: {module}:holds\n"
    scenario.write_text(f"{header}expect n.limit == 1\n")
    (checkouts / "fixed" / "limits.py").write_text("LIMIT = 1\ndef holds(nodes):\n    return True\n")
    monkeypatch.chdir(checkouts / "buggy")

    results = run_file(scenario), run_file(scenario)

    assert all("the module `limits`" in str(result) and not result.ok for result in results)
