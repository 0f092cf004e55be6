"""A saved counterexample fails after an edit that changes a count, and passes after the fix."""

from __future__ import annotations

import runpy
import sys
from pathlib import Path

import pytest

from checker.traces.counts import CountVariants
from checker.traces.matching import DROP, EVENT, SavedStep

from .round_trips import Case, expect_failures, expect_passes, in_folder, write_files

STORE = """
from pathlib import Path
from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service

class Store:
    def __init__(self, name, node):
        self.is_whole = Path("index").exists() <= Path("data").exists()

    def save(self):
        if not self.is_whole:
            return False
        for number in range(COUNT):
            Path(f"journal{number}").touch()
        for name in ("data", "index") if IS_FIXED else ("index", "data"):
            Path(name).touch()
        for name in ("index", "data", *(f"journal{number}" for number in range(COUNT))):
            Path(name).unlink()  # so that each save can show the bug

    def start(self, request):
        self.save()
        request.unknown() if request.name == "add" else request.ok(0)

system = ObjectSystem(["a"], Store, events={"save": Store.save})
service = Service(ObjectSystem(["a"], Store), AtomicCounter(), start=Store.start, clients=1)

def holds(nodes):
    return nodes["a"].is_whole
"""
LEASE = """
from checker import ObjectSystem

class Holder:
    def __init__(self, name, node):
        self.name, self.send, self.ticks, self.holds = name, node.send, 0, name == "a"

    def tick(self):
        self.ticks += 1
        if self.name == "b" and self.ticks == COUNT:
            self.send("a", "probe")

    def take(self):
        self.holds |= self.ticks >= COUNT and not IS_FIXED

    def on_message(self, sender, message):
        if message == "probe":
            self.holds &= not IS_FIXED
            self.send(sender, "timeout")
        else:
            self.holds = True

system = ObjectSystem("a b".split(), Holder, Holder.on_message, events={"tick": Holder.tick})
silent = ObjectSystem("a b".split(), Holder, Holder.on_message, events={"tick": Holder.tick, "take": Holder.take})

def holds(nodes):
    return not all(node.holds for node in nodes.values())
"""
RETRY = """
from checker import ObjectSystem

class Sender:
    def __init__(self, name, node):
        self.name, self.send, self.tries, self.is_wrong = name, node.send, 0, False

    def timer(self):
        if self.name == "b" or self.tries > COUNT:
            return False
        self.tries += 1
        self.send("b", {"type": "data" if self.tries <= COUNT else "commit", "attempt": self.tries})

    def on_message(self, sender, message):
        self.is_wrong = message["type"] == "commit" and not self.tries and not IS_FIXED
        self.tries = 1

class Caller(Sender):
    def timer(self):
        if self.name == "b" or self.tries:
            return False
        self.on_message("b", "busy")

    def on_message(self, sender, message):
        if message == "call":
            self.send(sender, "busy")
        elif self.tries < COUNT:
            self.tries += 1
            self.send(sender, "call")
        else:
            self.is_wrong = not IS_FIXED

system = ObjectSystem("a b".split(), Sender, Sender.on_message, events={"timer": Sender.timer})
caller = ObjectSystem("a b".split(), Caller, Caller.on_message, events={"timer": Caller.timer})

def holds(nodes):
    return not any(node.is_wrong for node in nodes.values())
"""
HOLDS, WRITES = "--invariant=program.py:holds", "--runs=60 --without=power_failures --without=failed_writes"
CASES = {
    "more writes": (STORE, f"system {HOLDS} --bound=save=1 --bound=tears=1", 0, 2),
    "fewer writes": (STORE, f"system {HOLDS} --bound=save=1 --bound=tears=1", 2, 0),
    "more writes in a call": (STORE, f"service {HOLDS} {WRITES} --ignore=recovers", 0, 1),
    "more writes before recovery": (STORE, f"system --recovered=program.py:holds --fairness=save=none {WRITES}", 0, 2),
    "more ticks before a message": (LEASE, f"system {HOLDS} --bound=tick=70", 3, 70),
    "more ticks without a message": (LEASE, f"silent {HOLDS} --bound=tick=28 --bound=take=1", 3, 28),
    "more lost retries": (RETRY, f"system {HOLDS} --network=fifo --bound=timer=5 --bound=drops=4", 2, 4),
    "more refused retries": (RETRY, f"caller {HOLDS} --bound=timer=1", 2, 15),
}


def save(call, flags, *, with_pytest=False):
    """Write a trace and a scenario. A pytest file repeats the search of one of these, so few tests need it."""
    return write_files(call, Case(Path("program.py").read_text() if with_pytest else "", "", tuple(flags)))


