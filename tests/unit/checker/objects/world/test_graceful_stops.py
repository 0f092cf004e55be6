"""The event `sigterm` runs a node's handler and its exit functions, and the node restarts when it has exited."""

import asyncio
import atexit
import gc
import logging.handlers
import signal
import sys
import threading
import time
from pathlib import Path

import aiohttp.web  # noqa: F401  # If a program is the first to import it, later searches misread asyncio streams.
import pytest

from checker import Bounds, Local, ObjectSystem, Unbounded, UsageError, check
from checker.model.late_threads import GRANTS_VARIABLE
from checker.objects.steps.grace_periods import GRACE_GAP
from checker.objects.world.signals import SIGTERM_GAP
from checker.runs.run import Run
from checker.views.text import render_text
from checker.workloads import Service
from scenarios.runner import run_file

START = """
import asyncio, atexit, os, signal, sys, threading, time
from signal import SIGTERM
earlier = open("log").read() if os.path.exists("log") else ""
def note(text): os.write(os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND), f"{text} ".encode())
def on(act): signal.signal(SIGTERM, lambda *_: (note("handler"), act()))
atexit.register(note, "atexit")
done = threading.Event()
"""
TASK = """async def main():
 stop = asyncio.Queue(); on(lambda: asyncio.create_task(stop.put(0))); {}
 await stop.get(); note('drained')
asyncio.run(main())"""
SERVERS = {
    "aiohttp": """from aiohttp import web
async def cleanup(_app): note('cleanup')
app = web.Application(); app.on_cleanup.append(cleanup); web.run_app(app, port=8000)""",
    "uvicorn": """import uvicorn
async def app(_scope, receive, send):
 await receive(); await send({'type': 'lifespan.startup.complete'})
 await receive(); note('cleanup'); await send({'type': 'lifespan.shutdown.complete'})
uvicorn.run(app, port=8000, http='h11')""",
}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def simulated_log(text):
    """Return the log that the next process finds after a graceful stop."""
    Path("main.py").write_text(START + text)
    run = Run.of(ObjectSystem(["a"], lambda _name, node: node.run_program("main.py")), network="tcp")
    try:
        assert run.fire(0, "sigterm")
        run.settle(20, work=lambda: run.fire(0, "timer"), until=lambda: bool(run.states[0].earlier))
        return run.states[0].earlier
    finally:
        run.nodes.close()


def test_a_task_of_the_handler_runs_when_the_loop_wakes():
    timer = "asyncio.get_running_loop().call_later(1, bool)"

    assert simulated_log(TASK.format(timer)).strip() == "handler drained atexit"


def test_a_task_of_the_handler_does_not_wake_the_loop():
    (violation,) = check(program(TASK.format("")), bounds=Bounds({"graceful_stops": 1})).violations

    assert "a does not exit within 30 s" in violation.reason


def test_uvicorn_serves_without_its_reloader():
    pytest.importorskip("uvicorn")

    assert simulated_log(SERVERS["uvicorn"].replace("run(app,", "run('__main__:app', reload=True,")).startswith(
        "cleanup"
    )


@pytest.mark.parametrize("name", SERVERS)
def test_a_server_runs_its_cleanup(name):
    assert "cleanup" in simulated_log(SERVERS[name])


class Cache:
    """Saves its count only at the exit. The file `truth` shows what it has promised."""

    def __init__(self):
        self.count, truth = (int(Path(name).read_text()) for name in ("saved", "truth"))
        assert self.count == truth
        self.install()

    def install(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        atexit.register(self.save)

    def add(self):
        self.count += 1
        Path("truth").write_text(str(self.count))

    def save(self):
        Path("saved").write_text(str(self.count))


class Forgetful(Cache):
    def install(self):
        super().install()
        atexit.unregister(self.save)


class Threaded(Cache):
    def install(self):
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        done = threading.Event()
        saver = threading.Thread(target=lambda: done.wait() and self.save(), daemon=True)
        saver.start()
        atexit.register(saver.join)
        atexit.register(done.set)

    def add(self):
        pass


class Draining(Cache):
    def install(self):
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, loop.call_later, 1, loop.stop)
        atexit.register(self.save)


class SavesTooEarly(Cache):
    def install(self):
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, lambda: (self.save(), loop.call_later(1, loop.stop)))


class NeverExits(Cache):
    def install(self):
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "count", -1))

    def add(self):
        pass


def caches(kind, **named):
    files = {"saved": "0", "truth": "0"}
    return ObjectSystem(["a"], lambda *_: kind(), events={"add": kind.add}, files=files, **named)


@pytest.mark.parametrize(
    ("kind", "verdict"),
    [(Cache, "pass"), (Threaded, "pass"), (Draining, "pass"), (Forgetful, "fail"), (SavesTooEarly, "fail")],
)
def test_a_search_stops_a_node_among_its_other_events(kind, verdict):
    assert check(caches(kind), bounds=Bounds({"add": 1, "graceful_stops": 1})).verdict == verdict


