"""`sys.exit` in the handlers of a node, without a disk fault."""

import asyncio
import queue
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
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
