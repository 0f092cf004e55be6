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
