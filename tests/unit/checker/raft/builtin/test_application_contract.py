"""The contract of an application, checked directly and by `raftframe check`."""

from __future__ import annotations

import json
import os
import random
import time
import uuid
from dataclasses import dataclass
from datetime import UTC, date, datetime
from email.utils import formatdate

import pytest

from bank_app.app import BankingApp
from checker import UsageError, check_application
from checker.model.determinism.second_process import SWITCH
from raftframe import Applied
from tests.unit.scenarios.commands.calling import Call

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


LOSSY = ("check", "--app", f"{__name__}:OmitsAField", "--command", "put a 1", "--command", "get a", "--runs", "5")
WRONG_ANSWER = "`get a` answers ('1', 1) after a replay, and ('1', 0) after a restore"


@pytest.mark.parametrize("option", ["snapshots=on", "snapshot_every=50"])
def test_check_fails_a_wrong_snapshot(call: Call, option: str) -> None:
    code, out, _ = call(*LOSSY, "--option", option)

    assert (code, out.startswith("application_contract violated"), WRONG_ANSWER in out) == (1, True, True)


@pytest.mark.parametrize("flags", [(), ("--option", "snapshots=on", "--without", "snapshots")])
@pytest.mark.usefixtures("no_core")
def test_check_fails_a_wrong_snapshot_although_no_run_takes_one(call: Call, flags: tuple[str, ...]) -> None:
    code, out, _ = call(*LOSSY, *flags, "--json")

    assert (code, WRONG_ANSWER in json.loads(out)["violations"][0]["reason"]) == (1, True)


class CannotSplit(Store):
    def parts_of(self, state):
        raise NotImplementedError

    def joined(self, parts):
        return parts[0]


class CannotJoin(CannotSplit):
    def parts_of(self, state):
        return ()


@pytest.mark.parametrize(("app", "error"), [(CannotSplit, NotImplementedError), (CannotJoin, IndexError)])
def test_an_exception_in_a_snapshot_fails(call: Call, app: type, error: type[Exception]) -> None:
    code, out, _ = call("check", "--app", f"{__name__}:{app.__name__}", "--command", "put a 1", "--runs", "1")

    assert (code, error.__name__ in out) == (1, True)
    with pytest.raises(error):
        check_application(app, ["put a 1"])


def test_check_compares_replicas_without_taking_snapshots(call: Call) -> None:
    code, out, _ = call("check", "--app", f"{__name__}:ReadsTheClock", "--command", "put a 1", "--runs", "1")

    assert (code, "at one replica" in out) == (1, True)


OWN_APP = f"--app={__name__}:Store", "--command=put a 1"
BOUNDS = "--bound=timeouts=1", "--bound=commands=1"


@pytest.mark.parametrize(
    ("flags", "is_listed"),
    [((*OWN_APP, *BOUNDS), True), ((*OWN_APP, "--runs=1"), False), (BOUNDS, False)],
    ids=["bounded", "random", "shipped"],
)
def test_a_bounded_pass_lists_the_contract_as_not_checked(call: Call, flags: tuple[str, ...], is_listed: bool) -> None:
    _, out, _ = call("check", *flags, "--json")

    assert ({"name": "application_contract", "why": "off"} in json.loads(out)["missed"]) == is_listed


class CountsOnSelf(Store):
    count = 0

    def apply(self, state, command):
        self.count += 1
        return Applied(state | {"version": self.count}, "ok")


@pytest.mark.parametrize("app", [OmitsAField, CountsOnSelf])
def test_a_restored_state_is_compared_although_no_answer_shows_it(app: type) -> None:
    with pytest.raises(AssertionError, match=r"the state is .*'version': \d.* after a replay, and .* after a restore"):
        check_application(app, ["put a 1"], trials=10)


def test_write_says_how_to_repeat_a_breach(call: Call, tmp_path) -> None:
    flags = "--command=put a 1", "--runs=1", f"--write={tmp_path}/f.scenario"

    _, _, err = call("check", f"--app={__name__}:ReadsTheClock", *flags)

    assert "`checker.check_application` repeats a breach" in err


