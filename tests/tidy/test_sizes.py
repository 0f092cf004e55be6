"""Functions and folders stay small enough to be taken in at once."""

from __future__ import annotations

import ast

from .repository import ROOT, python_files, shown, tree

LONGEST_FUNCTION = 70
LONGEST_README = 200
MOST_MODULES, MOST_PACKAGES = 30, 13


def test_no_function_is_longer_than_a_screen() -> None:
    """A function over 70 lines does two things: keep the branches in it, move the work out."""
    long = [
        f"{shown(path)}:{node.lineno}: {node.name} has {length} lines, {LONGEST_FUNCTION} are allowed"
        for path in python_files()
        for node in ast.walk(tree(path))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and (length := (node.end_lineno or node.lineno) - node.lineno + 1) > LONGEST_FUNCTION
    ]

    assert not long, "\n".join(long)


def test_the_readme_is_short():
    assert len((ROOT / "README.md").read_text(encoding="utf-8").splitlines()) <= LONGEST_README


def test_no_folder_is_crowded():
    folders = [path.parent for package in ("checker", "scenarios") for path in (ROOT / package).rglob("__init__.py")]

    assert [shown(one) for one in folders if len([*one.glob("*.py")]) > MOST_MODULES] == []
    assert [shown(one) for one in folders if len([*one.glob("*/__init__.py")]) > MOST_PACKAGES] == []
