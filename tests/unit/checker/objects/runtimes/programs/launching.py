"""Writes Python programs, and starts them as nodes."""

from __future__ import annotations

from pathlib import Path
from textwrap import dedent

from checker import Local, ObjectSystem

WAIT = "\nimport threading\nthreading.Event().wait()\n"


def write(text, name="main.py"):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(dedent(text))


def programs(command="main.py {}", names="ab", **named):
    return ObjectSystem(list(names), lambda name, node: node.run_program(command.format(name)), **named)


def after(system, *kinds, name="a"):
    return system.state_after(name, map(Local, kinds))
