"""Checks that the optional members of raftframe's own systems have the types that `Abilities` declares.

No system inherits from `Abilities`, so mypy would check only the readers of a member. This script writes a program that
assigns each member of each system to its declaration, and gives it to mypy. `make types` runs it.
"""

import dis
import inspect
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory

from checker import RaftAdapter
from checker.model.abilities import MEMBERS
from checker.raft.adapter.steps import Stepper

from .repository import ROOT, modules


def own_systems():
    """Return each class of the source that has the members of a `System`, or inherits them."""
    for name in modules():
        if name.startswith(("checker.", "scenarios.")) and not name.endswith("__main__"):
            for kind in [*vars(import_module(name)).values()]:
                is_class = issubclass(type(kind), type) and kind.__module__ == name  # a placeholder refuses isinstance
                if is_class and {"local_kinds", "initial", "step"} <= attributes_of(kind):
                    yield kind


def attributes_of(kind):
    """Return the names that *kind* defines, declares, or assigns in a constructor."""
    names = set(dir(kind))
    for base in kind.__mro__:
        names |= inspect.get_annotations(base).keys()
        if inspect.isfunction(constructor := vars(base).get("__init__")):
            names |= {one.argval for one in dis.get_instructions(constructor) if one.opname == "STORE_ATTR"}
    return names


def members_of(kind):
    """Return the attribute of *kind* that provides each optional member."""
    names = attributes_of(kind)
    if issubclass(kind, RaftAdapter | Stepper):
        names.remove("features")  # These are the features of Raft. That is no method, so `abilities_of` ignores it.
    forward = getattr(kind, "__getattr__", None)
    translated = inspect.getclosurevars(forward).nonlocals.get("translated", {}) if forward else {}  # by `delegate_to`
    return {name: name for name in sorted(names & MEMBERS)} | translated


def program(systems):
    """Return a program that is well typed if the members of *systems* are."""
    lines = ["from checker.model.abilities import Abilities"]
    for number, kind in enumerate(systems):
        lines.append(f"from {kind.__module__} import {kind.__name__} as System{number}")
        lines.append(f"def check_{number}(declared: Abilities, system: System{number}) -> None:")
        members = members_of(kind).items()
        lines += [f"    declared.{name} = system.{own}  # {kind.__name__}" for name, own in members] or ["    pass"]
    return "\n".join(lines)


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        path = Path(folder, "own_systems.py")
        path.write_text(program(own_systems()), encoding="utf-8")
        sys.exit(subprocess.run([sys.executable, "-m", "mypy", "--pretty", path], cwd=ROOT, check=False).returncode)