@pytest.mark.parametrize("name", CASES)
def test_saved_files_survive_a_changed_count(call, tmp_path, name):
    text, flags, saved, edited = CASES[name]

    with in_folder(tmp_path / "saved", f"COUNT, IS_FIXED = {saved}, False\n{text}"):
        violated = save(call, f"--workers=1 --system=program.py:{flags}".split(), with_pytest=name == "more writes")
    with in_folder(tmp_path / "edited", f"COUNT, IS_FIXED = {edited}, False\n{text}", like=tmp_path / "saved"):
        expect_failures(call, violated, may_diverge=True)
    with in_folder(tmp_path / "fixed", f"COUNT, IS_FIXED = {edited}, True\n{text}", like=tmp_path / "saved"):
        expect_passes(call)


def test_the_search_ends_with_an_ordinary_simulation(call, tmp_path):
    """After the edit, the bug needs its events at the other node, which no saved step names."""
    saved = f"COUNT, IS_FIXED = 3, False\n{LEASE}"
    edited = (
        saved.replace('"b"', '"c"').replace('"a"', '"b"').replace('"c"', '"a"').replace("self.ticks >= COUNT", "True")
    )
    flags = ("--system=program.py:silent", HOLDS, "--bound=tick=1", "--bound=take=1")

    with in_folder(tmp_path / "saved", text := saved.replace("self.ticks >= COUNT", "True")):
        violated = write_files(call, Case(text, "", flags))
    with in_folder(tmp_path / "edited", edited, like=tmp_path / "saved"):
        expect_failures(call, violated, may_diverge=True)


def test_a_scenario_does_not_pass_if_its_search_raises(call, tmp_path, monkeypatch):
    flags = ("--system=program.py:caller", HOLDS, "--bound=timer=1", "--write=found.scenario")
    with in_folder(tmp_path / "saved", f"COUNT, IS_FIXED = 1, False\n{RETRY}"):
        call("check", *flags)
    monkeypatch.setattr(CountVariants, "likely", lambda _self: 1 / 0)

    with in_folder(tmp_path / "fixed", f"COUNT, IS_FIXED = 1, True\n{RETRY}", like=tmp_path / "saved"):
        code, out, _ = call("run", "found.scenario")

    assert code == 3 and "the search near the saved run has no result" in out


@pytest.mark.parametrize(
    "flags",
    [
        f"{HOLDS} --bound=save=1 --bound=tears=1",
        f"{HOLDS} --bound=save=1 --bound=failed_writes=1",
        f"--recovered=program.py:holds --fairness=save=none {WRITES}",
    ],
    ids=["crash", "failure", "recovery"],
)
def test_saved_files_warn_if_their_fault_has_moved_out_of_reach(call, tmp_path, monkeypatch, flags):
    text = STORE.replace(".touch()", '.write_text("x")').replace("Store.save}", 'Store.save}, without=["late_writes"]')
    late = "may have moved to a later write"
    with in_folder(tmp_path / "saved", saved := f"COUNT, IS_FIXED = 0, False{text}"):
        write_files(call, Case(saved, "", ("--workers=1", "--system=program.py:system", *flags.split())))

    with in_folder(tmp_path / "fixed", f"COUNT, IS_FIXED = 0, True{text}", like=tmp_path / "saved"):
        assert late not in call("replay", "found.json")[1]
    with in_folder(tmp_path / "edited", f"COUNT, IS_FIXED = 13, False{text}", like=tmp_path / "saved"):
        for code, out, errors in (call("replay", "found.json"), call("run", "found.scenario")):
            assert code == 0 and late in " ".join((out + errors).split())
        monkeypatch.syspath_prepend(Path.cwd())
        sys.modules.pop("program", None)
        with pytest.warns(Warning, match=late):
            next(test for name, test in runpy.run_path("test_found.py").items() if name.startswith("test_"))()
        sys.modules.pop("program", None)


SAVED = "scenario: counterexample - a bug\nminimised: 9 steps to 4\n"


@pytest.mark.parametrize(("is_fixed", "code"), [(False, 1), (True, 0)])
@pytest.mark.parametrize(
    ("text", "system", "lines"),
    [
        (STORE, "system", "crash after write 1 at a\nsave a\neventually a.is_whole == true"),
        (LEASE, "silent", "tick b\ntick b\ntake b\neventually b.holds == false"),
    ],
    ids=["writes", "ticks"],
)
def test_a_file_with_a_final_eventually_survives_a_changed_count(call, text, system, lines, is_fixed, code):
    Path("program.py").write_text(f"COUNT, IS_FIXED = 4, {is_fixed}{text}")
    Path("a.scenario").write_text(f"{SAVED}system: program.py:{system}\n\n{lines}\n")

    found, out, errors = call("run", "a.scenario")

    assert (found, "near the saved one still fails" in " ".join(out.split())) == (code, not is_fixed), out + errors


def test_a_file_with_idle_faults_survives_more_writes_before_its_recovery_check(call):
    """A run that was saved before it was shrunk has such faults."""
    header = "scenario: counterexample - recovers - holds does not hold\nformat: 3\ntags: counterexample\n"
    header += (
        "generated: raftframe check\nsystem: program.py:system\nrecovered: program.py:holds\nfairness: save=none\n"
    )
    idle = "try crash after write 6 at a\ntry repair disk at a\n" * 4
    Path("program.py").write_text(f"COUNT, IS_FIXED = 3, False{STORE}")
    Path("a.scenario").write_text(f"{header}\n{idle}try crash after write 1 at a\ntry save a\nrecovers seed 0\n")

    code, out, errors = call("run", "a.scenario")

    assert code == 1 and "near the saved one still fails" in " ".join(out.split()), out + errors


