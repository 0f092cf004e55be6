"""Packages whose native code reaches the machine work, or are refused by name. Most have small stand-ins here."""

import asyncio
import datetime
import os
import types
from contextlib import suppress
from pathlib import Path

import pydantic
import pytest

from checker import Bounds, Local, ObjectSystem, UsageError, check
from checker.objects.world import packages


class Lease(pydantic.BaseModel):
    since: pydantic.PastDatetime | None = None
    until: pydantic.FutureDatetime | None = None


class Plain(pydantic.BaseModel):
    until: datetime.datetime


def report_of(act):
    system = ObjectSystem(["it"], lambda _name, _node: [], events={"go": lambda log: log.append(bool(act()))})
    return str(check(system, bounds=Bounds({"go": 1})))


def in_a_minute():
    return datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=1)


def test_pydantic_is_refused_where_the_real_clock_rejects_a_time():
    with pytest.raises(UsageError, match=r"pydantic compares .* with the real clock.*test_packages.py:\d+"):
        report_of(lambda: Lease(until=in_a_minute()))

    assert Lease(until=in_a_minute()).until


def test_only_a_time_that_the_real_clock_may_have_let_through_rules_out_a_pass():
    accepted = report_of(lambda: Lease(since=in_a_minute()))

    assert accepted.startswith("unknown") and "pydantic compares" in accepted
    assert report_of(lambda: Lease(since=in_a_minute() - datetime.timedelta(hours=1))).startswith("pass")
    assert "pydantic compares" not in report_of(lambda: Plain(until=in_a_minute()))


@pytest.fixture
def psutil():
    class NoSuchProcess(Exception):
        def __init__(self, pid, name=None, msg=None):
            Exception.__init__(self)
            self.pid, self.msg = pid, msg

        def __str__(self):
            return f"{self.msg} (pid={self.pid})"

    class Process:
        def __init__(self, pid=None):
            if not Path(f"/proc/{pid or os.getpid()}/stat").exists():
                raise NoSuchProcess(pid)

    module = types.SimpleNamespace(Process=Process, NoSuchProcess=NoSuchProcess)
    packages.HOOKS["psutil"](module)
    return module


def test_a_process_of_psutil_is_refused_and_not_reported_as_a_bug(psutil):
    with pytest.raises(UsageError, match=r"uses psutil\.Process"):
        report_of(lambda: psutil.Process(os.getpid()))


def test_code_that_does_without_its_process_does_not_pass(psutil):
    def monitor():
        with suppress(psutil.NoSuchProcess):
            psutil.Process()

    report = report_of(monitor)

    assert report.startswith("unknown") and "uses psutil.Process" in report


def test_aiodns_is_refused_before_it_asks_a_real_server():
    resolver = type("DNSResolver", (), {"getaddrinfo": lambda _self, host: host})
    packages.HOOKS["aiodns"](types.SimpleNamespace(DNSResolver=resolver))

    with pytest.raises(UsageError, match="uses aiodns"):
        report_of(lambda: resolver().getaddrinfo("it"))


def test_aiohttp_resolves_a_name_without_aiodns():
    native = type("AsyncResolver", (), dict.fromkeys(("__init__", "resolve", "close"), lambda *_, **__: 1 / 0))
    plain = type("ThreadedResolver", (), {"resolve": lambda _self, host, family: host, "close": lambda _self: None})
    packages.HOOKS["aiohttp.resolver"](types.SimpleNamespace(AsyncResolver=native, ThreadedResolver=plain))

    assert report_of(lambda: native().resolve("it", family=0) and native().close()).startswith("pass")


def test_lmdb_is_refused_before_its_constructor_runs():
    environment = type("Environment", (dict,), {})  # its constructor is written in C
    packages.HOOKS["lmdb"](types.SimpleNamespace(Environment=environment))

    with pytest.raises(UsageError, match="uses lmdb"):
        report_of(lambda: environment(path="store"))

    assert environment(path="store") == {"path": "store"}


def test_a_reactor_of_twisted_that_exists_before_the_search_is_refused():
    kind = type("PosixReactorBase", (), {"listenTCP": lambda _self, port: port})
    reactor = kind()
    packages.HOOKS["twisted.internet.posixbase"](types.SimpleNamespace(PosixReactorBase=kind))

    with pytest.raises(UsageError, match="uses Twisted's reactor"):
        report_of(lambda: reactor.listenTCP(80))

    assert reactor.listenTCP(80) == 80


def test_uvloop_gives_a_node_the_simulated_loop():
    uvloop = types.SimpleNamespace(Loop=type("Loop", (), {}), run=lambda _main: "the real loop")
    packages.HOOKS["uvloop"](uvloop)

    async def make(_name, _node):
        return [uvloop.Loop().run_until_complete, uvloop.run]

    def sleep(calls):
        calls[:] = [call(asyncio.sleep(3600, "woken")) for call in calls]

    system = ObjectSystem(["it"], make, events={"go": sleep})
    state = system.state_after("it", [Local("go")])

    assert system.read(state, list) == ["woken", "woken"]
    assert type(uvloop.Loop()) is uvloop.Loop
