"""No name, parameter, flag or JSON key of a release disappears."""

import inspect
import re
import tomllib
from importlib import import_module

import click
import pytest

from checker.deprecated import searches
from raftframe.release import RELEASE
from scenarios.deprecated.command_line import with_current_flags

from .interface import PACKAGES, commands_of, flags_of, keys_of, parameters_of, resolve
from .support import FILES, ROOT, each_release

pytestmark = [pytest.mark.always, pytest.mark.filterwarnings("ignore::DeprecationWarning")]


def recorded(release, kind):
    lines = (FILES / "interfaces" / f"{release}.txt").read_text(encoding="utf-8").splitlines()
    found = [line.partition(" ")[2] for line in lines if line.startswith(f"{kind} ")]
    assert found
    return found


def exists(place):
    try:
        resolve(place)
    except (ImportError, AttributeError):
        return False
    return True


def old_keywords(thing):
    """Return the current keyword for each old one of *thing*; None if it has no position."""
    found = {}
    for package in PACKAGES:
        for place, renamed in import_module(f"{package}.deprecated").TABLE.keywords.items():
            if resolve(place.removesuffix(".__init__")) is thing:
                found |= renamed
    if thing is resolve("checker:check"):
        found |= dict.fromkeys([*searches.LIMITS, *searches.STRATEGIES, "reuse_steps"])
    if thing is resolve("checker.local_pass:local_pass"):  # it passes these on
        found |= dict.fromkeys({*parameters_of(resolve("checker:check")), "vary", "within"} - {"system"})
    if thing is resolve("raftframe.comms.wire:Codec"):
        found["largest_operation_bytes"] = None
    return found


def takes(place, name, position):
    thing = resolve(place)
    if name == "_":
        return position in parameters_of(thing).values()
    current = old_keywords(thing).get(name, name)
    positions = parameters_of(thing) | {None: "-"}
    return current in positions and position in ("-", positions[current])


def accepts(program, name, *flag):
    command = commands_of(program).get(name)
    if command is None:
        return False
    flags = set(flags_of(command))
    if " ".join(flag) in flags:
        return True
    value = {"--order": ["depth"], "--seed": ["1", "--walks", "1"]}.get(flag[0], []) if len(flag) == 1 else []
    with click.Context(command) as context:
        current = with_current_flags(context, command, [*flag, *value])
    return program == "raftframe" and (not current or current[0] in flags - {flag[0]})


@each_release
def test_every_name_exists(release):
    assert [place for place in recorded(release, "name") if not exists(place)] == []


@each_release
def test_every_parameter_is_taken_at_its_position(release):
    lines = [line.split() for line in recorded(release, "parameter")]
    if release == "0.1.0":  # the releases disagree on these positions; `test_old_names.py` tests both orders
        lines = [(place, name, "-" if place.endswith(":Options") else position) for place, name, position in lines]

    assert [line for line in lines if not takes(*line)] == []


@each_release
def test_every_flag_is_accepted(release):
    assert [line for line in recorded(release, "flag") if not accepts(*line.split())] == []


@each_release
def test_every_json_key_is_printed(release):
    before_command = rf" (?=(?:{'|'.join(commands_of('raftframe'))})(?: |$))"  # a key may have spaces
    pairs = [re.split(before_command, line, maxsplit=1) for line in recorded(release, "key")]

    assert [(path, command) for path, command in pairs if path not in keys_of(command)] == []


def test_a_missing_name_parameter_or_flag_is_noticed():
    assert not exists("checker:Report.colour")
    assert not takes("checker:check", "colour", "-")
    assert not takes("checker:check", "system", "1")
    assert not accepts("raftframe", "check", "--colour")
    assert not accepts("raftframe", "check", "--network", "colour")


def test_the_package_has_one_version():
    assert tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"] == RELEASE


@each_release
def test_every_rule_of_a_release_is_still_called(release):
    """An override of a rule that nothing calls would be ignored without a word."""
    source = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "raftframe").rglob("*.py"))
    members = [
        resolve(place)
        for place in recorded(release, "name")
        if re.search(r"(states.*|:(Base|Follower|PreCandidate|Candidate|Leader))State\.", place)
    ]
    rules = {member.__name__ for member in members if inspect.isfunction(member)}

    assert len(rules) > 190
    assert [rule for rule in sorted(rules) if not re.search(rf"\.{rule}\b|\"{rule}\"(?!,\n)", source)] == []
