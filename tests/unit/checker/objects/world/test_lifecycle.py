"""The rules of `checker/objects/world/lifecycle.py`, one case at a time. `tests/quality` has whole programs."""

import asyncio
import os
import queue
import sys
from contextlib import closing, nullcontext, suppress
from pathlib import Path

import pytest

from checker import Bounds, Deliver, Full, Local, ObjectSystem, Reduced, Unbounded, check
from checker.model.faults.write_faults import CRASHED_IN_WRITE, MESSAGES_ARRIVE
from checker.model.state_space import EventFilter, StateSpace
from checker.model.system import as_steps
from checker.objects.world.guard import GUARD
from checker.runs.run import Run
from checker.workloads import Service
from scenarios.runner import run_file
from tests.unit.checker.objects.runtimes.programs.launching import after, programs, write


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def store():
    os.write(os.open("log", os.O_WRONLY | os.O_CREAT), b"x")


def run(text, system):
    Path("a.scenario").write_text(f"scenario: a test\nsystem: {system}\nnetwork: tcp\n{text}\n")
    result = run_file("a.scenario")
    assert not result.errors, result.errors
    return result.instances[0]


# --- the end of a process ---------------------------------------------------------------------------------------------

REACTIONS = {
    "raise": "raise",
    "raise from": "raise RuntimeError('no disk') from error",
    "raise another": "raise RuntimeError('no disk')",
    "group": "raise ExceptionGroup('no disk', [error]) from None",
    "sys.exit": "sys.exit(74)",
    "os._exit": "os._exit(74)",
    "os.abort": "os.abort()",
    "misspelt": "error.mesage",
    "assertion": "assert not error",
    "cycle": "other = KeyError(); raise other from other",
    "mixed group": "raise ExceptionGroup('no disk', [error, KeyError()])",
}
BUGS = "misspelt", "assertion", "cycle", "mixed group"
PLACES = {
    "handler": "def go(_): work()",
    "coroutine": "async def go(_): work()",
    "handler beside threads": "def go(_): threading.Thread(target=int).start(); work()",
    "thread": "def go(_): threading.Thread(target=work).start()",
    "task": "async def main(): work()\nasync def go(_): asyncio.create_task(main())",
    "callback": "async def go(_): asyncio.get_running_loop().call_soon(work)",
}
SOURCE = """
import asyncio, os, sys, threading
def work():
    try:
        os.write(os.open("log", os.O_WRONLY | os.O_CREAT), b"x")
    except OSError as error:
        {}
{}
"""


def fate(system, event="go"):
    """Return what becomes of the process when a write of *event* fails."""
    try:
        step = as_steps(system.step("a", after(system, "fail write"), Local(event)))[0]
    except Exception:
        return "violation"
    return "restarts" if CRASHED_IN_WRITE in step.marks else "goes on"


def system_of(source, **named):
    write(source, "work.py")
    space = {"__name__": "work"}
    exec(compile(source, str(Path("work.py").resolve()), "exec"), space)
    return ObjectSystem(["a"], lambda *_: [], events={"go": space["go"]}, **named)


@pytest.mark.parametrize("reaction", REACTIONS)
@pytest.mark.parametrize("place", PLACES)
def test_a_failed_write_ends_the_process_only_by_an_exit_or_in_the_main_thread(place, reaction):
    system = system_of(SOURCE.format(REACTIONS[reaction], PLACES[place]))
    is_main = place not in ("thread", "task", "callback")
    is_exit = reaction.startswith("os.") or (reaction == "sys.exit" and place != "thread")

    assert fate(system) == ("violation" if reaction in BUGS else "restarts" if is_main or is_exit else "goes on")


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_handler_in_the_loop_of_a_program_counts_as_its_main_thread(kind):
    write("import asyncio\nasync def main(): await asyncio.Event().wait()\nasyncio.run(main())")

    async def in_task(_program):
        store()

    system = programs(names="a", events={"go": in_task if "async" in kind else lambda _: store()})

    assert fate(system) == "restarts"


def test_an_excepthook_can_stop_the_process_after_a_failed_write():
    hook = "threading.excepthook = lambda failure: os._exit(failure.exc_value.errno)"
    write(SOURCE.format("raise", f"{hook}\ndef go(): threading.Thread(target=work).start()\ninput()"))

    assert fate(programs(names="a", events={"go": lambda program: program.go()})) == "restarts"


class Deferring:
    has_failed = False

    def go(self):
        try:
            store()
        except OSError:
            self.has_failed = True

    def leave(self):
        sys.exit(74)

    def stumble(self):
        self.go()
        raise KeyError


