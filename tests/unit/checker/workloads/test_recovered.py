"""`check --recovered` and the header `recovered:` give a plain system the recovery check."""

from __future__ import annotations

from pathlib import Path

import pytest

CODE = """
from checker import AlwaysEventually, EventuallyAlways, ObjectSystem
from checker.workloads import Service

class Peer:
    def __init__(self, name, node):
        self.name, self.send, self.is_waiting = name, node.send, False
    def ask(self):
        self.is_waiting = self.name == "a"
        return self.is_waiting and self.send("b", "request")
    def retry(self):
        return False
    def on_message(self, sender, message):
        self.is_waiting = False

        if message == "request":
            self.send(sender, "reply")

class Fixed(Peer):
    def retry(self):
        return self.is_waiting and self.send("b", "request")

hangs, fixed = (
    ObjectSystem(["a", "b"], kind, kind.on_message, events={"ask": kind.ask, "retry": kind.retry})
    for kind in (Peer, Fixed)
)
events = {"ask": Peer.ask, "retry": Peer.retry}
endless = ObjectSystem(["a", "b"], Peer, Peer.on_message, events=events, unbounded=["retry"])
service = Service(fixed)

def answered(nodes):
    return not nodes["a"].is_waiting

often, lasting = AlwaysEventually(answered), EventuallyAlways(answered)
"""
HANGS, RECOVERED, NO_ASK = "--system=peers.py:hangs", "--recovered=peers.py:answered", "--fairness=ask=none"


@pytest.fixture(autouse=True)
def peers(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("peers.py").write_text(CODE)


def test_a_hang_is_saved_and_passes_after_the_fix(call) -> None:
    code, out, _ = call("check", HANGS, RECOVERED, NO_ASK, "--runs=20", "--write=f.scenario", "--trace=f.json")

    assert (code, "answered does not hold" in out) == (1, True)
    assert "recovered: peers.py:answered" in Path("f.scenario").read_text()
    assert [call("run", "f.scenario")[0], call("replay", "f.json")[0], call("lint", "f.scenario")[0]] == [1, 1, 0]
    assert call("run", "f.scenario", "--system=peers.py:fixed")[0] == 0


def test_the_fixed_system_passes_without_a_warning(call) -> None:
    code, out, _ = call("check", "--system=peers.py:fixed", RECOVERED, NO_ASK, "--runs=5")

    assert (code, "no property" in out, "can hide a hang" in out) == (0, False, False)


def test_a_pass_names_the_events_that_may_have_ended_a_hang(call) -> None:
    code, out, _ = call("check", HANGS, RECOVERED, "--runs=5")

    assert (code, "recovery repeated ask, retry" in out) == (0, True)


@pytest.mark.parametrize(
    ("system", "name", "verdict"), [("hangs", "answered", 1), ("endless", "often", 1), ("endless", "lasting", 3)]
)
def test_eventually_without_bounds_checks_recovery_if_that_means_the_same(call, system, name, verdict) -> None:
    code, _, err = call(
        "check",
        f"--system=peers.py:{system}",
        f"--eventually=peers.py:{name}",
        NO_ASK,
        "--workers=1",
        "--limit=time=3600",
    )

    assert (code, "--recovered" in err) == (verdict, verdict == 1)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ((HANGS, RECOVERED, "--bound=ask=1"), "is for random simulation"),
        ((HANGS, RECOVERED, "--fairness=asc=none"), "did you mean"),
        ((HANGS, RECOVERED, "--fairness=ask=no"), "none, weak or strong"),
        ((HANGS, "--recovered=peers.py:lasting"), "a function of the nodes"),
        (("--system=peers.py:service", RECOVERED), "has its own recovery check"),
    ],
)
def test_a_condition_that_cannot_be_checked_is_refused(call, flags, message) -> None:
    code, _, err = call("check", *flags, "--runs=1")

    assert (code, message in err) == (2, True), err


@pytest.mark.parametrize("flag", ["--ignore=recovers", "--without=retry"])
def test_a_condition_that_was_never_checked_is_no_pass(call, flag) -> None:
    code, out, _ = call("check", HANGS, RECOVERED, flag, "--runs=1")

    assert (code, "no recovery check has ended" in out) == (3, True)


def test_a_known_finding_does_not_turn_an_unchecked_condition_into_a_pass(call) -> None:
    Path("peers.py").write_text(CODE.replace('self.send(sender, "reply")', "raise KeyError"))
    search = "check", HANGS, RECOVERED, "--without=retry", "--runs=5"
    call(*search, "--record-failures=known.json")

    code, out, _ = call(*search, "--known-failures=known.json")

    assert (code, "1 known finding and no new one, but recovery is unchecked" in out) == (3, True), out
