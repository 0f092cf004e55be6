"""`--ignore` shows the failures behind a broken rule, or behind an exception that asyncio only logs."""

import json
from pathlib import Path

import pytest

from .ignored_failures import IGNORE, SERVICE
from .losing_rafts import LOSERS

IN_A_THREAD = """
async def serve(counter):
    await counter.add()
    await asyncio.Event().wait()

def add(counter):
    threading.Thread(target=lambda: asyncio.run(serve(counter))).start()

system = ObjectSystem(["a"], lambda name, node: Counter(), events={"add": add}, interleave="locks")
"""


def result_of(call, *words):
    return json.loads(call("run", "--json", *words)[1])["results"][0]["instances"][0]


def write(lines, code=""):
    Path("counter.py").write_text(SERVICE + code if code else SERVICE.replace(", threading", ""))
    Path("a.scenario").write_text(f"scenario: counts\nsystem: counter.py:system\n\n{lines}\n")


def test_the_summary_says_that_a_known_bug_is_still_checked(call):
    Path("a.scenario").write_text("scenario: a\nelect s1\n")
    Path("b.scenario").write_text("scenario: b\nknown-bug: linearizable\nelect s1\n")

    _code, output, _ = call("run", "a.scenario", "b.scenario", "--workers=1", "--ignore=linearizable")

    assert "not checked: linearizable (--ignore), except where `known-bug:`" in output


@pytest.mark.usefixtures("source")
def test_an_ignored_rule_is_neither_reported_nor_blamed(call):
    result = result_of(call, LOSERS[1], "--ignore=election_restriction")

    assert (result["cause"], result["ignored"]) == ("leader_completeness", ["election_restriction"])
    assert not any("election_restriction" in failure["signature"] for failure in result["failures"])
    assert not result["warnings"]


@pytest.mark.parametrize("code", ["", IN_A_THREAD], ids=["loop", "thread"])
def test_a_node_continues_after_an_ignored_exception_in_a_task(call, code):
    write("add a\nadd a\nexpect a.count == 2", code)

    status, output, errors = call("run", "a.scenario", IGNORE)

    assert status == 0 and "not checked: no_handler_error" in output, output + errors


@pytest.mark.parametrize("code", ["", IN_A_THREAD], ids=["loop", "thread"])
def test_an_exception_in_a_task_fails_and_offers_to_be_ignored(call, code):
    write("add a", code)

    failure = result_of(call, "a.scenario")["failures"][0]

    assert failure["signature"] == "no_handler_error [KeyError in Counter.log]"
    assert "--ignore no_handler_error" in failure["text"]


def test_an_exception_that_ends_its_handler_still_fails(call):
    write("divide a")

    assert result_of(call, "a.scenario", IGNORE)["cause"] == "no_handler_error"


def test_check_finds_and_saves_the_bug_behind_a_logged_exception(call):
    write("")
    search = "--system=counter.py:system", "--invariant=counter.py:below_two", "--bound=add=2", "--bound=divide=0"

    call("check", *search, IGNORE, "--write=found.scenario")

    assert json.loads(call("replay", "found.scenario", IGNORE, "--json")[1])["cause"] == "below_two"


@pytest.mark.parametrize(
    ("flags", "hint"),
    [(["--ignore=no_handler_eror"], "'no_handler_error'"), ([IGNORE, "--record-failures=known.json"], "baseline")],
)
def test_wrong_uses_of_ignore_are_refused(call, flags, hint):
    write("add a")

    status, _, errors = call("run", "a.scenario", *flags)

    assert status == 2 and hint in errors
