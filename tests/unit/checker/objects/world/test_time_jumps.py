"""Time passes for code that only reads the clock."""

from __future__ import annotations

import asyncio
import json
import pickle
import socket
import sqlite3
import struct
import time
import zlib
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from checker import Bounds, Local, ObjectSystem, Unbounded, check
from checker.model.system import as_steps
from checker.objects.world.time_jumps import MAX_FREE_SLEEPS
from checker.raft.adapter.clock import ServerClock

SUSPECT_S = 5


class Deadline:
    def __init__(self):
        self.until, self.verdict = time.monotonic() + 5, ""

    def look(self):
        self.verdict = "late" if time.monotonic() > self.until else ""


class Window:
    """Says `late` only between two durations, one of them a global variable and the other an attribute."""

    def __init__(self):
        self.heard, self.dead_s, self.verdict = time.time(), 6, ""

    def look(self):
        self.verdict = "late" if SUSPECT_S < time.time() - self.heard < self.dead_s else ""


class Dates:
    def __init__(self):
        self.until, self.verdict = datetime.now() + timedelta(days=3), ""

    def look(self):
        self.verdict = "late" if datetime.now() > self.until else ""


class Nanoseconds:
    def __init__(self):
        self.begun, self.verdict = time.monotonic_ns(), ""

    def look(self):
        self.verdict = "late" if time.monotonic_ns() - self.begun > 10**10 else ""


class Sleeper:
    verdict = ""

    async def look(self):
        await asyncio.sleep(1)


def search(kind, **budgets):
    system = ObjectSystem(["it"], lambda _name, _node: kind(), events={"look": kind.look})
    return check(system, properties=[lambda nodes: not nodes["it"].verdict], bounds=Bounds({"look": 1, **budgets}))


@pytest.mark.parametrize("kind", [Deadline, Window, Dates, Nanoseconds])
def test_a_pass_without_time_says_so_and_a_jump_finds_the_expiry(kind):
    report = search(kind)

    assert report.verdict == "pass"
    assert "time_jumps=1" in report.not_explored
    assert search(kind, time_jumps=1).verdict == "fail"


@pytest.mark.parametrize(("without", "verdict"), [([], "fail"), (["clock"], "pass")], ids=["default", "without"])
def test_time_passes_in_random_runs(without, verdict):
    system = ObjectSystem(["it"], lambda *_: Deadline(), events={"look": Deadline.look}, without=without)

    report = check(system, properties=[lambda nodes: not nodes["it"].verdict], strategy=Unbounded(runs=20))

    assert report.verdict == verdict


def test_a_trace_names_the_length_of_the_jump():
    assert search(Window, time_jumps=1).violations[0].trace.schedule[0] == "time_jump it (5.001 s)"


def test_the_event_loop_reads_the_clock_without_a_warning():
    assert search(Sleeper).not_explored is None


class Poller(Dates):
    async def look(self):
        while not self.verdict:
            await asyncio.sleep(1)
            super().look()


def test_a_search_that_stops_before_a_stored_date_is_no_pass():
    report = search(Poller)

    assert report.verdict == "unknown" and "timer_budget" in report.warnings[0]


def test_a_bound_of_timers_gives_that_search_a_verdict():
    system = ObjectSystem(["it"], lambda *_: Poller(), events={"look": Poller.look}, timer_budget="timeouts")

    report = check(
        system, properties=[lambda nodes: not nodes["it"].verdict], bounds=Bounds({"look": 1, "timeouts": 9})
    )

    assert report.verdict == "pass"


class Stamped(Poller):
    def __init__(self):
        self.until, self.verdict = datetime.now(), ""

    async def look(self):
        while datetime.now() >= self.until:
            await asyncio.sleep(1)


def test_a_date_in_the_past_rules_out_a_pass_too():
    report = search(Stamped)

    assert report.verdict == "unknown" and "timer_budget" in report.warnings[0]


def in_file(encode, decode):
    return lambda time: Path("lease").write_bytes(encode(time)) and None, lambda _: decode(Path("lease").read_bytes())


