"""A thread works although no name in the user's code announces it."""

from __future__ import annotations

import os
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from checker import Bounds, Full, Local, Unbounded, UsageError, check, make_state
from checker.model.late_threads import GRANTS_VARIABLE
from checker.workloads import KeyValue, Service
from scenarios.runner.files import check_scenario
from scenarios.runner.importing import importing_from
from scenarios.session import ScenarioSession

TWO = Bounds({"request": 2})
LIBRARY = """
import queue, socket, threading

jobs, worker = queue.Queue(), None

def defer(function):
    global worker
    jobs.put(function)
    if worker is None:
        worker = threading.Thread(target=lambda: [job() for job in iter(jobs.get, None)])
        worker.start()

def echo(data):
    near, far = socket.socketpair()
    with near, far:
        near.sendall(data)
        return far.recv(9)

def spawn(function, *given):
    threading.Thread(target=function, args=given).start()
"""
HALL = """
import _thread, queue, sys, threading, time
from concurrent import futures
import spawning
from checker import ObjectSystem

class Hall:
    def __init__(self):
        self.free, self.lock = 1, threading.Lock()

    {request}

    def sell(self):
        if self.free > 0:
            with self.lock:
                self.free -= {sold}

def seats(nodes):
    assert nodes["hall"].free >= 0, "overbooked"

system = ObjectSystem(["hall"], lambda name, node: Hall(), events={{"request": Hall.request}}, {options})
"""
IN_LIBRARY = "def request(self): spawning.spawn(self.sell)"
IN_TASK = f"async {IN_LIBRARY}"
REQUESTS = {
    "library": IN_LIBRARY,
    "task": IN_TASK,
    "getattr": "def request(self): getattr(threading, 'thread'.title())(target=self.sell).start()",
    "import": "def request(self): __import__('LATER'.lower()).spawn(self.sell)",
    "low_level": "def request(self): _thread.start_new_thread(self.sell, ())",
    "callback": "def request(self): import asyncio; asyncio.get_running_loop().call_soon(spawning.spawn, self.sell)",
    "own_loop": "def request(self): import asyncio; asyncio.run(asyncio.sleep(0)); spawning.spawn(self.sell)",
}
STORE = """
import threading, time
from checker import ObjectSystem

def start(data, request):
    threading.Thread(target=serve, args=(data, request)).start()

def serve(data, request):
    time.sleep(1)
    request.ok(data.get(*request.args) if request.name == "get" else {put})

system = ObjectSystem(["store"], lambda name, node: dict())
"""
RAFT = """
import spawning
from checker import RaftAdapter
from examples import small_raft

class Server(small_raft.Server):
    def save(self):
        super().save()
        if self.term >= {term}:
            spawning.spawn(list)

    def is_majority(self, count):
        return count >= {quorum}

raft = RaftAdapter(lambda names: small_raft.cluster(names, Server), server=small_raft.server)
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    installed = tmp_path / "site-packages"
    installed.mkdir()
    for name in ("spawning", "later"):
        (installed / f"{name}.py").write_text(LIBRARY)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(installed)
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([str(installed), str(Path(__file__).parents[6])]))
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    monkeypatch.setenv(GRANTS_VARIABLE, "")
    with importing_from((tmp_path,)):
        yield
    for name in ("spawning", "later"):
        sys.modules.pop(name, None)


def app_of(text):
    Path("app.py").write_text(text)
    return import_module("app")


def hall(request=IN_LIBRARY, *, is_fixed=False, options=""):
    return HALL.format(request=request, sold="self.free > 0" if is_fixed else 1, options=options)


def command(line):
    program, *words = line.split()
    done = subprocess.run(
        [Path(sys.executable).with_name(program), *words], capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("is_fixed", [False, True])
@pytest.mark.parametrize("way", REQUESTS)
def test_an_exhaustive_search_tells_a_race_from_its_fix(way, is_fixed):
    app = app_of(hall(REQUESTS[way], is_fixed=is_fixed))
    assert not app.system.has_threads

    report = check(app.system, properties=iter([app.seats]), bounds=TWO, strategy=Full())

    assert [found.property for found in report.violations] == ([] if is_fixed else ["seats"])
    assert app.system.has_threads


@pytest.mark.parametrize("loop", ["queue.Queue().get", "lambda: [time.sleep(1) for _ in iter(int, 1)]"])
def test_a_loop_that_an_event_gives_to_a_pool_gets_a_thread(loop):
    app_of(hall(f"def request(self): futures.ThreadPoolExecutor().submit({loop}); self.sell()"))

    check_scenario("scenario: a loop\nsystem: app.py:system\n\nrequest hall\nexpect hall.free == 0\n", beside="app.py")


@pytest.mark.parametrize(("sales", "verdict"), [(1, "pass"), (2, "fail")])
def test_each_run_has_its_own_global_worker_of_a_library(sales, verdict):
    app = app_of(hall("def request(self): spawning.defer(lambda: setattr(self, 'free', self.free - 1))"))

    report = check(app.system, properties=[app.seats], bounds=Bounds({"request": sales}), strategy=Full())

    assert (report.verdict, {found.property for found in report.violations} - {"seats"}) == (verdict, set())
    assert (app.spawning.worker, app.spawning.jobs.qsize()) == (None, 0)


def test_the_second_process_gets_threads_too(monkeypatch):
    monkeypatch.delenv("RAFTFRAME_SECOND_PROCESS", raising=False)
    Path("app.py").write_text(hall())

    code, text = command("raftframe check --system app.py:system --bound request=1 --test-every-step")

    assert (code, "other process" in " ".join(text.split())) == (0, False), text


def test_a_library_may_use_blocking_sockets():
    app = app_of(hall("def request(self): self.free -= len(spawning.echo(b'ab'))"))

    (found,) = check(app.system, properties=[app.seats], bounds=Bounds({"request": 1})).violations

    assert found.property == "seats"


def test_the_search_has_the_states_of_one_that_began_with_threads():
    app = app_of(hall())
    twin = app.ObjectSystem(["hall"], lambda *_: app.Hall(), events={"request": app.Hall.request}, interleave="locks")
    bounds = Bounds({**TWO.budgets, "preemptions": 0})

    late, early = (check(system, bounds=bounds, strategy=Full()) for system in (app.system, twin))

    assert (late.states, late.transitions) == (early.states, early.transitions)


def test_a_system_whose_thread_never_starts_keeps_its_events():
    system = app_of(hall("def request(self): self.free > 1 and spawning.spawn(self.sell) or None")).system

    assert (check(system, bounds=TWO).verdict, system.has_threads) == ("pass", False)


@pytest.mark.parametrize("options", [{}, {"weights": {"loop_turn": 2}}])
@pytest.mark.parametrize(("put", "verdict"), [("data.update([request.args])", "pass"), ("None", "fail")])
def test_the_start_of_a_service_runs_a_thread(put, verdict, options):
    app = app_of(STORE.format(put=put))
    service = Service(app.system, KeyValue(["get", "put"]), start=app.start, faults_at=[], **options)

    assert check(service, strategy=Unbounded(runs=5, workers=1)).verdict == verdict


def test_bounds_may_name_the_timers_of_such_a_thread():
    app = app_of(hall("def request(self): spawning.spawn(time.sleep, 1)", options="timer_budget='naps'"))

    assert check(app.system, bounds=Bounds({"request": 1, "naps": 1}), strategy=Full()).events["timer"]


@pytest.mark.parametrize(("term", "quorum", "verdict"), [(1, 2, "unknown"), (4, 2, "unknown"), (1, 1, "fail")])
def test_an_adapted_raft_starts_a_thread_in_any_term(term, quorum, verdict):
    raft = app_of(RAFT.format(term=term, quorum=quorum)).raft

    report = check(raft, bounds=Bounds({"restarts": 0}), strategy=Unbounded(runs=4, recovery=False))

    assert (report.verdict, raft.has_threads) == (verdict, True)
    assert ("of the core have run" in str(report)) == (verdict == "unknown")  # only more runs are missing for a pass


@pytest.mark.parametrize("lines", ["expect hall.free == 1", "timer hall\nexpect hall.free == 0"])
def test_a_scenario_has_the_timer_of_such_a_thread(lines):
    app_of(hall("def request(self): spawning.spawn(lambda: (time.sleep(1), self.sell()))"))

    check_scenario(f"scenario: a sale\nsystem: app.py:system\n\nrequest hall\n{lines}\n", beside="app.py")


def test_a_saved_run_of_an_event_loop_may_preempt_such_a_thread():
    app_of(hall(IN_TASK))

    check_scenario("scenario: a sale\nsystem: app.py:system\n\npreempt hall\nrequest hall\n", beside="app.py")


def test_a_session_repeats_its_lines_with_threads():
    app_of(hall("def request(self): self.free += 1; self.free > 2 and spawning.spawn(self.sell)"))
    session = ScenarioSession.of_system("app.py:system")

    for line in ("request hall", "request hall", "expect hall.free == 2"):
        session.execute(line)

    assert not session.failures


def test_a_caller_that_holds_states_is_told_the_way_out():
    system = app_of(hall()).system

    with pytest.raises(UsageError, match=r'starts a thread.*interleave="locks"'):
        system.step("hall", system.initial("hall"), Local("request"))
    with pytest.raises(UsageError, match=r'starts a thread.*interleave="locks"'):
        check(system, bounds=TWO, initial=make_state(system))


def test_the_way_out_works_for_a_caller_that_holds_states():
    app = app_of(hall(options='interleave="locks"'))

    steps = app.system.step("hall", app.system.initial("hall"), Local("request"))
    report = check(app.system, properties=[app.seats], bounds=TWO, initial=make_state(app.system))

    assert 0 in [step.state.free for step in steps]
    assert [found.property for found in report.violations] == ["seats"]


def test_a_wrapper_that_would_never_resume_a_thread_is_refused():
    app = app_of(hall())

    class Wrapper:
        local_kinds = app.system.local_kinds

        def __getattr__(self, name):
            return getattr(app.system, name)

    with pytest.raises(UsageError, match="has kept `local_kinds`"):
        check(Wrapper(), properties=[app.seats], bounds=TWO)


@pytest.mark.parametrize("way", ["library", "task"])
def test_saved_counterexamples_fail_in_a_fresh_process_until_the_fix(way):
    Path("app.py").write_text(hall(REQUESTS[way]))
    search = "raftframe check --system app.py:system --invariant app.py:seats --bound request=2"
    replays = ["raftframe run race.scenario", "raftframe replay race.json", "pytest -q test_race.py"]

    for line in (f"{search} --write race.scenario --trace race.json", f"{search} --write test_race.py", *replays):
        code, text = command(line)
        assert (code, "overbooked" in text, "no longer fits" in text) == (1, True, False), text
    Path("app.py").write_text(hall(REQUESTS[way], is_fixed=True))
    for line in replays:
        code, text = command(line)
        assert code == 0, text


def test_a_worker_may_be_the_first_to_start_a_thread():
    text = hall("def request(self): IS_WORKER and spawning.spawn(list)")
    app = app_of(f"{text}\nimport os\nIS_WORKER = os.getpid() != {os.getpid()}")

    report = check(app.system, strategy=Unbounded(runs=4, workers=2))

    assert (report.verdict, app.system.has_threads) == ("pass", True)
