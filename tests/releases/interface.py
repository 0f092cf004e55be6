"""The public interface of a release as lines of text, and the check that a line still holds.

Record a release in its checkout, with `python tests/releases/interface.py > tests/releases/files/interfaces/N.txt`.

    name checker:Report.verdict
    parameter checker:check bounds -        the last word is the position, or - for a keyword alone
    flag raftframe check --network fifo     the last word is one of its choices, if it has any
    key violations.property check ...       a path in the JSON that the command prints

Rules are called by position, so their parameters are recorded as `_`. Nobody builds a report, so only its attributes
are recorded. The parameters of an enum are Python's, and differ between its versions.

A module is public if it is a package, or if a document, an example or a sample program imports from it.
"""

import contextlib
import enum
import functools
import importlib
import inspect
import json
import pkgutil
import re
import typing
from pathlib import Path
from types import FunctionType

import attrs
import click
from click.testing import CliRunner

PACKAGES = ("raftframe", "checker", "scenarios", "bank_app")
PROGRAMS = {"raftframe": "scenarios.cli", "bank": "bank_app.cli"}
SAMPLES = Path(__file__).resolve().with_name("files") / "programs" / "faa20dc"
MAPS = {"marks", "events", "first_depth", "about", "before", "after", "logs", "not_reduced", "sometimes", "files"}
MAPS |= {"not_exercised", "known_counts", "known_findings", "strategies", "found_by"}
COMMANDS = (
    "run vote.scenario language/race.scenario",
    "run vote.scenario {mutant} forgets_vote_on_restart",
    "check {bound} timeouts=2 {bound} crashes=1 {mutant} forgets_vote_on_restart",
    "replay vote.scenario",
    "show vote.scenario",
    "lint vote.scenario",
    "fmt --check vote.scenario",
    "coverage vote.scenario",
    "help deliver",
    "doctor",
)
COMMANDS_SINCE_0_3 = (
    "check --mutant votes_for_everybody --seed 0",
    "check --bound timeouts=1",
    "linearize ../0e60c6d/history.edn --initial 0 --independent",
    "linearize ../0e60c6d/history.edn --initial 1 --independent",
    "help mutants",
    "help rules",
    "help options",
)
COMMANDS_SINCE_0_4 = (
    "check --runs 3 --workers 1 --servers 3",
    "run ../9cf3333/till.scenario",
    "replay ../9cf3333/till.scenario",
    "help verbs",
)
COMMANDS_SINCE_0_5 = (
    "check --system ../3ac34021/till.py:tills --runs 30 --workers 1 --keep-going",
    "run ../3ac34021/premise.scenario ../3ac34021/gossip.scenario",
)
COMMANDS_SINCE_0_6 = ("run ../01fab0af/power.scenario ../01fab0af/program.scenario ../01fab0af/refund.scenario",)


@functools.cache
def keys_of(command):
    """Return the paths of all keys that *command* prints with --json."""
    with contextlib.chdir(SAMPLES):
        result = CliRunner().invoke(resolve("scenarios.cli:raftframe"), [*command.split(), "--json"])
    assert result.stdout, (command, result.stderr, result.exception)
    return set(_paths(json.loads(result.stdout)))


def _paths(value, above=""):
    for item in value if isinstance(value, list) else ():
        yield from _paths(item, above)
    for key, item in value.items() if isinstance(value, dict) else ():
        yield above + key
        if key not in MAPS:
            yield from _paths(item, f"{above}{key}.")


@functools.cache
def commands_of(program):
    group = next(
        one for one in vars(importlib.import_module(PROGRAMS[program])).values() if isinstance(one, click.Group)
    )
    context = click.Context(group)
    return {name: group.get_command(context, name) for name in group.list_commands(context)}


def flags_of(command):
    for option in command.params:
        for flag in [*option.opts, *option.secondary_opts] if isinstance(option, click.Option) else ():
            yield flag
            yield from (f"{flag} {choice}" for choice in getattr(option.type, "choices", ()))


def resolve(place):
    module, _, path = place.partition(":")
    thing = importlib.import_module(module)
    for name in path.split("."):
        thing = getattr(thing, name, None) if name in _fields_of(thing) else getattr(thing, name)
    return thing


