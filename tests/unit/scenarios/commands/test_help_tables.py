"""`raftframe help` prints the rules, mutants and options of the built-in Raft."""

from __future__ import annotations

import json
import re

import attrs
import pytest
from click.testing import CliRunner

from checker.raft.mutants import MUTANTS
from raftframe import Options
from scenarios.commands.help import command
from scenarios.raft.words import OPTION_VALUES


def printed(*words):
    result = CliRunner().invoke(command, words)
    assert result.exit_code == 0, result.output
    return result.output


def rows(topic):
    return {row[topic.removesuffix("s")]: row for row in json.loads(printed(topic, "--json"))[topic]}


def test_each_rule_has_a_meaning_and_each_mutant_overrides_a_rule():
    rules = json.loads(printed("rules", "--json"))["rules"]

    assert all(row["meaning"] for row in rules)
    assert {name for row in rules for name in row["mutants"]} == {mutant.name for mutant in MUTANTS}


def test_a_rule_names_its_section():
    assert rows("rules")["may_commit"]["sections"] == ["§5.4.2", "figure 8"]


def test_a_mutant_names_its_property_and_its_source():
    row = rows("mutants")["keeps_its_transfer_flag"]

    assert (row["violates"], row["source"]) == ("transfers_end", "hashicorp/raft#696")


def test_each_option_has_its_meaning_and_both_defaults():
    options = rows("options")

    assert list(options) == list(attrs.fields_dict(Options))
    assert (options["pipelining"]["default"], options["pipelining"]["real_servers"]) == (False, True)


@pytest.mark.parametrize(
    ("topic", "line"),
    [("rules", "  may_vote_for"), ("mutants", "      source: PySyncObj#166"), ("options", "      in real servers: on")],
)
def test_the_text_has_one_block_for_each_row(topic, line):
    assert line in printed(topic).splitlines()


def test_a_scenario_takes_each_listed_option():
    for name, row in rows("options").items():
        assert re.fullmatch(OPTION_VALUES[name][0], "on" if isinstance(row["default"], bool) else "100")