BOOT_ID = uuid.uuid4().hex
IN_ONE_PROCESS = {
    "now": lambda: datetime.now().year,
    "now in a zone": lambda: datetime.now(UTC).date(),
    "today": date.today,
    "weekend": lambda: datetime.today().weekday() > 4,
    "strftime": lambda: time.strftime("%Y"),
    "gmtime": lambda: time.gmtime().tm_year,
    "monotonic": lambda: time.monotonic_ns() // 10**15,
    "clock of another module": lambda: formatdate()[:16],
    "random": lambda: random.random() < 0.1,
    "uuid": uuid.uuid4,
}
BETWEEN_PROCESSES = {
    "set order": lambda: next(iter({"ann", "bob", "eve", "joe"})),
    "hash": lambda: hash("a") % 64,
    "pid": os.getpid,
    "global": lambda: BOOT_ID,
}


class Stamps(Store):
    """Keeps a value that no answer shows, behind a long one."""

    def __init__(self, source="set order"):
        self.source = source

    def apply(self, state, command):
        if command == "delete a":
            state["stamp"] = "x" * 400, (IN_ONE_PROCESS | BETWEEN_PROCESSES)[self.source]()
        return super().apply(state, command)

    def parts_of(self, state):
        return (state,)

    def joined(self, parts):
        return parts[0]


class NamesItself(Store):
    def __init__(self):
        self.name = uuid.uuid4().hex

    def apply(self, state, command):
        return Applied(state, self.name)


class SortsItsSet(Store):
    def apply(self, state, command):
        if not self.only_reads(command):
            state["data"] = {word: set(command.split()) for word in {*state["data"], *command.split()}}
        return Applied(state, sorted(state["data"]))


@pytest.mark.parametrize("source", [*IN_ONE_PROCESS, *BETWEEN_PROCESSES])
def test_a_nondeterministic_state_is_shown_where_it_differs(source: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(SWITCH, "on" if source in BETWEEN_PROCESSES else "off")

    with pytest.raises(
        AssertionError, match=r"`delete a`.*, the state is (.+) at one replica, and (?!\1).+ at another"
    ):
        check_application(Stamps(source), COMMANDS, trials=100)


def test_the_clocks_are_real_again_after_an_exception() -> None:
    now = vars(datetime)["now"]
    deadline = time.time() + 86_400

    class Expires(Store):
        def apply(self, state, command):
            return Applied(state, 1 / (time.time() < deadline))

    with pytest.raises(ZeroDivisionError):
        check_application(Expires, COMMANDS)

    assert (time.time() < deadline, vars(datetime)["now"]) == (True, now)


def test_each_replica_is_constructed_anew() -> None:
    with pytest.raises(AssertionError, match="at one replica"):
        check_application(NamesItself, COMMANDS)


def test_a_set_whose_order_no_client_sees_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH)

    assert check_application(SortsItsSet, COMMANDS, trials=10) is None


def test_an_application_that_no_other_process_can_import_gets_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH)

    with pytest.warns(UserWarning, match="set order was not checked"):
        check_application(type("Local", (Store,), {}), COMMANDS, trials=1)


def test_check_compares_replicas_in_other_processes(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH)

    code, out, _ = call("check", "--app", f"{__name__}:Stamps", "--command", "delete a", "--runs", "1")

    assert (code, "application_contract violated" in out and ": after `delete a`, the state is" in out) == (1, True)


@dataclass(frozen=True)
class Receipt:
    amount: object


class RestoresAnother(Store):
    """Answers with its state, which a restore replaces."""

    def __init__(self, first, restored):
        self.first, self.restored = first, restored

    def initial_state(self):
        return self.first

    def apply(self, state, command):
        return Applied(state, state)

    def parts_of(self, state):
        return [state]

    def joined(self, parts):
        return self.restored


@pytest.mark.parametrize("restored", [1.0, True])
@pytest.mark.parametrize("wrap", [lambda n: n, lambda n: [{"a": (n,)}], lambda n: {n: "a"}, lambda n: {n}, Receipt])
def test_an_equal_number_of_another_type_is_a_breach(wrap, restored) -> None:
    with pytest.raises(AssertionError, match=f"after a replay, and .*{restored}.* after a restore"):
        check_application(RestoresAnother(wrap(1), wrap(restored)), COMMANDS, trials=1)


def test_equal_numbers_in_a_reordered_dict_are_no_breach(monkeypatch) -> None:
    monkeypatch.setenv(SWITCH, "off")

    assert check_application(RestoresAnother({"a": 1, "b": 1.0}, {"b": 1.0, "a": 1}), COMMANDS, trials=1) is None