def _fields_of(thing):
    return set(attrs.fields_dict(thing)) if isinstance(thing, type) and attrs.has(thing) else set()


def parameters_of(thing):
    """Return the position of each parameter of *thing*, or "-" if it has none."""
    try:
        parameters = inspect.signature(thing).parameters.values()
    except (TypeError, ValueError):
        return {}
    return {
        one.name: "-" if one.kind is one.KEYWORD_ONLY else str(position)
        for position, one in enumerate(parameters)
        if one.kind in (one.KEYWORD_ONLY, one.POSITIONAL_OR_KEYWORD) and one.name != "self"
    }


def _public_places():
    texts = [Path("README.md"), *Path("docs").rglob("*.md"), *Path("examples").rglob("*.py")]
    texts += SAMPLES.parent.rglob("*.py")
    text = "\n".join(path.read_text(encoding="utf-8") for path in texts)
    tops = "|".join(PACKAGES)
    wanted = {tuple(name.rsplit(".", 1)) for name in re.findall(rf"`((?:{tops})\.[\w.]*\w)", text)}
    for module, names in re.findall(rf"from ((?:{tops})[\w.]*) import ([\w, ]+|\([^)]*\))", text):
        wanted |= {(module, name) for name in re.findall(r"\w+", names)}
    for package in (".".join(path.parent.parts) for top in PACKAGES for path in Path(top).rglob("__init__.py")):
        wanted |= {(package, name) for name in _exported(package)}
    for module, name in sorted(wanted):
        try:
            if not inspect.ismodule(pkgutil.resolve_name(f"{module}:{name}")):
                yield f"{module}:{name}"
        except (ImportError, AttributeError):
            continue  # a module, a file name, or a name of another release


def _exported(package):
    try:
        return getattr(importlib.import_module(package), "__all__", ())
    except ImportError:
        return ()


def _is_ours(thing):
    return getattr(thing, "__module__", "").partition(".")[0] in PACKAGES


def _lines_of(place, thing, seen):
    yield f"name {place}"
    if not _is_ours(thing):
        return
    is_protocol = isinstance(thing, type) and typing.Protocol in thing.__bases__
    is_rule = inspect.isfunction(thing) and thing.__module__.startswith("raftframe.states.")
    is_built = not (is_protocol or isinstance(thing, enum.EnumType) or place.endswith(("Report", "Stats")))
    if isinstance(thing, type | FunctionType) and is_built:
        for name, position in parameters_of(thing).items():
            yield f"parameter {place} {'_' if is_rule and position != '-' else name} {position}"
    if isinstance(thing, type) and "." not in place.partition(":")[2]:
        members = {name for base in thing.__mro__ if _is_ours(base) for name in vars(base)}
        for name in sorted(one for one in members | _fields_of(thing) if not one.startswith("_")):
            member = getattr(thing, name, None)
            if not inspect.isfunction(member):
                yield f"name {place}.{name}"
            elif member not in seen:  # many classes inherit the same rules
                seen.add(member)
                yield from _lines_of(f"{place}.{name}", member, seen)


def record():
    """Yield the lines of the raftframe that Python imports."""
    seen = set()
    for place in _public_places():
        yield from _lines_of(place, resolve(place), seen)
    for program in PROGRAMS:
        for name, command in commands_of(program).items():
            yield from (f"flag {program} {name} {flag}" for flag in flags_of(command))
    is_first = "--bound" not in flags_of(commands_of("raftframe")["check"])
    templates = list(COMMANDS)
    later = {
        "init": COMMANDS_SINCE_0_3,
        "lab": COMMANDS_SINCE_0_4,
        "draft": COMMANDS_SINCE_0_5,
        "maelstrom": COMMANDS_SINCE_0_6,
    }
    for added, commands in later.items():
        if added in commands_of("raftframe"):
            templates += commands
    for template in templates:
        command = template.format(
            bound="--limit" if is_first else "--bound", mutant="--state-map" if is_first else "--mutant"
        )
        yield from (f"key {path} {command}" for path in sorted(keys_of(command)))


if __name__ == "__main__":
    print(*record(), sep="\n")
