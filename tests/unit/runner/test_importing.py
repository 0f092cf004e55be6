"""The modules of a folder are imported once."""

from importlib import import_module

import pytest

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