def in_database(convert):
    def ask(sql, *values):
        with closing(sqlite3.connect("db", isolation_level=None)) as database:
            return database.execute(sql, values).fetchone()

    return lambda time: ask("CREATE TABLE t AS SELECT ?", convert(time)), lambda _: ask("SELECT * FROM t")[0]


PLACES = {  # how a time is stored, and how it is read
    "json": in_file(lambda time: json.dumps({"at": time}).encode(), lambda data: json.loads(data)["at"]),
    "pickle": in_file(pickle.dumps, pickle.loads),
    "struct": in_file(lambda time: struct.pack("<q", int(time * 1e3)), lambda data: struct.unpack("<q", data)[0] / 1e3),
    "name": (lambda time: Path(f"{time}").touch(), lambda _: float(next(Path().iterdir()).name)),
    "real column": in_database(lambda time: time + 0.25),
    "integer column": in_database(int),
    "text": (str, float),
    "date": (
        lambda time: datetime.fromtimestamp(time, UTC).isoformat(),
        lambda text: datetime.fromisoformat(text).timestamp(),
    ),
    "tuple": (lambda time: ([], int(time)), lambda kept: kept[1]),
}
HIDDEN = in_file(
    lambda time: zlib.compress(b"%f" % time * 9, 1)[::-1], lambda data: float(zlib.decompress(data[::-1])[:12])
)


def stored(place):
    """Return a class that is `late` only between 5 and 20 seconds after a time that it has stored."""
    store, load = place

    class Stored:
        def __init__(self):
            self.kept, self.verdict = store(time.time()), ""

        def look(self):
            self.verdict = "late" if 5 < time.time() - load(self.kept) < 20 else ""

    return Stored


@pytest.mark.parametrize(("place", "clock"), [*((place, time.time) for place in PLACES), ("json", time.monotonic)])
def test_a_jump_ends_just_after_a_stored_deadline(place, clock):
    store, load = PLACES[place]

    class Lease:
        def __init__(self):
            self.kept, self.verdict = store(clock() + 3600), ""

        def look(self):
            self.verdict = "late" if clock() > load(self.kept) else ""

    assert search(Lease, time_jumps=1).violations[0].trace.schedule[0].startswith("time_jump it (3600.")


def test_a_jump_reaches_a_deadline_that_cannot_be_found():
    store, load = HIDDEN

    class Lease:
        def __init__(self):
            self.verdict = store(time.time() + 3600)

        def look(self):
            self.verdict = time.time() > load(None)

    assert search(Lease, time_jumps=1).verdict == "fail"


def test_a_jump_reaches_a_deadline_in_a_message():
    def on_message(node, sender, message):
        if node.name == "client":
            node.send(sender, message)
        elif time.time() > message:
            raise TimeoutError

    events = {"grant": lambda node: node.name == "server" and node.send("client", time.time() + 5)}
    system = ObjectSystem(["server", "client"], lambda _name, node: node, on_message, events=events)

    assert check(system, bounds=Bounds({"grant": 1})).verdict == "pass"
    assert check(system, bounds=Bounds({"grant": 1, "time_jumps": 1})).verdict == "fail"


async def wait(_thing):
    await asyncio.sleep(3)


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("sleep", [lambda _thing: time.sleep(3), wait], ids=["sleep", "timer"])
def test_sleeps_and_timers_let_a_stored_time_age(place, sleep):
    kind = stored(PLACES[place])
    system = ObjectSystem(["it"], lambda _name, _node: kind(), events={"look": kind.look, "sleep": sleep})

    def verdict(sleeps):
        bounds = Bounds({"look": 1, "sleep": sleeps})
        return check(system, properties=[lambda nodes: not nodes["it"].verdict], bounds=bounds).verdict

    assert (verdict(1), verdict(2)) == ("pass", "fail")