def test_a_kill_can_cut_an_exit_function_short():
    assert check(caches(Cache), bounds=Bounds({"graceful_stops": 1, "tears": 1})).verdict == "fail"


def test_a_pass_warns_of_a_stop_that_never_ends():
    systems = caches(NeverExits), caches(Cache)

    reports = [check(system, bounds=Bounds({"graceful_stops": 1})) for system in systems]

    assert [report.verdict for report in reports] == ["pass", "pass"]
    assert ["a got SIGTERM, and did not exit" in (report.not_explored or "") for report in reports] == [True, False]


class Slow:
    def __init__(self, *_):
        signal.signal(signal.SIGTERM, lambda *_: self.stop())

    def stop(self):
        time.sleep(5)
        sys.exit()


def test_a_recovery_check_that_may_not_kill_waits_for_the_exit():
    header = f"scenario: stop\nsystem: {__name__}:slow\nbounds: restarts=0\n"
    Path("a.scenario").write_text(f"{header}sigterm a\nrecovers\n")

    result = run_file(Path("a.scenario"))

    assert (result.errors, result.exit_code) == ((), 0)


slow = Service(ObjectSystem(["a"], Slow, interleave="lines"), recovered=lambda _nodes: True)


class Waiter:
    def __init__(self, on_sigterm):
        self.lock, self.was_unwound = threading.RLock(), Path("unwound").exists()
        signal.signal(signal.SIGTERM, lambda *_: on_sigterm(self))

    def wait(self):
        try:
            with self.lock:
                threading.Event().wait()
        finally:
            Path("unwound").touch()


def waiters(on_sigterm):
    return ObjectSystem(["a"], lambda *_: Waiter(on_sigterm), events={"wait": Waiter.wait}, interleave="locks")


@pytest.mark.parametrize("on_sigterm", [lambda one: (one.lock.acquire(), sys.exit()), lambda _: sys.exit()])
def test_the_handler_runs_inside_a_waiting_one_and_unwinds_it(on_sigterm):
    assert waiters(on_sigterm).state_after("a", map(Local, ["wait", "sigterm"])).was_unwound


@pytest.mark.parametrize("named", [{}, {"without": ["graceful_stops"]}])
def test_a_report_warns_of_a_handler_that_no_event_can_run(named):
    system = caches(Cache, **named)

    has_event = any(kind.name == "sigterm" for kind in system.local_kinds)

    assert (has_event, SIGTERM_GAP in (system.not_explored() or "")) == (not named, bool(named))


def program(text, **named):
    Path("main.py").write_text(START + text)
    return ObjectSystem(["a"], lambda _name, node: node.run_program("main.py"), **named)


def test_a_search_reads_a_handler_that_waits_and_crashes_it():
    text = "def stop(_, frame):\n try: time.sleep(1)\n except BaseException: pass\n done.set()\n"
    system = program(f"{text}signal.signal(SIGTERM, stop)\ntry: done.wait()\nfinally: open('end', 'w').close()")

    report = check(system, bounds=Bounds({"graceful_stops": 1, "restarts": 1}))
    del system
    gc.collect()

    assert (report.verdict, Path("end").exists()) == ("pass", False)


def test_a_handler_that_needs_a_lock_of_the_main_thread_is_a_deadlock():
    system = program("lock = threading.Lock()\ndef stop():\n with lock: pass\non(stop)\nwith lock: done.wait()")

    (violation,) = check(system, bounds=Bounds({"graceful_stops": 1})).violations

    assert "DeadlockError" in violation.reason


@pytest.mark.parametrize(("thread", "log"), [("", "atexit "), ("threading.Thread(target=done.wait).start()", "")])
def test_a_program_that_dies_of_a_failed_write_runs_its_exit_functions_or_warns(thread, log):
    system = program(f"{thread}\ntime.sleep(1); note('work')")

    state = system.state_after("a", [Local("fail write 1"), Local("timer")])

    assert (state.earlier, "no run tried its atexit" in system.not_explored()) == (log, not log)


class Tidy(Cache):
    """Saves in the `finally` block of a task, after a pause."""

    def install(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        self.task = asyncio.create_task(self.work())

    async def work(self):
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(1)
            self.save()


@pytest.mark.parametrize("interleave", ["awaits", "locks"])
@pytest.mark.parametrize("kind", [Cache, Tidy, Draining])
def test_an_exit_saves_the_count_and_restarts_the_node(kind, interleave):
    async def make(*_):
        return kind()

    files = {"saved": "0", "truth": "0"}
    system = ObjectSystem(["a"], make, events={"add": kind.add}, files=files, interleave=interleave)

    state = system.state_after("a", map(Local, ["add", "sigterm", *["timer"] * (kind is not Cache)]))

    assert (state.count, system._has_exited(state)) == (1, False)


class Late:
    """Sets its handler only in an event."""

    is_broken = False

    def listen(self):
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "is_broken", True))


late = None  # a scenario finds its system by this name


@pytest.fixture
def late_system(monkeypatch):
    monkeypatch.setenv(GRANTS_VARIABLE, "")
    system = ObjectSystem(["a"], lambda *_: Late(), events={"listen": Late.listen})
    monkeypatch.setitem(globals(), "late", system)
    return system


