"""The repository as data: its files, its modules, and who imports whom.

Files are those that git would commit (tracked, or new and not ignored), so that a rule is broken before the commit and
not after it. Imports are read from the syntax tree, never by importing: also an import inside a function counts.
"""

from __future__ import annotations

import ast
import os
import shutil
import subprocess
from collections.abc import Iterator
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SAMPLES = ROOT / "tests" / "releases" / "files"
CORPUS = ROOT / "benchmarks" / "corpus" / "programs"
GLUE = ROOT / "benchmarks" / "packages" / "glue"
PACKAGES = ("raftframe", "checker", "scenarios", "bank_app")


@cache
def files() -> tuple[Path, ...]:
    """Every file that is committed or about to be, absolute, sorted."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    has_git = (ROOT / ".git").exists() and shutil.which("git")  # a repository around an archive may ignore all of it
    listing = subprocess.run(command, cwd=ROOT, capture_output=True, check=False) if has_git else None
    if listing is not None and listing.returncode == 0:
        names = (ROOT / name for name in listing.stdout.decode().split("\0") if name)
    else:
        names = unignored_files(ROOT)
    return tuple(sorted(path for path in names if path.is_file()))


def unignored_files(root: Path) -> Iterator[Path]:
    """Yield the files of an unpacked archive that its .gitignore does not name. That has only simple patterns."""
    patterns = [".git", *(line.rstrip("/") for line in (root / ".gitignore").read_text(encoding="utf-8").split())]
    for folder, subfolders, names in os.walk(root):
        for listed in (subfolders, names):
            here = [pattern.lstrip("/") if Path(folder) == root else pattern for pattern in patterns]
            listed[:] = [name for name in listed if not any(fnmatch(name, pattern) for pattern in here)]
        yield from (Path(folder, name) for name in names)


def python_files() -> tuple[Path, ...]:
    """Every Python file, tests and examples too, but not those that stand for users' programs."""
    return tuple(path for path in files() if path.suffix == ".py" and {SAMPLES, CORPUS, GLUE}.isdisjoint(path.parents))


def text_files() -> Iterator[tuple[Path, str]]:
    """Every file that is UTF-8 text, with its text."""
    for path in files():
        try:
            yield path, path.read_text(encoding="utf-8")
        except UnicodeDecodeError:
            continue


def shown(path: Path) -> str:
    """*path* as a person names it: from the root of the repository."""
    return path.relative_to(ROOT).as_posix()


@cache
def tree(path: Path) -> ast.Module:
    """The syntax tree of *path*."""
    return ast.parse(path.read_text(encoding="utf-8"), filename=shown(path))


@cache
def modules() -> dict[str, Path]:
    """Every module of the four packages by its dotted name; a package is named after its folder."""
    return {dotted_name(path): path for path in python_files() if path.relative_to(ROOT).parts[0] in PACKAGES}


def dotted_name(path: Path) -> str:
    """`checker/model/properties.py` is `checker.model.properties`."""
    parts = path.relative_to(ROOT).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


@cache
def imports(path: Path) -> frozenset[str]:
    """The dotted name of everything that *path* imports, relative imports resolved.

    `from raftframe.states import follower` gives both `raftframe.states` and `raftframe.states.follower`: which of the
    two is a module, `modules()` knows.
    """
    found: set[str] = set()
    for node in ast.walk(tree(path)):
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            origin = _origin(path, node)
            found.add(origin)
            found.update(f"{origin}.{alias.name}" for alias in node.names)
    return frozenset(found)


def _origin(path: Path, node: ast.ImportFrom) -> str:
    """The absolute name of the module that *node* imports from."""
    if not node.level:
        return node.module or ""
    folder = path.relative_to(ROOT).parts[: -node.level]
    return ".".join([*folder, *([node.module] if node.module else [])])


def below(start: str) -> dict[str, Path]:
    """*start* and every module of its own package that it imports, directly or not; {} if it does not exist."""
    known, package = modules(), start.partition(".")[0]
    reached: dict[str, Path] = {}
    waiting = [start] if start in known else []
    while waiting:
        name = waiting.pop()
        if name not in reached:
            reached[name] = known[name]
            waiting.extend(other for other in imports(known[name]) & known.keys() if other.startswith(f"{package}."))
    return reached
