"""The contract of an application, checked directly and by `raftframe check`."""

from __future__ import annotations

import time

import pytest

from bank_app.app import BankingApp
from checker import UsageError, check_application
from raftframe import Applied

from .calling import Call

COMMANDS = ["put a 1", "put a 2", "delete a", "get a"]


class Store:
    def initial_state(self):
        return {"data": {}, "version": 0}

    def problem_with(self, command):
        return None if command in COMMANDS else "unknown"

    def only_reads(self, command):
        return command.startswith("get")

    def apply(self, state, command):
        verb, key, *value = command.split()
        if verb == "get":
            return Applied(state, (state["data"].get(key), state["version"]))
        state["version"] += 1
        state["data"] = {**state["data"], key: value[0]} if value else {}
        return Applied(state, "ok")

    def parts_of(self, state):
        return state["data"], state["version"]

    def joined(self, parts):
        return {"data": parts[0], "version": parts[1]}


class OmitsAField(Store):
    def parts_of(self, state):
        return state["data"], 0


class ReusesItsBuffer(Store):
    def __init__(self):
        self.buffer = {}

    def apply(self, state, command):
        applied = super().apply(state, command)
        self.buffer.clear()
        self.buffer.update(applied.state["data"])
        return applied

    def parts_of(self, state):
        return self.buffer, state["version"]


class RestoreMerges(Store):
    def __init__(self):
        self.last = {}

    def apply(self, state, command):
        applied = super().apply(state, command)
        self.last = applied.state["data"]
        return applied

    def joined(self, parts):
        return {"data": self.last | parts[0], "version": parts[1]}


class ReadsTheClock(Store):
    def apply(self, state, command):
        return Applied(super().apply(state, command).state, int(time.time()) // 86_400 // 365)


class CountsReads(Store):
    reads = 0

    def apply(self, state, command):
        self.reads += self.only_reads(command)
        return Applied(super().apply(state, command).state, self.reads)


@pytest.mark.parametrize(
    ("app", "message"),
    [
        (
            OmitsAField,
            r"`get a` answers \('1', 1\) after a replay, and \('1', 0\) after a restore \(snapshot after `put a 1`\)",
        ),
        (ReusesItsBuffer, r"the snapshot after no command was \({}, 0\), and is \({'a': '2'}, 0\) after `put a 2`"),
        (RestoreMerges, r"\(None, 2\) after a replay, and \('\d', 2\) after a restore .* has applied `put a \d`\)"),
        (ReadsTheClock, r"after no command, `put a \d` answers \d+ at one replica, and \d+ at another"),
        (CountsReads, "after `get a`, `put a 1` answers 1 at one replica, and 0 at another"),
    ],
)
def test_a_breach_is_shrunk_and_shows_both_values(app: type, message: str) -> None:
    with pytest.raises(AssertionError, match=message):
        check_application(app, COMMANDS)

    assert time.time.__name__ == "time"  # the module has its real clock again


@pytest.mark.parametrize(("app", "commands"), [(Store, COMMANDS), (BankingApp(), ["credit 5", "debit 3", "query"])])
def test_a_correct_application_passes(app: object, commands: list[str]) -> None:
    assert check_application(app, commands) is None


@pytest.mark.parametrize(
    ("app", "commands", "message"),
    [(dict, COMMANDS, "write a class with"), (Store, [], "nothing would be checked"), (Store, ["x"], "rejects")],
)
def test_a_check_that_could_not_fail_is_refused(app: type, commands: list[str], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        check_application(app, commands)


def test_check_finds_a_breach_without_the_option_snapshots(call: Call) -> None:
    code, out, _ = call(
        "check", "--app", f"{__name__}:OmitsAField", "--command", "put a 1", "--command", "get a", "--runs", "5"
    )

    assert code == 1
    assert "application_contract: `get a` answers ('1', 1) after a replay, and ('1', 0) after a restore" in out