def test_sleeps_without_a_budget_end_and_name_the_stored_time():
    kind = stored(PLACES["json"])
    events = {"sleep": lambda _thing: time.sleep(3)}
    system = ObjectSystem(["it"], lambda *_: kind(), events=events, unbounded=["sleep"], without=["faults_in_starts"])

    report = check(system, bounds=Bounds({}))

    assert (report.states, report.verdict) == (1 + MAX_FREE_SLEEPS, "unknown")
    assert "each event that sleeps" in report.warnings[0]


CONVERSIONS = {
    **PLACES,
    "compressed": HIDDEN,
    "seconds since a recent epoch": (lambda time: int(time) - 999_999_000, lambda kept: kept + 999_999_000),
    "words": (time.ctime, lambda text: time.mktime(time.strptime(text))),
}


@pytest.mark.parametrize(
    ("place", "offset_s"),
    [
        *((place, 0) for place in ("text", "date", "tuple", "struct", "seconds since a recent epoch", "words")),
        *(("struct", 8), ("struct", 30 * 86_400), ("compressed", 8)),
    ],
)
@pytest.mark.parametrize(("has_bug", "verdict"), [(True, "fail"), (False, "pass")])
def test_free_timers_give_no_pass_while_a_converted_time_ages(place, offset_s, has_bug, verdict):
    store, load = CONVERSIONS[place]

    class Lease:
        def __init__(self):
            self.kept, self.is_late = store(time.time() + offset_s), False
            self.wake()

        def wake(self):
            self.is_late = has_bug and time.time() > load(self.kept) + 8 - offset_s
            asyncio.get_running_loop().call_later(1, self.wake)

    async def make(_name, _node):
        return Lease()

    def search_timers(bounds, **named):
        system = ObjectSystem(["it"], make, without=["faults_in_starts"], **named)
        return check(system, properties=[lambda nodes: not nodes["it"].is_late], bounds=Bounds(bounds))

    free, budgeted = search_timers({}), search_timers({"timeouts": 9}, timer_budget="timeouts")

    assert (free.verdict, "timer_budget" in free.not_explored, budgeted.verdict) == ("unknown", True, verdict)


@pytest.mark.parametrize("clock", [time.time, time.monotonic])
def test_free_timers_give_a_pass_if_no_time_is_converted(clock):
    async def renew(lease):
        while True:
            lease[:] = [clock() + 5, clock() > lease[0]]
            await asyncio.sleep(0.3)

    system = ObjectSystem(["it"], lambda *_: [clock() + 5, False], events={"renew": renew})

    assert check(system, properties=[lambda nodes: not nodes["it"][1]], bounds=Bounds({"renew": 1})).verdict == "pass"


def test_the_monotonic_clocks_of_two_nodes_are_unrelated():
    system = ObjectSystem(["a", "b"], lambda _name, _node: [time.monotonic(), time.time()])
    one, other = system.initial("a"), system.initial("b")

    assert (abs(one[0] - other[0]) > 3600, one[1] == other[1]) == (True, True)


def test_a_power_failure_sets_the_monotonic_clock_back_and_a_restart_does_not():
    def make(_name, _node):
        if not Path("since").exists():
            Path("since").write_text(str(time.monotonic()))
        return [time.monotonic() >= float(Path("since").read_text())]

    def verdict(crashes):
        return check(
            ObjectSystem(["a"], make), properties=[lambda nodes: nodes["a"][0]], bounds=Bounds(crashes)
        ).verdict

    assert (verdict({"restarts": 1}), verdict({"power_failures": 1})) == ("pass", "fail")


def test_a_jump_ends_a_lease_that_only_sql_knows():
    class Lease:
        def __init__(self):
            self.database, self.verdict = sqlite3.connect("db"), ""
            self.database.executescript("CREATE TABLE lease AS SELECT datetime('now', '+90 seconds') AS until")

        def look(self):
            self.verdict = self.database.execute("SELECT until <= CURRENT_TIMESTAMP FROM lease").fetchone()[0]

    assert "time_jumps=1" in search(Lease).not_explored
    assert search(Lease, time_jumps=1).violations[0].trace.schedule[0] == "time_jump it (90.001 s)"


