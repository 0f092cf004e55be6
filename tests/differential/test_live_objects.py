"""Live objects answer as `System.step` does: random runs are taken by both, and compared after each event."""

from __future__ import annotations

import asyncio
import gc
import random
import re
from contextlib import closing, suppress
from functools import partial
from importlib import import_module

import pytest
from attrs import evolve

from checker import Deliver, Disconnected, Local, ObjectSystem, Step
from checker.engine.garbage import FREEZER
from checker.model.lanes import shared_nodes
from checker.model.live import SteppedNodes
from checker.objects.ground.libraries import LIBRARIES
from checker.objects.memory.paths import contents
from checker.objects.memory.variables import Variables
from checker.objects.runtimes.aio.event_loop import VirtualLoop
from checker.objects.steps.live import LiveNode
from checker.objects.world.network.packets import Segment
from tests.unit.objects import services
from tests.unit.objects.busy import Busy
from tests.unit.objects.scribbler import random_system
from tests.unit.objects.test_interleaving import WAITS, Account

from .test_idioms import IDIOMS, QUICK, Subject

RARE = ("restart", "power_failure", "time_jump")


class Run:
    """The messages of one random run. Each channel keeps its order."""

    def __init__(self, system, seed):
        self.system, self.numbers = system, random.Random(seed)
        self.channels, self.count = {}, 0

    def next_event(self):
        numbers, actors = self.numbers, self.system.actors
        waiting = [channel for channel, messages in self.channels.items() if messages]
        if waiting and numbers.random() < 0.6:
            source, target = numbers.choice(waiting)
            return target, Deliver(source, self.channels[source, target].pop(0))
        if numbers.random() < 0.02:
            return numbers.choice(actors), Disconnected(numbers.choice(actors))
        kinds = self.system.local_kinds
        (kind,) = numbers.choices(kinds, [1 if kind.name in RARE else 10 for kind in kinds])
        self.count += kind.numbered
        return numbers.choice(actors), Local(kind.name, self.count * kind.numbered)

    def send(self, actor, step):
        for send in step.sends:
            self.channels.setdefault((actor, send.target), []).append(send.message)


def data_of(system, state):
    """The number of a task depends on the step that has made it, and tells no states apart."""
    ignore = (*system.ignored, "NumberedFuture._number")
    closed = LIBRARIES | {"asyncio"}
    question = partial(contents, ignore=ignore, opens=lambda kind: kind.__module__.partition(".")[0] not in closed)
    return system.read(state, question)


def without_date(message):
    """`System.step` takes two states for one if only their clocks differ, so a server of HTTP may name another date."""
    return evolve(message, data=re.sub(rb"(?i)date: .*", b"", message.data)) if type(message) is Segment else message


def outcome(system, answer):
    if answer is None or isinstance(answer, Exception):
        return type(answer)
    sends = [(send.target, without_date(send.message)) for send in answer.sends]
    return sends, answer.marks, answer.outputs, answer.choice, answer.disconnects, data_of(system, answer.state)


def compare(system, *, length=20, rounds=1):
    """Take two runs in turns: drawn, repeated on live nodes by their choices, and stepped. Return the choices."""
    choices = set()
    with closing(system.live()) as drawn, closing(system.live()) as repeated:
        stepped = SteppedNodes(system)
        for first in range(0, 2 * rounds, 2):
            runs = {number: Run(system, first + number) for number in (0, 1)}
            for number in runs:
                begun = [nodes.begin(number).values() for nodes in (drawn, repeated, stepped)]
                data = [[data_of(system, state) for state in states] for states in begun]
                assert data[0] == data[1] == data[2]
            for number in (0, 1) * length:
                if number not in runs:
                    continue
                actor, event = runs[number].next_event()
                (answer,) = drawn.take([(number, actor, event, runs[number].numbers)])
                choice = getattr(answer, "choice", "")
                others = [nodes.take([(number, actor, event, choice)])[0] for nodes in (repeated, stepped)]
                if event == Local("power_failure") and isinstance(others[1], Exception):
                    del runs[number]  # `System.step` raises if any outcome does
                    continue

                assert outcome(system, answer) == outcome(system, others[0]) == outcome(system, others[1]), event
                choices.add(choice)
                if isinstance(answer, Exception):
                    del runs[number]
                elif answer is not None:
                    runs[number].send(actor, answer)
    return choices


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


@pytest.mark.extended
@pytest.mark.parametrize("name", QUICK)
def test_an_idiom_counts_the_same(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    compare_idiom(name)

    assert not list(tmp_path.iterdir())


@pytest.mark.extended
@pytest.mark.parametrize("name", [*QUICK, "weak_reference_with_a_callback", "finalize", "destructor"])
def test_an_idiom_counts_the_same_among_frozen_objects(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    gc.unfreeze()

    with FREEZER.sampling():
        compare_idiom(name)

    gc.collect()
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("name", IDIOMS)
def test_each_idiom_counts_the_same(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    compare_idiom(name)
    gc.collect()

    assert not list(tmp_path.iterdir())


@pytest.mark.extended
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


@pytest.mark.slow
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


@pytest.mark.extended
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


@pytest.mark.extended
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


def example(place):
    module, _, name = place.partition(":")
    system = getattr(import_module(f"examples.{module}"), name)
    return system if isinstance(system, ObjectSystem) else system.system


@pytest.mark.parametrize("place", ["mutex:mutexes", "small_raft:raft", "async_lock:mended_locks"])
def test_an_example(place):
    compare(example(place))


@pytest.mark.slow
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


@pytest.mark.slow
def test_services_on_libraries():
    for name in ("aiohttp", "httpx", "kademlia", "starlette", "uvicorn", "websockets"):
        pytest.importorskip(name)
    from tests.unit.objects.web_services import PAIRS, locks

    for pair in PAIRS:
        compare(locks(pair, is_broken=False), length=14)
