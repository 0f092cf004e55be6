"""Runs commands, the steps of a node, and the checks that the toolchain of a folder has."""

import os
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

from checker.model.system import Local
from checker.pipes.build import go_overlay, missing_tool, work_folder

BIN = Path(sys.executable).parent
PROBE = Path(__file__).with_name("probe")
MANIFESTS = ("go.mod", "Cargo.toml", "pom.xml")


def steps(system, *events, actor="a", **settings):
    """Return the steps of a new node. An impossible one is None."""
    system = system.with_settings(settings)
    state, taken = system.initial(actor), []
    for event in events:
        taken.append(system.step(actor, state, Local(event) if isinstance(event, str) else event))
        state = taken[-1].state if taken[-1] else state
    return taken


def last(system, *events, **settings):
    return [step for step in steps(system, *events, **settings) if step][-1].state


def run(folder, *command, code=0):
    """Return what *command* prints, and fail unless it ends with *code*."""
    env = {**os.environ, "PATH": f"{os.environ['PATH']}:{BIN}"}  # the tests of a project call raftframe
    done = subprocess.run(
        command, cwd=folder, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert done.returncode == code, f"{' '.join(map(str, command))}\n{done.stdout[-8_000:]}{done.stderr[-8_000:]}"
    return done.stdout


def check_sources(folder):
    """Run the formatter, the linter and the tests of the project in *folder*."""
    if (folder / "go.mod").exists():
        assert missing_tool("go") is None
        with work_folder("tests", folder) as work:
            overlay, _ = go_overlay(folder, work, "-test", "./...")
        assert run(folder, "gofmt", "-l", ".") == ""
        run(folder, "go", "vet", *overlay, "./...")
        run(folder, "go", "test", "-vet=off", *overlay, "./...")
    elif (folder / "Cargo.toml").exists():
        assert missing_tool("cargo") is None
        run(folder, "cargo", "fmt", "--check")
        run(folder, "cargo", "clippy", "--quiet", "--locked", "--all-features", "--all-targets", "--", "-D", "warnings")
        run(folder, "cargo", "test", "--quiet", "--all-features")
    else:
        assert missing_tool("javac", "mvn") is None
        # `build_program` must not change `target` meanwhile, unless the project's own tests call it.
        with nullcontext() if (folder / "raftframe_sdk").exists() else work_folder(folder.name, folder):
            run(folder, "mvn", "verify", "--quiet", "--batch-mode")