def test_a_final_eventually_may_count_the_requests_of_its_file(call):
    Path("program.py").write_text(f"COUNT, IS_FIXED = 9, True{LEASE}".replace('"tick"', '"request"'))
    Path("a.scenario").write_text(
        f"{SAVED}system: program.py:system\n\nrequest a\nrequest a\neventually a.ticks == 2\n"
    )

    assert call("run", "a.scenario")[0] == 0


@pytest.mark.parametrize(("mutant", "code"), [("votes_for_everybody", 1), ("none", 0)])
def test_a_file_with_given_lines_gets_one_more_timeout(call, mutant, code):
    """The leaders have the same term only if s1 times out twice."""
    election = "timeout {0}\ndeliver RequestVote {0} -> s3 term=2\ndeliver RequestVoteResponse s3 -> {0}\n".format
    lines = f"given s2.term = 1\n{election('s2')}{election('s1')}expect election_safety\n"
    Path("a.scenario").write_text(f"{SAVED}servers: 3\n\n{lines}")

    found, out, errors = call("run", "a.scenario", f"--mutant={mutant}")

    assert found == code, out + errors


def variants_of(*names, faults=()):
    steps = [SavedStep(DROP, "a", "b", "m") if name == DROP else SavedStep(EVENT, "a", "a", name) for name in names]
    variants = CountVariants(
        steps, ["crash after write 1", "crash after write 2", "fail write", "fail write 2"], faults
    )
    return [[step.kind for step in variant] for variant in (*variants.likely(), *variants.others())]


def test_a_fault_moves_to_another_write_and_never_repeats():
    assert variants_of("fail write", faults=["fail write"]) == [["fail write 2"]]


def test_many_faults_crowd_out_no_other_kind_of_variant():
    crashes = [f"crash after write {write}" for write in range(1, 13)]
    steps = [SavedStep(EVENT, "a", "a", name) for name in (*crashes[4:9], "tick", "tick")]

    variants = [[step.kind for step in one] for one in CountVariants(steps, crashes, crashes).likeliest(8)]

    assert [*crashes[0:5], "tick", "tick"] in variants
    assert [crashes[5], *crashes[5:9], "tick", "tick"] in variants
    assert [*crashes[4:9], "tick", "tick", "tick"] in variants


def test_a_lost_message_repeats_only_with_a_retry():
    variants = variants_of("timer", DROP)

    assert ["timer", "m", "timer", "m"] in variants
    assert all(variant.count("m") <= variant.count("timer") for variant in variants)


SHOP = """
import threading, time
from checker import ObjectSystem

class Shop:
    def __init__(self, name, node):
        self.name, self.send, self.stock, self.lock = name, node.send, 1, threading.Lock()

    def order(self):
        if self.name == "a":
            return False
        self.send("a", "order")

    def on_message(self, sender, message):
        threading.Thread(target=self.serve).start()

    def serve(self):
        # before
        with self.lock:
            has_stock = self.stock > 0
            self.stock -= has_stock and IS_FIXED
        # between
        with self.lock:
            self.stock -= has_stock and not IS_FIXED

system = ObjectSystem(["a", "b"], Shop, Shop.on_message, events={"order": Shop.order})

def holds(nodes):
    return nodes["a"].stock >= 0
"""
SLEEP = "\n        time.sleep(0.1)"
WAITS = {
    "five sleeps": {"# before": f"#{SLEEP * 5}"},
    "a sleep": {"# before": f"#{SLEEP}"},
    "a lock and a sleep": {"# before": f"with self.lock: pass{SLEEP}"},
    "a sleep on both sides": {"# before": f"#{SLEEP}", "# between": f"#{SLEEP}"},
    "a sleep with a budget": {"# before": f"#{SLEEP}", "Shop.order}": 'Shop.order}, timer_budget="timers"'},
}


@pytest.mark.parametrize("name", WAITS)
def test_a_saved_race_survives_a_new_wait(call, tmp_path, name):
    flags = ("--system=program.py:system", HOLDS, "--bound=order=2", "--reduce=none", "--workers=1")
    edited = SHOP
    for old, new in WAITS[name].items():
        edited = edited.replace(old, new)

    with in_folder(tmp_path / "saved", f"IS_FIXED = False{SHOP}"):
        violated = save(call, flags)
    with in_folder(tmp_path / "edited", f"IS_FIXED = False{edited}", like=tmp_path / "saved"):
        expect_failures(call, violated, may_diverge=True)
    with in_folder(tmp_path / "fixed", f"IS_FIXED = True{edited}", like=tmp_path / "saved"):
        expect_passes(call)
