"""`--format github` and `--format sarif`: what GitHub and code scanning show of a failure."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from scenarios.commands.results.annotations import Annotation
from scenarios.commands.results.github import LARGEST_SUMMARY_BYTES, show_on_github, workflow_command
from scenarios.commands.results.sarif import as_sarif
from scenarios.language.terms import Span
from tests.unit.checker.views.samples import departing, two_leaders
from tests.unit.scenarios.commands.calling import Call

VOTE = """scenario: a server votes once in a term
servers: 3

timeout s1
deliver RequestVote s1 -> s3
expect s3.voted_for == {}
"""
PONG = '''
from checker.objects import ObjectSystem


class Player:
    def __init__(self, name, node):
        self.has_ball = False

    def serve(self):
        self.has_ball = True

    def on_message(self, sender, message):
        pass


players = ObjectSystem(("a", "b"), make=Player, on_message=Player.on_message, events={"serve": Player.serve})


def no_ball(players):
    """The game has not begun."""
    return "a, b | c has it" if any(player.has_ball for player in players.values()) else None
'''
COMMAND = re.compile(r"::(?P<kind>\w+) (?P<properties>[^\n]*?)::(?P<message>[^\n]*)")


@pytest.fixture(autouse=True)
def summary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the file for the summary, in an environment like that of GitHub's runner."""
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(tmp_path / "summary.md"))
    monkeypatch.setenv("GITHUB_WORKSPACE", str(tmp_path))
    for name in ("GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_SHA"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path / "summary.md"


def as_the_runner_reads(output: str) -> list[tuple[str, dict[str, str], str]]:
    """Return the kind, the properties and the message of each workflow command, by the rules of GitHub's runner."""

    def decoded(text: str, codes: str) -> str:
        for code in codes.split():
            text = text.replace(code, chr(int(code[1:], 16)))
        return text.replace("%25", "%")

    found = []
    for command in filter(None, map(COMMAND.fullmatch, output.splitlines())):
        pairs = (pair.partition("=") for pair in command["properties"].split(","))
        properties = {name: decoded(value, "%0D %0A %3A %2C") for name, _, value in pairs}
        found.append((command["kind"], properties, decoded(command["message"], "%0D %0A")))
    return found


def test_github_shows_a_failed_scenario_at_its_line(call: Call, summary: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The path begins at the root of the repository, also for a command in a folder of it."""
    Path("cluster").mkdir()
    monkeypatch.chdir("cluster")
    Path("vote.scenario").write_text(VOTE.format("s2"), encoding="utf-8")

    code, output, _ = call("run", "vote.scenario", "--format", "github")

    ((kind, properties, message),) = as_the_runner_reads(output)
    assert code == 1 and "fail: 1 failed" in output
    assert (kind, properties["file"], properties["line"]) == ("error", "cluster/vote.scenario", "6")
    assert message.startswith("s3.voted_for is s1, not s2\nexpect s3.voted_for == s2\n")
    assert message.endswith("reproduce: raftframe run vote.scenario --to 6")
    text = summary.read_text(encoding="utf-8")
    assert text.startswith("### ❌ raftframe run: 1 failed")
    assert r"| expect | cluster/vote.scenario:6 | s3.voted\_for is s1, not s2 |" in text
    assert "```mermaid\nsequenceDiagram\n" in text and "expect violated: s3.voted_for is s1, not s2" in text


def test_github_shows_a_pass_in_the_summary_only(call: Call, summary: Path) -> None:
    """The summary has a line that counts the scenarios."""
    Path("vote.scenario").write_text(VOTE.format("s1"), encoding="utf-8")

    code, output, _ = call("run", "vote.scenario", "--format", "github")

    assert code == 0 and not as_the_runner_reads(output)
    assert summary.read_text(encoding="utf-8").startswith("### ✅ raftframe run: 1 passed in ")


def test_a_summary_that_cannot_be_written_changes_no_verdict(call: Call, summary: Path) -> None:
    """The command prints why there is no summary."""
    summary.mkdir()
    Path("vote.scenario").write_text(VOTE.format("s1"), encoding="utf-8")

    code, _, errors = call("run", "vote.scenario", "--format", "github")

    assert code == 0 and "summary.md cannot be written: Is a directory" in errors


def test_github_shows_a_broken_property_at_the_line_that_breaks_it(call: Call, summary: Path) -> None:
    """The annotation has the steps to the violation, and the summary a link to the commit."""
    Path("pong.py").write_text(PONG, encoding="utf-8")
    check = ("check", "--system", "pong.py:players", "--invariant", "pong.py:no_ball", "--bound", "serve=1")

    code, output, _ = call(*check, "--format", "github")

    ((kind, properties, message),) = as_the_runner_reads(output)
    line = PONG.splitlines().index("        self.has_ball = True") + 1
    assert code == 1 and "fail: found after" in output
    assert (kind, properties["file"], properties["line"]) == ("error", "pong.py", str(line))
    assert properties["title"] == "raftframe: no_ball"
    assert message.startswith("a, b | c has it\nafter these steps:\n  1. serve a\nreproduce: raftframe check --system")
    assert rf"| no\_ball | pong.py:{line} | a, b \| c has it |" in summary.read_text(encoding="utf-8")


def test_a_search_that_was_cut_is_a_warning(call: Call) -> None:
    """No property is broken, and none is shown to hold."""
    code, output, _ = call("check", "--bound", "timeouts=2", "--limit", "depth=2", "--format", "github")

    ((kind, _, message),) = as_the_runner_reads(output)
    assert code == 3 and kind == "warning" and "cut by max_depth" in message


def test_a_file_with_errors_is_annotated(call: Call) -> None:
    Path("vote.scenario").write_text(VOTE.format("s1").replace("deliver", "delivr"), encoding="utf-8")

    code, output, errors = call("run", "vote.scenario", "--format", "github")

    ((_, properties, message),) = as_the_runner_reads(output)
    assert code == 2 and "nothing was run" in errors
    assert properties["line"] == "5" and message == "unknown verb `delivr`\ndid you mean `deliver`?"


def test_workflow_commands_survive_any_text(tmp_path: Path) -> None:
    """They escape line breaks, and the characters that separate properties."""
    text = "100 %, a: b\r\n::error::%0A"
    annotation = Annotation(rule=text, subject="", headline=text, place=Span(str(tmp_path / "a,b:c.scenario"), 7, 2, 3))

    ((_, properties, message),) = as_the_runner_reads(workflow_command(annotation))

    assert message == text and properties["title"] == f"raftframe: {text}"
    assert properties["file"] == "a,b:c.scenario" and properties["col"] == "2"


def test_github_shows_the_departure_from_standard_raft(summary: Path) -> None:
    """It comes before everything else about the run, in the pull request and in the summary."""
    annotation = Annotation(rule="leader_completeness", subject="a.scenario", headline="lost", trace=departing())

    show_on_github("fail", "one", [annotation])

    first_lines = annotation.message.splitlines()[:4]
    assert first_lines[0] == "lost" and "differs from standard Raft" in first_lines[1]
    assert "```text\n" + "\n".join(first_lines[1:]) + "\n```\n" in summary.read_text(encoding="utf-8")


def test_a_summary_is_never_too_large_for_github(summary: Path) -> None:
    """Other commands of the step have written to the file; the last diagrams are left out."""
    summary.write_text("x" * (LARGEST_SUMMARY_BYTES - 10_000), encoding="utf-8")
    annotation = Annotation(rule="election_safety", subject="a.scenario", headline="two leaders", trace=two_leaders())

    show_on_github("fail", "one", [annotation] * 50)

    text = summary.read_text(encoding="utf-8")
    assert LARGEST_SUMMARY_BYTES - 5_000 < len(text.encode()) <= LARGEST_SUMMARY_BYTES
    assert 1 < text.count("```mermaid") < 50 and text.endswith("</details>\n\n")


REQUIRED = {"run": ["tool", "results"], "driver": ["name"], "rule": ["id"], "result": ["message", "locations"]}
"""What the schema of SARIF 2.1.0 and GitHub's code scanning require."""


@pytest.mark.parametrize(
    ("text", "written"),
    [("has {0} and {{", "has {{0}} and {{{{"), ("calls[0](1) of [1, 2]", "calls\\[0\\](1) of [1, 2]")],
)
def test_sarif_reads_no_placeholder_or_link_in_a_text(text: str, written: str) -> None:
    (run,) = as_sarif([Annotation(rule=text, subject="", headline=text)])["runs"]

    assert run["results"][0]["message"] == run["tool"]["driver"]["rules"][0]["help"] == {"text": written}


def test_sarif_names_the_line_and_the_rule(call: Call) -> None:
    """Standard output has the log alone, with all parts that the schema requires."""
    Path("vote.scenario").write_text(VOTE.format("s2"), encoding="utf-8")

    code, output, _ = call("run", "vote.scenario", "--format", "sarif")

    log: dict[str, Any] = json.loads(output)
    (run,) = log["runs"]
    driver, (result,) = run["tool"]["driver"], run["results"]
    parts = {"run": run, "driver": driver, "rule": driver["rules"][0], "result": result}
    region = {"startLine": 6, "startColumn": 8, "endColumn": 26}
    place = {"artifactLocation": {"uri": "vote.scenario"}, "region": region}
    assert code == 1 and log["version"] == "2.1.0"
    assert [name for name, keys in REQUIRED.items() if not parts[name].keys() >= {*keys}] == []
    assert result["locations"] == [{"physicalLocation": place}]
    assert driver["rules"][result["ruleIndex"]]["id"] == result["ruleId"] == "expect"


def test_two_formats_are_refused(call: Call) -> None:
    """`--json` is a format, too."""
    code, _, errors = call("run", "vote.scenario", "--json", "--format", "github")

    assert code == 2 and "leave out --json or --format github" in errors


@pytest.mark.parametrize("form", ["github", "sarif"])
@pytest.mark.parametrize(
    "command", ["check --bound timeouts=2 --bound commands=1", "run portable/elections/refusals_are_no_votes"]
)
def test_a_bug_of_a_raft_is_annotated_at_its_line(call: Call, command: str, form: str) -> None:
    call("init", "--for", "raft")
    code, write = Path("my_raft.py"), "            self.vote, self.ticks = sender, 0"
    code.write_text(code.read_text().replace(" and self.is_up_to_date(index, log_term):", ":"))

    words = [Path(sys.executable).with_name("raftframe"), *command.split(), "--format", form]
    output = subprocess.run(words, capture_output=True, text=True, check=False).stdout

    assert first_place(output, form) == ("my_raft.py", code.read_text().splitlines().index(write) + 1)


def test_an_exception_is_annotated_where_it_is_raised(call: Call) -> None:
    Path("raising.py").write_text(PONG.replace("self.has_ball = True", "self.has_ball = 1 / 0"), encoding="utf-8")

    _, output, _ = call("check", "--system", "raising.py:players", "--bound", "serve=1", "--format", "sarif")

    assert first_place(output, "sarif") == ("raising.py", PONG.splitlines().index("        self.has_ball = True") + 1)


PANICS = """
import json, sys
def answer(request):
    is_go = request.get("event", {}).get("name") == "go"
    return {"error": "panic: no key", "stack": sys.argv[1]} if is_go else {"state": {}}
print(json.dumps({"version": 2, "nodes": ["a"], "events": [{"name": "go"}]}), flush=True)
for requests in map(json.loads, sys.stdin):
    print(json.dumps([*map(answer, requests)]), flush=True)
"""


@pytest.mark.parametrize(
    ("files", "function", "place"),
    [
        (["kv/store.go"], "kv.(*Store).Get", ("kv/store.go", 40)),
        (["src/store.rs"], "<kv::Store as kv::Read>::get", ("src/store.rs", 40)),
        (["src/Store.java"], "kv.Store.get", ("src/Store.java", 40)),
        (["kv/main.go", "cli/main.go"], "main.get", ("glue.py", 3)),
    ],
)
def test_a_panic_is_annotated_at_its_line_if_only_one_file_has_that_name(call: Call, files, function, place) -> None:
    for file in map(Path, files):
        file.parent.mkdir()
        file.touch()
    command = [sys.executable, "-c", PANICS, f"{Path(files[0]).resolve()}:40 in {function}"]
    Path("glue.py").write_text(f"from checker import PipeSystem\n\nsystem = PipeSystem({command})\n", encoding="utf-8")

    _, output, _ = call("check", "--system", "glue.py:system", "--runs", "1", "--format", "github")

    assert first_place(output, "github") == place


def first_place(output: str, form: str) -> tuple[str, int]:
    """Return the file and the line of the first annotation in *output*."""
    if form == "github":
        properties = as_the_runner_reads(output)[0][1]
        return properties["file"], int(properties["line"])
    place = json.loads(output)["runs"][0]["results"][0]["locations"][0]["physicalLocation"]
    return place["artifactLocation"]["uri"], place["region"]["startLine"]
