"""Finds the objects that the command line names: systems, applications, state maps and invariants."""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable
from importlib.util import decode_source
from pathlib import Path
from typing import TypeVar

import attrs

from checker.errors import USER_ERRORS, CheckerError, UsageError, did_you_mean
from checker.model.step_runner import describe_error
from checker.model.support.own_code import file_of_module
from checker.raft.builtin.system import RaftSystem
from raftframe import Options
from scenarios.language.terms import Span
from scenarios.raft.builtin.setup import find_application, find_states, parse_options, rules_option
from scenarios.runner.importing import folders_of
from scenarios.runner.user_code import file_and_name, module_of

T = TypeVar("T")


def definition_of(reference: str) -> Span | None:
    """Return the place where the object that *reference* names is defined, or None if it is not found."""
    place, _, name = reference.rpartition(":")
    file = place if place.endswith(".py") else file_of_module(place)
    if file is None:
        return None
    definition = re.compile(rf"(?:(?:async )?def |class )?{re.escape(name)}\s*[=:(]")
    lines = decode_source(Path(file).read_bytes()).split("\n")
    return next((Span(file, number, 1, 0) for number, line in enumerate(lines, 1) if definition.match(line)), None)


def reference_in(scenario: Path, reference: str) -> str:
    """Return *reference* for the header of the file *scenario*. `FILE.py:NAME` becomes `package.module:NAME`."""
    file, name = file_and_name(reference)
    if not file:
        return reference
    module, folder = module_of(file)
    here = Path.cwd()
    if folder not in folders_of(scenario) and here in folder.parents:
        module = ".".join((*folder.relative_to(here).parts, module))
    return f"{module}:{name}"


def commands_of(app: str, given: tuple[str, ...]) -> tuple[str, ...]:
    """Return the texts of the commands that the client of a search can send."""
    return given or (("credit 10", "credit 20") if app == "bank" else ("x", "y"))


def raft_system(
    *, servers: int, app: str, operations: tuple[str, ...], state_map: str | None, options: dict[str, str]
) -> RaftSystem:
    """Return a Raft cluster as the command line describes it. Without *operations*, clients credit 10, then 20."""
    application, parse = _create(f"--app {app}", lambda: find_application(app))
    known = attrs.fields_dict(Options).keys()
    for name in options:
        if name not in known:
            raise UsageError(f"there is no option {name!r}; {did_you_mean(name, known)}")
    chosen = parse_options(options)
    states = _create(rules_option(state_map or "none"), lambda: find_states(state_map, application, chosen))
    return RaftSystem(
        states,
        servers=servers,
        operations=[_parsed(parse, text, bool(operations)) for text in commands_of(app, operations)],
    )


def _create(flag: str, make: Callable[[], T]) -> T:
    """Return the result of *make*. Raise UsageError about *flag* if the user's code raises."""
    try:
        return make()
    except CheckerError:
        raise
    except USER_ERRORS as error:
        raise UsageError(f"{flag}: creating it raised {describe_error(error)}") from error


def _parsed(parse: Callable[[str], Hashable], text: str, is_given: bool) -> Hashable:
    try:
        return parse(text)
    except USER_ERRORS as error:
        reason = str(error) if isinstance(error, ValueError) else f"reading {text!r} raised {describe_error(error)}"
        if is_given:
            raise UsageError(f"--command: {reason}") from error
        raise UsageError(
            f"name the commands of your application with --command TEXT: it refuses the default {text!r} ({reason})"
        ) from error
