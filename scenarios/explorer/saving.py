"""Turns a run of the explorer into a new file: a scenario, a test for pytest, or a trace."""

from __future__ import annotations

import os
import re
import shlex
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from attrs import evolve, frozen

from checker.errors import UsageError
from checker.model.properties import as_property, properties_for
from checker.traces.json_format import to_json
from checker.traces.pytest_file import render_scenario_test
from checker.traces.replay import ReplayError, replay
from checker.traces.trace import FOUND_BY, Trace
from scenarios.language.editing import with_headers
from scenarios.runner.counterexamples.counterexample import headers_of, in_a_line
from scenarios.runner.dialect import Dialect
from scenarios.runner.files import load_to_run, run_loaded
from scenarios.runner.importing import NEVER_REPLACED
from scenarios.runner.results import InstanceResult
from scenarios.runner.user_code import load_name, reference_for
from scenarios.saved_reports import without_checksum
from scenarios.session import ScenarioSession

COMMANDS: Final = {".scenario": "raftframe run", ".py": "pytest", ".json": "raftframe show"}
_MISREAD: Final = re.compile(r"^-|[\[\]:]")  # as an option, or as the selection of an instance or a test
_ABOUT_THE_OLD_RUN: Final = re.compile(r"^(?:signature|minimised):.*\n", re.MULTILINE)


@frozen
class SavedFile:
    """The text of a file, how its run ends, and the command that reads it from the current folder."""

    text: str
    outcome: str
    command: str


def new_file(folder: Path, name: str) -> Path:
    """Return the path of *name* in *folder*. Raise UsageError unless the file is new, and its command can read it."""
    path = folder / name
    if name != path.name or name.startswith(".") or not name.isprintable():
        raise UsageError(f"{name!r} is not the name of a file: leave out folders")
    if path.suffix not in COMMANDS:
        raise UsageError(f"{name!r} must end in .scenario, .json or .py")
    if misread := _MISREAD.search(name):
        raise UsageError(f"`{COMMANDS[path.suffix]}` would misread the {misread[0]!r} in {name}: choose another name")
    if path.suffix == ".py" and ("." in path.stem or path.stem in NEVER_REPLACED | sys.modules.keys()):
        raise UsageError(f"pytest could not import {name} as a module of its own: choose another name")
    if os.path.lexists(path):
        raise UsageError(f"{name} exists: choose another name")
    return path


def file_for(session: ScenarioSession, title: str, path: Path, *, is_whole_file: bool) -> SavedFile:
    """Return the file for *path* that ends in the state of *session*. Raise UsageError if the run is empty.

    *is_whole_file* says that the run has exactly the lines of the file that was opened.
    """
    named = headers_of(session.setup, path)
    header = {"scenario": in_a_line(title), **{key: named[key] for key, _ in session.setup.references}}
    text = with_headers(session.path, without_checksum(session.text), header)
    if not is_whole_file:
        text = _ABOUT_THE_OLD_RUN.sub("", text)
    results = run_loaded(load_to_run(path.with_suffix(".scenario"), text=text)).instances
    if not results:
        raise UsageError("nothing has happened yet, so there is no run to save")
    (result,) = results
    if path.suffix == ".py":
        text = render_scenario_test(text, result.failures[0].check if result.failures else None)
    elif path.suffix == ".json":
        with session.importing():
            text = to_json(_trace(session, title, result))
    first = f": {result.failures[0].diagnostic.message}" if result.failures else ""
    return SavedFile(text, f"{result.verdict}{first}", f"{COMMANDS[path.suffix]} {shlex.quote(os.path.relpath(path))}")


def _trace(session: ScenarioSession, title: str, result: InstanceResult) -> Trace:
    """Return the trace of *result*. If a search could have found the same run, `raftframe replay` takes it too."""
    setup, trace = session.setup, result.trace
    if trace is None:
        raise UsageError(f"the run has no trace: {result.reason or result.verdict}")
    if "system" not in dict(setup.references):
        return trace
    events = session.cluster.recorder.replayable_events
    actions = [action for event in events if (action := event.as_action(setup)) is not None]
    if len(actions) != len(trace.steps):  # a search has no action for a command or a partition
        return trace
    # A trace knows a property by its own name, and a scenario by that of its variable.
    own = [as_property(load_name(each, "a property")) for key, each in setup.references if key == "invariant"]
    properties = properties_for(setup.system, (*setup.standard_properties, *own), adds_own=False)
    with suppress(ReplayError):  # nor has it outboxes, which a crash loses
        execution = replay(setup.system, actions, properties=properties, network=setup.network)
        if (execution.violation is None) == (trace.violation is None):
            trace = execution.trace(title, {"network": setup.network})
            return evolve(trace, about={**trace.about, FOUND_BY: _check_command(setup)})
    return trace


def _check_command(setup: Dialect) -> str:
    """Return the call of `raftframe check` that has the system and the invariants of *setup*."""
    words, here = ["raftframe", "check", "--network", setup.network], Path("check")
    for key, reference in setup.references:
        words += [f"--{key}", reference_for(here, reference)] if key in ("system", "invariant") else []
    for name, text in setup.header.settings:
        words += ["--setting", f"{name}={text}"]
    count = setup.header.server_count
    return shlex.join(words if count is None else [*words, "--servers", str(count)])
