"""The search of the built-in Raft has the whole core and all demands of recovery, unless `without` names them."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from benchmarks.killers.mutants.elections import PreVotesForAnyLog
from raftframe import StandardStateMap
from scenarios.cli import raftframe

NEVER_HANDS_OVER = "--mutant=never_hands_over", "--option=transfer=on"


class IgnoresLogsInPreVotes(StandardStateMap):
    def __init__(self, app, options=None):
        super().__init__(app, options, mixin=PreVotesForAnyLog)


@pytest.fixture(autouse=True)
def _in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def search(*flags, runs=70):
    result = CliRunner().invoke(raftframe, ["check", f"--runs={runs}", "--json", *flags])
    assert result.stdout, result.output
    return json.loads(result.stdout)


@pytest.mark.parametrize("options", ["", "prevote", "membership", "prevote check_quorum transfer snapshots"])
def test_the_standard_rules_pass_after_the_whole_core_without_a_warning(options):
    report = search(*(f"--option={name}=on" for name in options.split()), runs=95 if options else 70)

    core = report["sampling"]["core"]
    assert (report["verdict"], report["departures"]) == ("pass", [])
    assert core["ended"] == core["plans"] > 40


def test_no_follower_must_campaign_while_it_backs_a_lease():
    options = "lease_reads", "linearizable_reads", "check_quorum", "prevote", "transfer"

    report = search(*(f"--option={name}=on" for name in options), runs=300)

    assert (report["verdict"], report["departures"]) == ("pass", [])


def test_an_unfinished_core_is_no_pass():
    assert search(runs=5)["verdict"] == "unknown"


@pytest.mark.parametrize(
    ("name", "flags", "demand"),
    [
        ("strict_recovery", NEVER_HANDS_OVER, "transfer"),
        (
            "availability",
            (f"--state-map={__name__}:IgnoresLogsInPreVotes", "--option=prevote=on"),
            "undisturbed leader",
        ),
    ],
)
def test_a_missed_demand_fails_unless_the_flag_leaves_it_out(name, flags, demand):
    full, reduced = search(*flags), search(*flags, f"--without={name}")

    assert [one["signature"] for one in full["violations"]] == [f"recovers [waits for {demand}]"]
    assert (reduced["verdict"], reduced["departures"]) == ("pass", [])


def test_the_key_of_the_project_leaves_a_demand_out():
    Path("raftframe.toml").write_text('[tool.raftframe]\nwithout = ["strict_recovery"]\n')

    report = search(*NEVER_HANDS_OVER)

    assert (report["verdict"], report["departures"]) == ("pass", [])
    assert "without: strict_recovery" in report["fault_model"]


@pytest.mark.parametrize(("without", "code"), [("[]", 1), ('["strict_recovery"]', 0)])
def test_the_key_of_the_project_reaches_the_recovery_check_of_a_scenario(without, code):
    Path("raftframe.toml").write_text(f"[tool.raftframe]\nwithout = {without}\n")
    header = "scenario: transfer\nservers: 3\nstate_map: never_hands_over\noptions: transfer=on\n"
    Path("transfer.scenario").write_text(f"{header}\nelect s1\nrecovers\n")

    result = CliRunner().invoke(raftframe, ["run", "transfer.scenario"])

    assert (result.exit_code, "transfer fails 3 times" in " ".join(result.output.split())) == (code, bool(code))
