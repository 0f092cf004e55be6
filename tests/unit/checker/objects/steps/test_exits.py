"""`sys.exit` in the handlers of a node, without a disk fault."""

import asyncio
import atexit
import json
import logging.handlers
import os
import queue
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.pool import ThreadPool
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker import Bounds, Deliver, Local, ObjectSystem, Unbounded, check
from checker.model.system import as_steps
from scenarios.runner import run_file


class Worker:
    def __init__(self, code):
        self.code, self.has_left, self.log = code, False, Path("log").open("a")  # noqa: SIM115  # the exit flushes it
        self.found = Path("log").read_text()

    def work(self):
        assert not self.has_left

    def leave(self, *_message):
        self.has_left = True
        self.log.write("left")
        sys.exit(self.code)


async def in_coroutine(worker):
    worker.leave()


async def in_task(worker):
    await asyncio.create_task(in_coroutine(worker))


async def in_timer(worker):
    asyncio.get_running_loop().call_later(1, worker.leave)
    asyncio.get_running_loop().call_later(2, worker.work)


def beside_a_daemon(worker):
    timer = threading.Timer(1, worker.work)
    timer.daemon = True
    timer.start()
    worker.leave()


def system_of(stop, code=0, interleave="awaits"):
    events = {"stop": stop, "work": Worker.work}
    return ObjectSystem(["a"], lambda *_: Worker(code), on_message=Worker.leave, events=events, interleave=interleave)


def after(system, *events):
    state = system.initial("a")
    for event in events:
        steps = as_steps(system.step("a", state, Local(event) if isinstance(event, str) else event))
        state = steps[0].state if steps else state
    return state


HANDLERS = [
    *((stop, mode) for stop in (Worker.leave, in_coroutine, in_task, in_timer) for mode in ("awaits", "locks")),
    (beside_a_daemon, "locks"),
]


@pytest.mark.parametrize(("stop", "interleave"), HANDLERS)
def test_an_exit_with_zero_flushes_files_and_leaves_the_node_down_until_a_restart(stop, interleave):
    system = system_of(stop, interleave=interleave)

    down, up = after(system, "stop", "timer"), after(system, "stop", "timer", "restart")

    assert down.has_left
    assert not any(system.step("a", down, Local(kind)) for kind in ("work", "timer", "loop_turn"))
    assert up.found == "left"
    assert system.step("a", up, Local("work"))


def test_a_node_that_is_down_loses_its_messages():
    assert after(system_of(Worker.leave, None), Deliver("a", 1), Deliver("a", 2), "restart").found == "left"


@pytest.mark.parametrize("is_random", [False, True])
@pytest.mark.parametrize(
    ("stop", "interleave", "code"),
    [
        *((*handler, 0) for handler in HANDLERS[:-1]),
        (Worker.leave, "awaits", 3),
        (Worker.leave, "locks", ""),
        (in_timer, "awaits", "no disk"),
    ],
)
def test_a_search_reports_only_an_exit_with_another_code(stop, interleave, code, is_random):
    runs = Unbounded(runs=3 if code == 0 else 300, workers=1)
    search = {"strategy": runs} if is_random else {"bounds": Bounds({"stop": 1, "restarts": 1})}

    report = check(system_of(stop, code, interleave), **search)

    assert report.verdict == ("pass" if code == 0 else "fail")
    assert all("raised SystemExit" in one.reason and "test_exits.py:" in one.reason for one in report.violations)


def note(text):
    with Path("notes").open("a") as file:
        file.write(f"{text} ")


class Audit(logging.Handler):
    def emit(self, record):
        note(record.msg)


async def feed():
    try:
        yield
    finally:
        await asyncio.sleep(0)
        note("generator")


class Tidy:
    """Has each kind of cleanup that an exit runs."""

    def __init__(self, *_):
        self.found = Path("notes").read_text() if Path("notes").exists() else ""
        logging.getLogger("tidy").addHandler(logging.handlers.MemoryHandler(9, target=Audit()))
        logging.getLogger("tidy").propagate = False
        atexit.register(note, "atexit")

    async def stop(self):
        self.feed = feed()
        await anext(self.feed)
        logging.getLogger("tidy").warning("logging")
        sys.exit()

    def __del__(self):
        note("finalizer")


@pytest.mark.parametrize("named", [{}, {"interleave": "locks"}, {"without": ["graceful_stops"]}], ids=str)
def test_an_exit_runs_all_cleanup_in_the_order_of_python(named):
    system = ObjectSystem(["a"], Tidy, events={"stop": Tidy.stop}, **named)

    assert after(system, "stop", "restart").found == "generator atexit logging finalizer "


class Appender:
    def __init__(self, on_short_write):
        self.on_short_write, self.log = on_short_write, os.open("log", os.O_WRONLY | os.O_CREAT)
        self.has_stopped = Path("notes").exists()
        atexit.register(note, "atexit")

    def append(self):
        if os.write(self.log, b"record") < 6:
            if self.on_short_write is None:
                raise queue.Full
            self.on_short_write()


def stop_with_os_error():
    raise OSError("short write")


