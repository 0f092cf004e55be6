"""The tests of a module can be found, moved and deleted."""

import pytest

from tests.selection.tiers import read_list

from .repository import ROOT, imports, python_files, shown

TESTS = ROOT / "tests"
UNIT = TESTS / "unit"


def test_the_folders_of_unit_tests_mirror_the_source():
    folders = {path.parent.relative_to(UNIT) for path in python_files() if path.is_relative_to(UNIT)}

    assert len(folders) > 1
    assert {folder for folder in folders if not (ROOT / folder).is_dir()} == set()
    assert {folder for folder in folders if not (UNIT / folder / "__init__.py").exists()} == set()


@pytest.mark.extended
def test_no_test_file_is_imported():
    wrong = [
        f"{shown(path)} imports {name}; move that into a module without tests"
        for path in python_files()
        for name in sorted(imports(path))
        if name.startswith("tests.") and ".test_" in name
    ]

    assert not wrong, "\n".join(wrong)


def test_only_scenario_files_get_their_tier_from_a_list():
    assert {path.stem for path in TESTS.glob("selection/*.txt")} == {"extended", "skips"}
    assert [line for line in read_list("extended") if not line.startswith("scenarios/")] == []
