"""docs/reference/json.md has exactly the keys that the commands print, with their types."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
from attrs import frozen
from click.testing import CliRunner

from scenarios.cli import COMMANDS, raftframe

ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs/reference/json.md").read_text(encoding="utf-8")
KEY = re.compile(r"(?m)(?:^[|*]|\), and) `(\w+)` (?:\| |\()([\w ]+?)(, optional)?(?: \||\))")
PLAIN = {
    "string": lambda value: isinstance(value, str),
    "boolean": lambda value: isinstance(value, bool),
    "integer": lambda value: isinstance(value, int) and not isinstance(value, bool),
    "number": lambda value: isinstance(value, int | float) and not isinstance(value, bool),
}
SCENARIO = """\
scenario: everything that a result can hold
servers: 3

elect s1
client c1 credit 10 => ok 10
show s1 state
crash s2
ignore invariant leader_append_only
explore with everything
  vary deliver, timeout s3
  limit timeouts 1, depth 3
  sometimes s3 is candidate
expect s1.term == 7
"""

HISTORY = """\
{"client": "ann", "call": ["write", 1]}
{"client": "ann", "return": null}
{"client": "bob", "call": "read"}
{"client": "bob", "return": 2, "server": "s1"}
"""


@frozen
class Key:
    """One row of a table, or one item of a list."""

    type: str
    optional: bool


def objects(page: str) -> dict[str, dict[str, Key]]:
    """Return the keys of each object, by its heading. `Every key of [NAME]` brings in another object's keys."""
    _, *parts = re.split(r"(?m)^##+ (?:raftframe )?(.+)", page)
    sections = dict(zip(parts[::2], parts[1::2], strict=True))
    found = {
        heading: {name: Key(kind, bool(optional)) for name, kind, optional in KEY.findall(text)}
        for heading, text in sections.items()
    }
    for heading, text in sections.items():
        if heading in COMMANDS:
            found[heading]["format"] = Key("integer", optional=False)
        for other in re.findall(r"Every key of \[(\w+)", text):
            found[heading] |= found[other]
    return found


OBJECTS = objects(PAGE)


def problems(value: object, kind: str, where: str) -> Iterator[str]:
    """Return where *value* is not what the page says."""
    plain = kind.removesuffix(" or null")
    if value is None and plain != kind:
        return
    if plain == "anything":
        return
    if plain in PLAIN:
        if not PLAIN[plain](value):
            yield f"{where} is {value!r}, not {kind}"
    elif plain.startswith("list of "):
        assert isinstance(value, list), f"{where} is no list"
        for number, item in enumerate(value):
            yield from problems(item, plain.removeprefix("list of "), f"{where}[{number}]")
    elif plain.startswith("map of "):
        assert isinstance(value, dict), f"{where} is no map"
        for key, item in value.items():
            yield from problems(item, plain.removeprefix("map of "), f"{where}[{key}]")
    else:
        assert isinstance(value, dict), f"{where} is no object"
        yield from _key_problems(value, OBJECTS[plain], where)


def _key_problems(value: Mapping[str, object], keys: Mapping[str, Key], where: str) -> Iterator[str]:
    yield from (f"{where}.{name} is not on the page" for name in value if name not in keys)
    for name, key in keys.items():
        if name in value:
            yield from problems(value[name], key.type, f"{where}.{name}")
        elif not key.optional:
            yield f"{where}.{name} is on the page, and not there"


def printed(arguments: list[str]) -> object:
    """Return what a command prints, as JSON."""
    result = CliRunner().invoke(raftframe, [*arguments, "--json"])
    assert result.exit_code in (0, 1, 3), result.output
    return json.loads(result.stdout)


def with_a_scenario(arguments: str, folder: Path) -> list[str]:
    """*arguments*, FILE standing for a scenario that has everything, HISTORY for wrong calls."""
    path = folder / "all.scenario"
    path.write_text(SCENARIO, encoding="utf-8")
    history = folder / "calls.jsonl"
    history.write_text(HISTORY, encoding="utf-8")
    return [word.replace("FILE", str(path)).replace("HISTORY", str(history)) for word in arguments.split()]


@pytest.mark.parametrize(
    "arguments",
    [
        "check --bound timeouts=1",
        "check --bound timeouts=2 --mutant votes_for_everybody --trace FILE.json",
        "check --bound timeouts=2 --limit depth=2",
        "check --runs 5 --workers 1",
        "run FILE",
        "replay FILE",
        "show FILE",
        "fmt --check FILE",
        "lint FILE",
        "coverage FILE",
        "linearize HISTORY",
        "help",
        "doctor",
    ],
)
def test_the_page_has_each_key_that_a_command_prints(arguments: str, tmp_path: Path) -> None:
    """Every key is there, none is missing, and the values have the types that the page names."""
    document = printed(with_a_scenario(arguments, tmp_path))

    assert not list(problems(document, arguments.split()[0], arguments))


def test_every_kind_of_object_is_met(tmp_path: Path) -> None:
    """The scenario of this test makes failures, explorations, messages and violations, so their keys are compared."""
    document = printed(with_a_scenario("run FILE", tmp_path))

    assert isinstance(document, dict)
    instance = document["results"][0]["instances"][0]
    assert instance["failures"] and instance["explorations"] and instance["shown"] and instance["trace"]["violation"]
    assert instance["ignored"] and any("sent" in step and "outputs" in step for step in instance["trace"]["steps"])


def test_every_command_is_on_the_page() -> None:
    """Each command has a section, but for those that print source code or answer a browser or an editor."""
    assert set(COMMANDS) - {"completion", "draft", "explore", "lab", "lsp", "maelstrom"} <= set(OBJECTS)


def test_a_key_that_is_missing_would_be_noticed() -> None:
    """The comparison itself: a key too many, one too few, and a wrong type."""
    wrong = {"name": 3, "detail": "", "extra": 1}

    assert list(problems(wrong, "finding", "it")) == [
        "it.extra is not on the page",
        "it.name is 3, not string",
        "it.ok is on the page, and not there",
    ]