def is_intact(nodes):
    return not nodes["a"].is_broken


@pytest.mark.parametrize(
    "search", [{"strategy": Unbounded(runs=60, workers=1)}, {"bounds": Bounds({"listen": 1, "graceful_stops": 1})}]
)
def test_a_search_sends_sigterm_to_a_handler_that_is_set_late(late_system, search):
    assert check(late_system, properties=[is_intact], **search).verdict == "fail"


@pytest.mark.usefixtures("late_system")
def test_a_scenario_sends_sigterm_to_a_handler_that_is_set_late():
    lines = "listen a\nsigterm a\nexpect a.is_broken == true"
    Path("a.scenario").write_text(f"scenario: late\nsystem: {__name__}:late\n{lines}\n")

    result = run_file(Path("a.scenario"))

    assert not (result.errors or result.instances[0].failures)


@pytest.mark.parametrize(
    ("act", "named", "verdict"),
    [
        ("done.wait", {}, "fail"),
        ("bool", {}, "fail"),
        ("lambda: (time.sleep(31), sys.exit())", {}, "fail"),
        ("lambda: [time.sleep(7) for _ in iter(int, 1)]", {}, "fail"),
        ("lambda: (time.sleep(29), sys.exit())", {}, "pass"),
        ("lambda: (time.sleep(31), sys.exit())", {"grace_period_s": 40}, "pass"),
        ("lambda: (time.sleep(2), sys.exit())", {"grace_period_s": 1}, "fail"),
    ],
)
def test_a_process_that_is_alone_must_exit_within_its_grace_period(act, named, verdict):
    system = program(f"on({act}); done.wait()", interleave="none", **named)

    report = check(system, bounds=Bounds({"graceful_stops": 1}))

    assert report.verdict == verdict
    assert all("does not exit within" in one.reason for one in report.violations)


def test_time_that_passes_without_the_process_is_no_part_of_its_grace_period():
    system = program("on(lambda: (time.sleep(1), sys.exit())); done.wait()")

    state = system.state_after("a", map(Local, ["sigterm", "elapse 60000ms", "timer"]))

    assert state.earlier == "handler atexit "


class Leaver:
    """Says goodbye to its peer, and exits after the answer and a pause."""

    def __init__(self, node, pause_s):
        self.node, self.pause_s = node, pause_s
        signal.signal(signal.SIGTERM, lambda *_: node.send("b", "bye"))

    async def on_message(self, sender, message):
        if message == "bye":
            self.node.send(sender, "ok")
        else:
            await asyncio.sleep(self.pause_s)
            sys.exit()


def leavers(pause_s):
    return ObjectSystem(["a", "b"], lambda _, node: Leaver(node, pause_s), Leaver.on_message)


punctual, tardy = (Service(leavers(pause_s), faults_at=["a"]) for pause_s in (29, 31))


@pytest.mark.parametrize("name", ["punctual", "tardy"])
def test_a_recovery_check_waits_one_grace_period(name):
    Path("a.scenario").write_text(f"scenario: stop\nsystem: {__name__}:{name}\nsigterm a\nrecovers\n")

    failures = run_file(Path("a.scenario")).instances[0].failures

    assert ["a does not exit within 30 s" in str(one) for one in failures] == [True] * (name == "tardy")


def test_random_runs_of_a_service_find_a_stop_that_never_ends():
    report = check(Service(caches(NeverExits)), strategy=Unbounded(runs=60, workers=1))

    assert "a does not exit within 30 s" in str(report)


def test_random_runs_without_graceful_stops_miss_a_stop_that_never_ends():
    service = Service(caches(NeverExits), without=["graceful_stops"])

    assert check(service, strategy=Unbounded(runs=60, workers=1)).verdict == "pass"


def test_a_search_without_a_recovery_check_says_that_a_node_with_peers_had_no_deadline():
    system = leavers(31)

    report = check(system, bounds=Bounds({"graceful_stops": 1}))

    assert (report.verdict, GRACE_GAP in system.not_explored()) == ("pass", True)


@pytest.mark.parametrize("seconds", [0, -1, "30", float("inf")])
def test_a_grace_period_is_a_positive_number(seconds):
    with pytest.raises(UsageError, match="grace_period_s is"):
        caches(Cache, grace_period_s=seconds)


def test_the_real_process_never_flushes_a_log_handler_of_a_node():
    system = program("import logging.handlers\nheld = logging.handlers.MemoryHandler(9); done.wait()")

    state = system.initial("a")

    assert not any(isinstance(one(), logging.handlers.MemoryHandler) for one in logging._handlerList), state


def test_a_trace_shows_a_graceful_stop_as_no_crash(monkeypatch):
    monkeypatch.setitem(globals(), "late", caches(Cache))
    Path("a.scenario").write_text(f"scenario: stop\nsystem: {__name__}:late\nsigterm a\n")

    text = render_text(run_file(Path("a.scenario")).instances[0].make_trace())

    assert "exited, and restarted" in text and "crashed_in_write" not in text
