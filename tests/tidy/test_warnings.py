"""A warning never stands in for a verdict. Many users read only the exit code.

If raftframe has seen something go wrong, the test fails. If it has tested nothing, the verdict is `unknown`, or the
call is a usage error. Every other warning is made by `untried`, or is listed in a class of `warnings.toml`.
"""

import ast
import tomllib
from collections import Counter
from pathlib import Path

import pytest

from checker.model.caveats import CaveatKind
from checker.search.facts import Gap, GapKind
from tests.tidy.warning_sites import functions_in, places

CLASSES = tomllib.loads(Path(__file__).with_name("warnings.toml").read_text(encoding="utf-8"))
LISTED = Counter(
    f"{file}:{name}" if name else file
    for files in CLASSES.values()
    for file, names in files.items()
    for name in names.split() or [""]
)


@pytest.mark.always  # or a new warning would land without a class
def test_each_warning_has_one_class():
    """To add a warning, first see whether it should be a failure, an `unknown` or a usage error."""
    found = Counter(places())

    assert {"unclassified": sorted(found - LISTED), "needless": sorted(LISTED - found)} == {
        "unclassified": [],
        "needless": [],
    }


def test_only_gaps_about_untried_runs_allow_a_pass():
    allowed = {kind.name for kind in GapKind if not Gap(kind).rules_out_pass}

    assert allowed == {"NO_PROPERTY", "CONSTRAINED", "EVERY_RUN_ENDS", "LONGER_LOGS"}


def test_a_new_kind_of_caveat_needs_a_decision():
    by_kind, by_place = {"UNTRIED", "WALL_CLOCK", "WEAKER_SEARCH", "INCONCLUSIVE", "MERGED"}, {"OTHER", "MISSED_FILE"}

    assert {kind.name for kind in CaveatKind} == by_kind | by_place


@pytest.mark.parametrize(
    ("statement", "is_found"),
    [
        ("warnings.warn(text)", True),
        ("run.warn(text, statement)", True),
        ("print_warning(text)", True),
        ("click.echo(f'warning: {text}')", True),
        ("node.gaps.add(text)", True),
        ("gaps += [text]", True),
        ("node._note_run_gap(Caveat(text))", True),
        ("node.gaps.add(untried(text))", False),
        ("node.gaps.add(Caveat(text, CaveatKind.INCONCLUSIVE))", False),
    ],
)
def test_the_census_finds_a_new_warning(statement, is_found):
    assert ("new" in functions_in(ast.parse(f"def new():\n    {statement}"))) == is_found


def test_the_census_finds_a_property_that_lists_warnings():
    assert [*functions_in(ast.parse("def gaps(self):\n    return [f'{name} was shared' for name in self.names]"))] == [
        "gaps"
    ]