@pytest.mark.parametrize(("earlier", "restarts"), [(("fail write", "go"), True), (("go",), False)])
def test_an_exit_in_a_later_step_is_deliberate_only_after_a_failed_write(earlier, restarts):
    events = {"go": Deferring.go, "leave": Deferring.leave}
    system = ObjectSystem(["a"], lambda *_: Deferring(), events=events)

    with nullcontext() if restarts else pytest.raises(SystemExit):
        assert CRASHED_IN_WRITE in system.step("a", after(system, *earlier), Local("leave")).marks


def test_another_exception_in_the_step_of_a_failed_write_is_a_violation():
    system = ObjectSystem(["a"], lambda *_: Deferring(), events={"go": Deferring.stumble})

    assert fate(system) == "violation"


# --- tasks ------------------------------------------------------------------------------------------------------------

TASKS = """
import asyncio, time
async def fail(): raise KeyError
async def ask(): return (await asyncio.wait([asyncio.create_task(fail())]))[0]
async def forget(): asyncio.create_task(fail()); await asyncio.sleep(1)
def read(done): return [task.exception() for task in done]
def main():
    try: {}
    except Exception: pass
"""
USES = {
    "read(asyncio.run(ask()))": "pass",
    "done = asyncio.run(ask()); time.sleep(1); read(done)": "pass",
    "asyncio.run(ask())": "fail",
    "done = asyncio.run(ask()); time.sleep(1)": "fail",
    "asyncio.run(forget())": "fail",
}


@pytest.mark.parametrize("use", USES)
@pytest.mark.parametrize("runtime", ["class", "threads", "program"])
def test_the_exception_of_a_task_counts_unless_the_caller_of_its_loop_reads_it(runtime, use):
    source = TASKS.format(use)
    if runtime == "program":
        write(f"{source}time.sleep(1)\nmain()")
        system = programs(names="a", events={"go": lambda _: False})
    else:
        system = system_of(f"{source}def go(_): main()", interleave="lines" if runtime == "threads" else "awaits")

    report = check(system, bounds=Bounds({"go": 1}))

    assert report.verdict == USES[use], report
    assert all("KeyError" in violation.reason for violation in report.violations)


# --- messages at a crash ----------------------------------------------------------------------------------------------


class Sender:
    """Sends a number in each event, and then writes. The receiver notes numbers and resets."""

    def __init__(self, _name, node):
        self.node, self.count, self.seen, self.has_stored = node, 0, (), Path("log").exists()

    def go(self):
        if self.node.name != "a" or self.has_stored:
            return False
        self.count += 1
        self.node.send("b", self.count)
        if self.count == 2:
            store()
        return None

    def on_message(self, _sender, number):
        self.seen += (number,)

    def on_disconnect(self, _peer):
        self.seen += ("reset",)


senders = ObjectSystem(
    ["a", "b"],
    Sender,
    Sender.on_message,
    on_disconnect=Sender.on_disconnect,
    events={"go": Sender.go},
)


@pytest.mark.parametrize("strategy", [Full(), Reduced(()), Unbounded(runs=400, workers=1)], ids=type)
def test_messages_that_outlast_a_crash_have_no_hole_and_precede_the_reset(strategy):
    def record(nodes):
        seen.add(nodes["b"].seen)
        return True

    seen = set()
    others = {"disconnects": 0} | {kind.budget: 0 for kind in senders.local_kinds if kind.budget}

    check(senders, properties=[record], network="tcp", bounds=Bounds(others | {"go": 2, "tears": 1}), strategy=strategy)

    assert {one for one in seen if "reset" in one} == {("reset",), (1, "reset"), (1, 2, "reset")}


def test_the_kernels_carry_final_messages_as_the_reference_does():
    allow = EventFilter(local={(kind, "a") for kind in ("go", "crash after write 1", "restart")})
    bounds = Bounds({"go": 2, "tears": 1, "restarts": 1, "disconnects": 1})
    space = StateSpace(system=senders, bounds=bounds, network="tcp", allow=allow)
    found = [space.initial()]
    known = set(found)
    for state in found:
        new = {transition.state for transition in space.transitions(state)} - known
        known |= new
        found += new

    assert check(senders, network="tcp", bounds=bounds, allow=allow, strategy=Full()).states == len(known)


@pytest.mark.parametrize(("choice", "seen"), [("", "[reset]"), (" (its last messages arrive)", "[1, 2, reset]")])
def test_a_scenario_lets_the_last_messages_arrive_only_on_request_and_a_second_crash_spares_them(choice, seen):
    text = f"go a\ncrash after write 1 at a\ngo a{choice}\nrestart a\nsettle\nexpect b.seen == {seen}"

    result = run(text, f"{__name__}:senders")

    assert result.verdict == "pass", result.failure_texts()