class WindowInMilliseconds:
    def __init__(self):
        self.heard, self.is_late = int(time.time() * 1000), False

    def look(self):
        self.is_late = 30_000 < time.time() * 1000 - self.heard < 60_000


class WindowInNanoseconds:
    def __init__(self):
        self.heard, self.is_late = time.monotonic_ns(), False

    def look(self):
        self.is_late = 5_000_000_000 < time.monotonic_ns() - self.heard < 6_000_000_000


class StoredCertificate:
    def __init__(self):
        self.until, self.is_late = time.time() + timedelta(days=800).total_seconds(), False

    def look(self):
        self.is_late = time.time() > self.until


class NamedCertificate:
    def __init__(self):
        self.issued, self.is_late = time.time(), False

    def look(self):
        self.is_late = time.time() - self.issued > 800 * 86_400


def search_with_a_jump(kind):
    system = ObjectSystem(["a"], lambda name, node: kind(), events={"look": kind.look})
    return check(system, properties=[lambda nodes: not nodes["a"].is_late], bounds=Bounds({"look": 1, "time_jumps": 1}))


@pytest.mark.parametrize("kind", [WindowInMilliseconds, WindowInNanoseconds])
def test_a_jump_ends_in_a_window_that_has_a_smaller_unit(kind):
    assert search_with_a_jump(kind).verdict == "fail"


@pytest.mark.parametrize("kind", [StoredCertificate, NamedCertificate])
def test_a_pass_names_a_deadline_that_no_jump_reaches(kind):
    assert "more than a year away" in search_with_a_jump(kind).not_explored


@pytest.mark.parametrize(
    ("encode", "decode"),
    [(lambda now: b"%d" % now, int), (lambda now: struct.pack("d", now), lambda data: struct.unpack("d", data)[0])],
    ids=["text", "binary"],
)
def test_a_reboot_sets_back_an_uptime_that_was_sent_through_a_socket(encode, decode):
    def stamp(_node):
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(encode(time.monotonic()), ("other", 7))

    system = ObjectSystem(["it", "other"], lambda _name, _node: [], events={"stamp": stamp}, interleave="locks")
    first = as_steps(system.step("it", system.initial("it"), Local("stamp")))[0]
    rebooted = as_steps(system.step("it", first.state, Local("power_failure")))[0]
    second = as_steps(system.step("it", rebooted.state, Local("stamp")))[0]

    assert decode(second.sends[0].message.data) < decode(first.sends[0].message.data)


class WholeSeconds:
    def __init__(self, node):
        self.node, self.begun = node, int(time.time())
        self.wake_later()

    def wake_later(self):
        asyncio.get_running_loop().call_later(1, self.wake)

    def wake(self):
        self.node.mark(f"{int(time.time()) - self.begun} s")
        self.wake_later()


def test_the_ticks_of_an_adapter_add_up_at_a_node_with_a_rounded_time():
    async def make(_name, node):
        return WholeSeconds(node)

    system, clock, marks = ObjectSystem(["it"], make), ServerClock("timer", lambda: 1), []
    state = system.initial("it")
    for _ in range(2 * MAX_FREE_SLEEPS):
        (step,) = clock.tick(system, "it", state)
        state, marks = step.state, [*marks, *step.marks]

    assert marks == [f"{second} s" for second in range(1, 2 * MAX_FREE_SLEEPS + 1)]


def test_the_clock_of_a_node_that_has_sent_its_time_does_not_go_back():
    def stamp(nodes):
        time.sleep(1)
        nodes[0].send("it", int(time.time()))

    system = ObjectSystem(["it"], lambda _name, node: [node], events={"stamp": stamp})
    first = system.step("it", system.initial("it"), Local("stamp"))
    second = system.step("it", system.step("it", first.state, Local("restart")).state, Local("stamp"))

    assert second.sends[0].message == first.sends[0].message + 1
