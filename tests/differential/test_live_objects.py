"""Live objects answer as `System.step` does: random runs are taken by both, and compared after each event."""

from __future__ import annotations

import asyncio
import gc
import random
from contextlib import closing, suppress
from importlib import import_module

import pytest

from checker import Local, ObjectSystem, Step
from checker.engine.garbage import FREEZER
from checker.model.lanes import shared_nodes
from checker.model.live import SteppedNodes
from checker.objects.memory.variables import Variables
from checker.objects.runtimes.aio.event_loop import VirtualLoop
from checker.objects.steps.live import LiveNode
from tests.unit.checker.objects import services
from tests.unit.checker.objects.busy import Busy
from tests.unit.checker.objects.runtimes.aio.accounts import WAITS, Account
from tests.unit.checker.objects.scribbler import random_system

from .idiom_subjects import ALLOWS_CLEANUP, IDIOMS, QUICK, Subject
from .live_comparison import Run, compare, outcome


def idiom_system(idiom):
    return ObjectSystem(
        ["a", "b"], lambda _name, _node: Subject(idiom), events={"add": Subject.add, "look": Subject.look}
    )


def compare_idiom(name):
    """The garbage collector runs between all steps, so a finalizer that is not held back would run there."""
    system = idiom_system(IDIOMS[name])
    seen = []
    for nodes in (shared_nodes(system), SteppedNodes(system)):
        numbers = random.Random(0)
        seen.append([])
        with closing(nodes):
            for place in range(40):
                for run in (0, 1) if place % 20 == 0 else ():
                    nodes.begin(run)
                kind = numbers.choice(["add", "add", "add", "look", "look", "restart"])
                run = numbers.randrange(2)
                (step,) = nodes.take([(run, numbers.choice("ab"), Local(kind), "")])
                if isinstance(step, IndexError | ValueError):  # some idioms can add only twice
                    step = Step(nodes.begin(run)["a"])
                seen[-1].append(step.state.seen)
                gc.collect(1)

    assert seen[0] == seen[1]


