"""Modules are alive, export what they say, and cost nothing until they are used."""

from __future__ import annotations

import ast
import importlib
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from scenarios.cli import COMMANDS

from .repository import PACKAGES, ROOT, imports, modules, python_files, shown, text_files, tree

HEAVY = ("numba", "llvmlite", "numpy", "scipy", "networkx", "lark", "rich")
DISCOVERY = {
    "pkgutil.iter_modules",
    "importlib.resources",
}  # a package that imports one of these finds its modules by itself
PLUGIN = "raftframe_entry"
IN_STORED_FILES = {"checker.maelstrom"}  # A saved test in the samples of 01fab0af imports it.


def _exporting() -> list[str]:
    """Modules that assign `__all__`."""
    return [
        module
        for module, path in sorted(modules().items())
        if "__all__" in path.read_text(encoding="utf-8")  # which is quicker than to parse every file
        and any(
            isinstance(target, ast.Name) and target.id == "__all__"
            for statement in tree(path).body
            if isinstance(statement, ast.Assign | ast.AnnAssign)
            for target in (statement.targets if isinstance(statement, ast.Assign) else [statement.target])
        )
    ]


@pytest.mark.parametrize("module", _exporting())
def test_every_exported_name_exists(module: str) -> None:
    """Every name of `__all__` is there, once."""
    loaded = importlib.import_module(module)

    missing = [name for name in loaded.__all__ if not hasattr(loaded, name)]
    assert not missing, f"{module} exports what it lacks: {', '.join(missing)}"
    assert len(set(loaded.__all__)) == len(loaded.__all__), f"{module} exports a name twice"


def entry_points() -> set[str]:
    """Modules that pyproject.toml starts, or `python -m`, or the command line for one of its commands."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    groups = [project.get("scripts", {}), *project.get("entry-points", {}).values()]
    started = {target.partition(":")[0] for group in groups for target in group.values()}
    commands = {f"scenarios.commands.{name}" for name in COMMANDS}  # loaded by name, when they are used
    return started | commands | {module for module in modules() if module.endswith(".__main__")}


def _named_somewhere(module: str) -> bool:
    """Check whether a text other than the module's own names *module* by its dotted path, as scenario files do."""
    dotted = re.compile(rf"(?<![\w.]){re.escape(module)}(?![\w])")
    return any(module in text and dotted.search(text) for path, text in text_files() if path != modules()[module])


def test_no_module_is_dead() -> None:
    """Every module is imported, named by dotted path, found by its package, or an entry point; packages are exempt."""
    imported = {name for path in python_files() for name in imports(path)}
    discovering = {module for module, path in modules().items() if DISCOVERY & imports(path)}

    dead = [
        shown(path)
        for module, path in modules().items()
        if path.name != "__init__.py"
        and module not in imported | entry_points() | IN_STORED_FILES
        and module.rpartition(".")[0] not in discovering
        and not _named_somewhere(module)
    ]
    assert not dead, "imported by nothing: " + ", ".join(dead)


def test_the_pytest_plugin_loads_nothing() -> None:
    """Every pytest run where raftframe is installed imports the plugin, so it brings in nothing slow to import, and no
    package whose name the project may have, too.
    """
    program = f"import sys, {PLUGIN}; print(*sorted({{name.partition('.')[0] for name in sys.modules}}))"

    loaded = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=True)

    unwanted = set(loaded.stdout.split()) & {*HEAVY, *PACKAGES}
    assert not unwanted, f"import {PLUGIN} loads {', '.join(sorted(unwanted))}: import them where they are used"


def _loaded_by(*words: str, exit_code: int = 0) -> set[str]:
    """Return the modules that a command has loaded at its end."""
    program = "import sys, atexit, raftframe_entry as entry; atexit.register(lambda: print(*sys.modules)); entry.main()"
    command = [sys.executable, "-c", program, *words]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == exit_code, result.stdout + result.stderr
    return set(result.stdout.split())


def test_a_scenario_that_passes_loads_no_search_and_no_pages(tmp_path: Path) -> None:
    """Imports are most of the time of a short `run`."""
    (path := tmp_path / "short.scenario").write_text("scenario: short\nservers: 3\n\nelect s1\n")

    loaded = _loaded_by("run", str(path))

    assert "scenarios.runner.execution" in loaded
    assert not loaded & {*HEAVY, "asyncio", "raftframe.server", "scenarios.commands.results.suite_page"} - {"lark"}
    assert not loaded & {"checker.explore", "checker.objects", "checker.raft.mutants", "checker.views"}


def test_a_short_check_of_an_adapter_loads_no_compiler_and_no_mutants() -> None:
    """Imports are most of the time of `check --runs 1`. That ends within the core, so its verdict is `unknown`."""
    words = "check", "--system", "examples/small_raft.py:raft", "--runs", "1", "--workers", "1"

    loaded = _loaded_by(*words, exit_code=3)

    assert "checker.simulation.sampler" in loaded
    assert not loaded & {"numpy", "numba", "llvmlite", "scipy", "networkx", "rich", "checker.raft.mutants"}


def test_a_check_that_passes_loads_no_runner_of_scenarios() -> None:
    """Imports are most of the time of a small search."""
    loaded = _loaded_by("check", "--bound", "timeouts=1")

    assert "checker.explore" in loaded
    assert not loaded & {"scenarios.runner.execution", "checker.views.html"}


FORGETFUL_STORE = """
from checker import ObjectSystem
from checker.workloads import KeyValue, Service

system = ObjectSystem(["a"], lambda name, node: [])
service = Service(system, KeyValue(["get", "put"]), start=lambda _, request: request.ok(None), faults_at=[])
"""


def test_the_report_of_a_service_loads_no_raft_and_no_arrays(tmp_path: Path) -> None:
    """Imports are half of the time until the report of an easy bug."""
    (store := tmp_path / "store.py").write_text(FORGETFUL_STORE)
    words = "check", "--system", f"{store}:service", "--runs", "50", "--workers", "1"

    loaded = _loaded_by(*words, "--write", str(tmp_path / "found.scenario"), exit_code=1)

    assert (tmp_path / "found.scenario").exists()
    assert not loaded & {*HEAVY} - {"lark", "rich"}
    assert not loaded & {"raftframe.protocol", "checker.raft.view", "scenarios.raft.dialect", "checker.pipes"}


def test_each_module_of_the_library_can_be_imported_first() -> None:
    """The package imports none of them, so no fixed order hides a circular import."""
    program = """
import importlib, sys
for name in sys.argv[1:]:
    for loaded in [one for one in sys.modules if one.startswith("raftframe")]:
        del sys.modules[loaded]
    assert getattr(importlib.import_module("raftframe"), name).__name__ == f"raftframe.{name}"
"""
    names = [name.split(".")[1] for name in modules() if name.startswith("raftframe.") and name.count(".") == 1]

    subprocess.run([sys.executable, "-c", program, *names], cwd=ROOT, check=True)
