"""The verbs of a service, and its counterexamples as scenarios."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.unit.scenarios.commands.calling import Call

EXAMPLE = "examples.primary_backup"
FAILOVER = """
client c1 put k 5 to a => ok
isolate a
repeat 4
  tick b
client c1 cas k 5 6 to b => ok true
client c2 get k to a
settle
"""


def run(call: Call, system: str, body: str) -> tuple[int, str]:
    Path("it.scenario").write_text(f"scenario: it\nsystem: {EXAMPLE}:{system}\n\n{body}\n", encoding="utf-8")
    code, out, errors = call("run", "it.scenario")
    return code, out + errors


@pytest.mark.parametrize(
    "body",
    [
        "client c1 put k 5 to a => ok\nclient c2 get k to a => ok 5\nclient c2 get j to a => ok none",
        "client c1 get k to b => failed\nexpect c1.outcome == failed",
        "client c1 put k 5 via a\ndrop put\nclient c1 retry to a\nawait c1 => ok",
        "client c1 put k 5 to a\ndrop replicate\nawait c1\nrecovers",
        "partition a c1 | b\nclient c2 get k to b => failed\nclient c1 get k to b => unknown",
        "pause all\nclient c1 get k to a\nresume\nawait c1 => ok none",
        f"{FAILOVER}expect linearizable",
    ],
)
def test_the_fixed_store_passes(call: Call, body: str) -> None:
    code, out = run(call, "fixed", body)

    assert code == 0, out
    assert call("lint", "it.scenario")[0] == 0


@pytest.mark.parametrize(
    ("system", "body", "message"),
    [
        ("stale_read", FAILOVER, "c2 gets `get k => ok 5`, but no order of the calls explains that"),
        ("fixed", "client c1 put k 5 to a => ok\nclient c1 get k to a => ok 6", "c1 got: ok 5"),
        ("fixed", "client c1 get k to b => ok", "c1 got: failed not the primary"),
        ("fixed", "client c1 get k to a => unknown", "c1 got: ok none"),
        ("fixed", "hold any to a\nclient c1 get k to a\npause b\nawait c1", "c1 has no reply after 100 rounds"),
        ("fixed", "client c1 raed k to a", "the workload has no operation 'raed'"),
        ("fixed", "client c1 put k to a", "wrong number of arguments; write `put x 5`"),
        ("fixed", "client c4 get k to a", "`c4` is not a client"),
        ("fixed", "client a get k to a", "a is not a client; write one of c1, c2, c3"),
        ("fixed", "client c1 get k to c2", "c2 takes no requests; write one of a, b"),
        ("fixed", "client c1 get k to a => 5", "expected"),
        ("fixed", "client c1 get k to a => five", "for a result, write: => ok five"),
        ("fixed", "client c1 get k", "expected an operation, and `to` with a server"),
        ("fixed", "client c1 retry to a", "c1 has no call with an unknown outcome"),
        ("fixed", "await c1", "c1 has not called anything"),
        (
            "hang",
            "client c1 put k 5 to a\nrecovers losing messages",
            "`get x` succeeds at no node (a: no reply; b: failed not the primary)",
        ),
    ],
)
def test_a_scenario_fails_with_the_cause(call: Call, system: str, body: str, message: str) -> None:
    code, out = run(call, system, body)

    assert code != 0
    assert message in out


def test_recovers_fails_if_its_reads_show_a_lost_write(call: Call) -> None:
    body = (
        "client c1 get x to a\ndeliver replicate\nduplicate ack\ndeliver ack\nclient c2 put x 5 to a\ndrop replicate\n"
    )
    body += "await c2 => ok\nrepeat 4\n  tick b\nrecovers"

    code, out = run(call, "lost_write", body)

    assert code == 1
    assert "the last calls succeed, but no order of the calls explains that" in out


def test_the_command_cannot_ignore_the_workload(call: Call) -> None:
    code, _, errors = call("check", "--system", f"{EXAMPLE}:fixed", "--runs", "1", "--ignore", "linearizable")

    assert code == 2
    assert "--ignore linearizable" in errors


@pytest.mark.parametrize("options", ["vary deliver, client\n  limit calls 1", "limit runs 30"])
def test_a_search_continues_the_history_of_its_scenario(call: Call, options: str) -> None:
    body = FAILOVER.replace(" k ", " x ").partition("client c2")[0]

    code, out = run(call, "stale_read", f"{body}explore\n  {options}")

    assert code == 1
    assert "no order of the calls explains that" in out


@pytest.mark.parametrize(("system", "check"), [("stale_read", "expect linearizable"), ("hang", "recovers losing")])
def test_a_counterexample_is_a_scenario_that_passes_after_the_fix(call: Call, system: str, check: str) -> None:
    code, *_ = call("check", "--system", f"{EXAMPLE}:{system}", "--runs", "100", "--write", "found.scenario")

    text = Path("found.scenario").read_text(encoding="utf-8")
    assert code == 1
    assert re.search(r"(?m)^try client c\d (put [xy] \d+|get [xy]|cas [xy] \w+ \d+) to [ab] ", text)
    assert text.splitlines()[-1].startswith(check)
    assert call("run", "found.scenario")[0] == 1
    assert call("run", "found.scenario", "--system", f"{EXAMPLE}:fixed")[0] == 0


def test_the_page_of_a_scenario_has_a_bar_for_each_call(call: Call) -> None:
    run(call, "stale_read", f"client c3 get k to b => failed\nclient c1 get k via b\nhold get to b\n{FAILOVER}")

    call("show", "it.scenario", "--format", "html", "-o", "it.html")

    data = json.loads(re.search(r'id="data"[^>]*>(.*?)</script>', Path("it.html").read_text(encoding="utf-8"), re.S)[1])
    assert [(data["texts"][text], outcome, is_marked) for *_, text, outcome, _, is_marked, _ in data["calls"]] == [
        ("get k", "failed", False),
        ("get k", "unknown", False),
        ("put k 5", "ok", False),
        ("cas k 5 6", "ok", False),
        ("get k", "ok", True),
    ]