def after_short_write(react):
    system = ObjectSystem(["a"], lambda *_: Appender(react), events={"append": Appender.append})
    return after(system, "shorten failed writes", "fail write", "append")


@pytest.mark.parametrize("react", [None, stop_with_os_error])
def test_a_node_may_stop_after_a_short_write(react):
    assert after_short_write(react).has_stopped


@pytest.mark.parametrize(("react", "error"), [(lambda: json.loads("{"), ValueError), (lambda: {}[1], KeyError)])
def test_a_short_write_excuses_no_accident(react, error):
    with pytest.raises(error):
        after_short_write(react)


class Signalled:
    def __init__(self, *_):
        self.seen = []
        for number in (signal.SIGUSR1, signal.SIGALRM):
            signal.signal(number, lambda number, _: self.seen.append(number))

    def ring(self):
        os.kill(os.getpid(), signal.SIGUSR1)
        signal.alarm(5)

    def work(self):
        with ThreadPool(1) as pool:
            self.seen += pool.map(abs, [-1])


@pytest.mark.parametrize("strategy", [None, Unbounded(runs=20, workers=1)], ids=["exhaustive", "random"])
@pytest.mark.parametrize(("event", "seen"), [("ring", [signal.SIGUSR1, signal.SIGALRM]), ("work", [1])])
def test_a_plain_class_gets_its_signals_and_a_thread_pool(event, seen, strategy):
    def verdict(invariant):
        system = ObjectSystem(["a"], Signalled, events={event: getattr(Signalled, event)}, without=["preemptions"])
        report = check(system, properties=[invariant], bounds=Bounds({event: 1}), strategy=strategy)
        return report.verdict, any("raised" in one.reason for one in report.violations)

    assert verdict(lambda nodes: nodes["a"].seen != seen) == ("fail", False)
    assert verdict(lambda nodes: len(nodes["a"].seen) <= len(seen)) == ("pass", False)


def in_timer_thread(_worker):
    threading.Timer(1, sys.exit).start()


def in_pool(_worker):
    assert type(ThreadPoolExecutor().submit(sys.exit).exception()) is SystemExit


@pytest.mark.parametrize("interleave", ["awaits", "locks"])
@pytest.mark.parametrize("stop", [in_timer_thread, in_pool])
def test_an_exit_in_a_thread_ends_only_that_thread(stop, interleave):
    system = system_of(stop, interleave=interleave)

    assert system.step("a", after(system, "stop", "timer"), Local("work"))


@pytest.mark.parametrize(("is_daemon", "found"), [(False, "left late"), (True, "left")])
def test_an_exit_waits_for_a_thread_unless_it_is_a_daemon(is_daemon, found):
    def stop(worker):
        timer = threading.Timer(1, worker.log.write, [" late"])
        timer.daemon = is_daemon
        timer.start()
        worker.leave()

    assert after(system_of(stop, interleave="locks"), "stop", "work", "timer", "restart").found == found


@pytest.mark.parametrize("interleave", ["awaits", "locks"])
def test_an_exit_cancels_the_tasks_and_reports_their_exceptions(interleave):
    async def background():
        try:
            await asyncio.sleep(9)
        finally:
            raise queue.Full

    async def stop(worker):
        worker.task = asyncio.create_task(background())
        await asyncio.sleep(0)
        worker.leave()

    with pytest.raises(queue.Full):
        after(system_of(stop, interleave=interleave), "stop")


def test_an_exit_in_a_handler_of_a_program_unwinds_its_main_thread(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("main.py").write_text(
        "import atexit\nseen = []\natexit.register(seen.append, 2)\ntry: input()\nfinally: seen += [1]"
    )
    system = ObjectSystem(["a"], lambda _, node: node.run_program("main.py"), events={"stop": lambda _: sys.exit()})

    assert list(after(system, "stop").seen) == [1, 2]


async def say_goodbye(reader, writer):
    writer.write(await reader.readline())
    sys.exit()


async def listen(_name, _node):
    await asyncio.start_server(say_goodbye, "0.0.0.0", 7)
    return SimpleNamespace(answer=None)


async def call(client):
    try:
        reader, writer = await asyncio.open_connection("b", 7)
    except ConnectionRefusedError:
        client.answer = "refused"
    else:
        writer.write(b"bye\n")
        client.answer = (await reader.read()).decode().strip()
        writer.close()


servers = ObjectSystem(["a", "b"], listen, events={"call": call})
threaded_servers = ObjectSystem(["a", "b"], listen, events={"call": call}, interleave="locks")


@pytest.mark.parametrize("name", ["servers", "threaded_servers"])
def test_an_exit_closes_connections_and_ports_in_a_scenario(name, tmp_path):
    ask, path = 'call a\nsettle\nexpect a.answer == "{}"\n'.format, tmp_path / "a.scenario"
    lines = f"{ask('bye')}{ask('refused')}restart b\nsettle\n{ask('bye')}"
    path.write_text(f"scenario: an exit\nsystem: {__name__}:{name}\nnetwork: tcp\n{lines}")

    result = run_file(path)

    assert not result.errors
    assert not result.instances[0].failures