@pytest.mark.parametrize("name", QUICK)
def test_an_idiom_counts_the_same(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    compare_idiom(name)

    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("name", [*QUICK, "weak_reference_with_a_callback", "finalize", "destructor"])
def test_an_idiom_counts_the_same_among_frozen_objects(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    gc.unfreeze()

    with FREEZER.sampling():
        compare_idiom(name)

    gc.collect()
    assert not list(tmp_path.iterdir())


@ALLOWS_CLEANUP
@pytest.mark.parametrize("name", IDIOMS)
def test_each_idiom_counts_the_same(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    compare_idiom(name)
    gc.collect()

    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("seed", range(3))
def test_a_random_class(seed):
    compare(random_system(seed))


def busy_system(seed):
    numbers = random.Random(seed)
    program = [[numbers.randrange(99) for _ in range(3)] for _ in range(3)]
    return ObjectSystem(
        ("a",),
        lambda _name, node: Busy(node, program),
        on_message=Busy.on_message,
        events={"go": Busy.go},
        timers=numbers.choice(["in order", "any order"]),
        interleave=numbers.choice(["awaits", "awaits", "all"]),
    )


def test_a_random_service():
    compare(busy_system(0), length=8)


@pytest.mark.parametrize("seed", range(1, 12))
def test_more_random_services(seed):
    compare(busy_system(seed), length=12, rounds=2)


@pytest.mark.parametrize("name", ["Workshop", "AskingWithWaitFor", "Tidying", "Failing", "Greeting"])
def test_a_service(name):
    compare(services.system_of(getattr(services, name), "a", "b"), length=12)


@pytest.mark.parametrize("wait", sorted(WAITS.keys() - {"no wait"}))
def test_another_event_comes_during_each_kind_of_wait(wait):
    system = ObjectSystem(["it"], lambda _name, _node: Account(wait, 99), events={"go": Account.go})

    choices = compare(system, length=8)

    assert any("pauses" in choice or "waits" in choice for choice in choices)


class Collector:
    """Takes whatever bytes its stream has."""

    def __init__(self):
        self.pieces, self.writer = [], None

    async def start(self):
        await asyncio.start_server(self.serve, port=1)
        return self

    async def serve(self, reader, _writer):
        while data := await reader.read(100):
            self.pieces.append(data)

    async def write(self):
        if self.writer is None:
            _, self.writer = await asyncio.open_connection("a", 1)
        self.writer.write(b"x")


def test_data_for_a_reader_of_any_bytes_is_delayed():
    system = ObjectSystem(["a"], lambda _name, _node: Collector().start(), events={"write": Collector.write})

    assert "not read yet" in compare(system, length=14, rounds=2)


class Echo:
    """Opens a connection for each request, and closes it after the response."""

    def __init__(self):
        self.lines, self.lock = [], asyncio.Lock()

    async def start(self):
        await asyncio.start_server(self.serve, port=1)
        return self

    async def serve(self, reader, writer):
        with closing(writer), suppress(OSError):
            async with self.lock:
                writer.write(await reader.readline())
                await asyncio.sleep(0)

    async def ask(self):
        with suppress(OSError):
            reader, writer = await asyncio.open_connection("a", 1)
            with closing(writer):
                writer.write(b"x\n")
                self.lines.append(await reader.readline())


def live_outcomes(system):
    """Return the steps of a run in which most have their plain outcome, and the gaps that they leave."""
    run, outcomes = Run(system, 0), []
    with closing(system.live()) as nodes:
        nodes.begin(0)
        for number in range(400):
            actor, event = run.next_event()
            if type(event) is Local and event.kind != "loop_turn" and number % 4:
                continue
            (answer,) = nodes.take([(0, actor, event, "" if number % 5 else run.numbers)])
            outcomes.append(outcome(system, answer))
            if isinstance(answer, Step):
                run.send(actor, answer)
    return outcomes, system.not_explored()


def echoes_beside_threads():
    return ObjectSystem(["a", "b"], lambda _name, _node: Echo().start(), events={"ask": Echo.ask}, interleave="locks")


def echoes():
    return ObjectSystem(["a", "b"], lambda _name, _node: Echo().start(), events={"ask": Echo.ask})


@pytest.mark.parametrize(
    ("make", "owner", "name", "twin"),
    [
        (echoes, LiveNode, "_take_last_segment", lambda *_: False),
        (echoes_beside_threads, LiveNode, "_take_last_segment", lambda *_: False),
        (echoes, VirtualLoop, "_runs_through", lambda _: False),
        (lambda: example("small_raft:raft"), LiveNode, "_call_handler", lambda node, event: node._step(event, event)),
        (lambda: example("small_raft:raft"), Variables, "is_untouched", lambda _: False),
    ],
)
def test_a_shortcut_takes_the_steps_of_its_slow_twin(make, owner, name, twin, monkeypatch):
    shortcut, results = getattr(owner, name), []
    monkeypatch.setattr(owner, name, lambda *given: results.append(shortcut(*given)) or results[-1])
    fast = live_outcomes(make())
    monkeypatch.setattr(owner, name, twin)

    assert any(results)
    assert fast == live_outcomes(make())


class Drawing:
    def __init__(self):
        self.number = random.randint(1, 2)


def test_a_start_varies_the_draws_of_make():
    system = ObjectSystem(["a", "b"], lambda _name, _node: Drawing(), events={"look": lambda _: None})

    assert "random draw 1 gives 1" in compare(system, length=4, rounds=4)


def example(place):
    module, _, name = place.partition(":")
    system = getattr(import_module(f"examples.{module}"), name)
    return system if isinstance(system, ObjectSystem) else system.system


@pytest.mark.parametrize("place", ["mutex:mutexes", "small_raft:raft", "async_lock:mended_locks"])
def test_an_example(place):
    compare(example(place))


@pytest.mark.parametrize(
    ("place", "library"),
    [
        ("small_raft:careless", "json"),
        ("async_lock:locks", "asyncio"),
        ("http_payments:payments", "aiohttp"),
        ("pysyncobj.store:stores", "pysyncobj"),
    ],
)
def test_long_runs_of_an_example(place, library):
    pytest.importorskip(library)

    compare(example(place), length=40, rounds=3)


def test_services_on_libraries():
    for name in ("aiohttp", "httpx", "kademlia", "starlette", "uvicorn", "websockets"):
        pytest.importorskip(name)
    from tests.unit.checker.objects.web_services import PAIRS, locks

    for pair in PAIRS:
        compare(locks(pair, is_broken=False), length=14)