@pytest.mark.parametrize("seen", ["[reset]", "[1, 2, reset]"])
def test_a_sweep_tries_both_fates_of_the_last_messages(seen):
    text = f"go a\nsweep crash a\n  go a\nrestart a\nsettle\nexpect b.seen != {seen}"

    assert run(text, f"{__name__}:senders").cause.check == "expect"


# --- recovery ---------------------------------------------------------------------------------------------------------

ONCE = "import os\nis_second = os.path.exists('ran')\nopen('ran', 'w').close()\ninput()\n"


def is_second_process(nodes):
    return nodes["a"].program.is_second


class Host:
    def __init__(self, _name, node):
        self.node, self.program = node, node.run_program("main.py")

    def end(self):
        self.node.write_stdin("\n")


hosted = Service(ObjectSystem(["a"], Host, events={"end": Host.end}), recovered=is_second_process, timers=[])


@pytest.mark.parametrize(("lines", "verdict"), [("end a\n", "pass"), ("", "fail")])
def test_recovery_starts_only_a_program_that_has_exited(lines, verdict):
    write(ONCE)

    assert run(f"{lines}recovers", f"{__name__}:hosted").verdict == verdict


# --- waits without threads --------------------------------------------------------------------------------------------


class Waiter:
    def __init__(self, items):
        self.items = items

    def take(self):
        self.items.get()

    def on_message(self, _sender, item):
        self.items.put(item)


@pytest.mark.parametrize("kind", [queue.Queue, queue.SimpleQueue])
def test_a_handler_that_waits_for_a_queue_is_told_how_to_get_threads(kind, monkeypatch):
    def make(_name, _node):
        return Waiter(kind())

    plain = ObjectSystem(["a"], make, Waiter.on_message, events={"take": Waiter.take})
    threaded = ObjectSystem(["a"], make, Waiter.on_message, events={"take": Waiter.take}, interleave="locks")

    assert threaded.step("a", after(threaded, "take"), Deliver("a", 1))
    monkeypatch.setattr(GUARD, "limit_s", 0.3)
    assert 'interleave="locks"' in check(plain, bounds=Bounds({"take": 1})).violations[0].reason


# --- scenarios on streams ---------------------------------------------------------------------------------------------


class Asker:
    """Node a asks, and node b answers. A seed may leave the answer unread, or pause the loop behind it."""

    answer = ""

    async def ask(self):
        with suppress(OSError):
            reader, writer = await asyncio.open_connection("b", 7000)
            with closing(writer):
                answer = await reader.read(9)
                await asyncio.sleep(0)
                self.answer = answer.decode()


def answer_at_once(_reader, writer):
    writer.write(b"yes")
    writer.close()


async def make_asker(name, _node):
    if name == "b":
        await asyncio.start_server(answer_at_once, "0.0.0.0", 7000)
    return Asker()


askers = ObjectSystem(["a", "b"], make_asker, events={"ask": Asker.ask})
ANSWERED = 'expect a.answer == "yes"'


@pytest.mark.parametrize("lines", ["ask a\nsettle", "ask a\nsettle\ntry loop_turn b\nrestart b\nsettle"])
def test_no_seed_leaves_data_unread_after_settle_or_before_a_reset(lines):
    results = [run(f"seed: {seed}\n{lines}\n{ANSWERED}", f"{__name__}:askers") for seed in range(6)]

    assert [result.verdict for result in results] == ["pass"] * 6, [one.failure_texts() for one in results]


def test_settle_leaves_data_unread_that_a_line_has_delayed():
    delayed = "ask a\ndeliver a -> b\ndeliver accept\ndeliver b -> a (not read yet)"

    result = run(f'{delayed}\nsettle\nexpect a.answer == ""', f"{__name__}:askers")

    assert result.verdict == "pass", result.failure_texts()


def test_settle_keeps_its_steps_in_a_file_that_takes_the_turns_itself():
    def verdict(seed):
        head = f"scenario: a test\nsystem: {__name__}:askers\nnetwork: tcp\nseed: {seed}"
        Path("a.scenario").write_text(f"{head}\nask a\nsettle\ntry loop_turn b\n{ANSWERED}\n")
        return run_file("a.scenario").instances[0].verdict

    assert "fail" in map(verdict, range(6))


@pytest.mark.parametrize("line", ["", "settle"])
def test_an_old_reset_refuses_no_new_connection(line):
    result = run(f"restart b\n{line}\nask a\nsettle\n{ANSWERED}", f"{__name__}:askers")

    assert result.verdict == "pass"


def test_random_runs_let_the_last_messages_of_most_crashes_arrive():
    run = Run.of(senders, network="tcp")
    run.choice_rate = 1e-9

    for kind in ("go", "crash after write 1", "go"):
        run.fire(0, kind)

    run.nodes.close()
    assert run.moves[-1].choice == MESSAGES_ARRIVE
