"""The tests of a module can be found, moved and deleted."""

from .repository import ROOT, imports, python_files, shown

TESTS = ROOT / "tests"
UNIT = TESTS / "unit"


def test_the_folders_of_unit_tests_mirror_the_source():
    folders = {path.parent.relative_to(UNIT) for path in python_files() if path.is_relative_to(UNIT)}

    assert len(folders) > 1
    assert {folder for folder in folders if not (ROOT / folder).is_dir()} == set()
    assert {folder for folder in folders if not (UNIT / folder / "__init__.py").exists()} == set()


def test_no_test_file_is_imported():
    wrong = [
        f"{shown(path)} imports {name}; move that into a module without tests"
        for path in python_files()
        for name in sorted(imports(path))
        if name.startswith("tests.") and ".test_" in name
    ]

    assert not wrong, "\n".join(wrong)
