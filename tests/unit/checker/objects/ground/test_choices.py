"""An object chooses with `node.choose`, and the search tries every option."""

from __future__ import annotations

import asyncio
import os
import random
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest

from checker import Bounds, Full, Invariant, Unbounded, check
from checker.engine.discoveries import Discovery
from checker.errors import CannotCheckError
from checker.model.caveats import split_caveats
from checker.model.determinism.second_process import SWITCH
from checker.model.preemption import holds_thread
from checker.model.state_space import LocalEvent, StateSpace
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.system import Local, as_steps
from checker.objects import Node, ObjectSystem
from checker.objects.ground.choices import LEFT_OUT_GAP
from checker.search.confirm import CounterexampleReplay
from checker.traces.replay import Properties, replay
from scenarios import check_scenario
from tests.unit.checker.objects.toys import Toy, system_of


class Dispatcher:
    """Gives each job to any idle worker. `handed` has the workers in order."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.idle = {"ann", "bob", "cy"}
        self.handed: list[str] = []

    def job(self) -> bool | None:
        if not self.idle:
            return False
        worker = self.node.choose(self.idle)
        self.idle.remove(worker)
        self.handed.append(worker)
        return None


class WaitingDispatcher(Dispatcher):
    """Has a task that is suspended, so its states are reached by repeating events."""

    def job(self) -> bool | None:
        self.task = asyncio.get_running_loop().create_task(asyncio.Event().wait())
        return super().job()


def dispatchers(kind: type[Dispatcher]) -> ObjectSystem:
    return ObjectSystem(("a",), make=lambda _name, node: kind(node), events={"job": kind.job})


def handed_in_reverse(nodes: Mapping[Any, Any]) -> bool:
    return bool(nodes["a"].handed == ["cy", "bob", "ann"])


@pytest.mark.parametrize("kind", [Dispatcher, WaitingDispatcher])
def test_each_option_is_explored_from_the_same_state(kind: type[Dispatcher]) -> None:
    system = dispatchers(kind)
    report = check(system, bounds=Bounds({"job": 4}), strategy=Full())
    reached = check(system, goal=handed_in_reverse, bounds=Bounds({"job": 3})).reached

    assert report.verdict == "pass"
    assert report.states == 1 + 3 + 6 + 6  # the ordered selections of three workers
    assert reached is not None
    assert [step.name for step in reached.trace.steps] == ["job (cy)", "job (bob)", "job (ann)"]
    assert replay(dispatchers(kind), reached.schedule).states[-1].states[0].handed == ["cy", "bob", "ann"]


dispatcher = dispatchers(Dispatcher)


def test_choices_are_repeated_in_another_process(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH, raising=False)
    report = check(dispatcher, bounds=Bounds({"job": 3}))

    assert (report.verdict, report.not_compared) == ("pass", None)
    assert report.steps_compared > 10


class Chooser(Toy):
    """Chooses as its class attribute says, and remembers the result."""

    act: Callable[[Node], Any]
    result: Any = None

    def go(self) -> bool | None:
        if self.result is not None:
            return False
        self.result = type(self).act(self.node)
        return None if self.result != "impossible" else False


def chooser(act: Callable[[Node], Any], **options: Any) -> ObjectSystem:
    kind = type("Chooser", (Chooser,), {"act": staticmethod(act), "__module__": __name__})
    return ObjectSystem(
        ("a",), make=lambda _name, node: kind(node), events={"go": Chooser.go}, control=[__name__], **options
    )


def results(system: ObjectSystem) -> set[Any]:
    """Return every result that the search has seen."""
    report = check(system, bounds=Bounds({"go": 1}), strategy=Full())
    assert report.verdict == "pass", report.violations[0].reason
    return {state.result for state in system.states("a")} - {None}


def two_choices(node: Node) -> Any:
    first = node.choose([1, 2])
    return (first, node.choose("xyz")) if first == 2 else first


def test_every_combination_of_two_choices_is_explored() -> None:
    assert results(chooser(two_choices)) == {1, (2, "x"), (2, "y"), (2, "z")}


def test_an_option_may_be_impossible() -> None:
    assert results(chooser(lambda node: node.choose(["impossible", "a", "z"]))) == {"a", "z"}


def test_equal_options_are_different_choices() -> None:
    assert results(chooser(lambda node: node.choose([3, 3]))) == {3}


@pytest.mark.parametrize(
    ("act", "text"),
    [
        (lambda node: node.choose([]), "node.choose() got no options"),
        (lambda node: node.choose(range(2**80)), "a step can have 256 outcomes"),
        (lambda node: [node.choose("ab") for _ in range(9)], "a step can have 256 outcomes"),
        (lambda node: [node.choose("a") for _ in range(101)], "100 choices at most"),
    ],
)
def test_an_impossible_choice_is_reported(act: Callable[[Node], Any], text: str) -> None:
    (failure,) = check(chooser(act), bounds=Bounds({"go": 1})).violations

    assert failure.property == "no_handler_error"
    assert text in failure.reason


class Hasty(Toy):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.first = node.choose([1, 2])


def test_an_object_cannot_choose_while_it_is_made() -> None:
    with pytest.raises(Exception, match="not in make"):
        check(system_of(Hasty), bounds=Bounds({"go": 1}))


def shuffled(_node: Node) -> Any:
    items = [1, 2, 3]
    random.shuffle(items)
    return tuple(items)


@pytest.mark.parametrize(
    ("act", "count"),
    [
        (lambda _node: random.choice("abc"), 3),
        (lambda _node: random.randint(5, 9), 5),
        (lambda _node: random.random() < 0.001, 2),
        (lambda _node: random.choices("abc", [1, 0, 1])[0], 2),
        (lambda _node: tuple(random.sample("abc", 2)), 6),
        (lambda _node: random.Random(7).choice("abc"), 3),
        (shuffled, 6),
    ],
)
def test_random_numbers_are_explored_on_request(act: Callable[[Node], Any], count: int) -> None:
    assert len(results(chooser(act, explore_random=True))) == count


class Forgetful(Toy):
    """Has more and more options, which are wrongly ignored. The first one is always the same."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.options = ["a"]
        self.result = ""

    def add(self) -> None:
        self.options.append("b")

    def go(self) -> None:
        self.result = self.node.choose(self.options)


def test_an_ignored_attribute_with_options_is_found() -> None:
    system = ObjectSystem(
        ("a",),
        make=lambda _name, node: Forgetful(node),
        events={"add": Forgetful.add, "go": Forgetful.go},
        ignore=["options"],
    )
    (failure,) = check(system, bounds=Bounds({"add": 1, "go": 1})).violations

    assert failure.property == "deterministic_step"
    assert (
        "it chooses from other options; the state before was the same except for Forgetful.options[1]" in failure.reason
    )


def test_options_are_no_advice_to_ignore() -> None:
    system = ObjectSystem(
        ("a",), make=lambda _name, node: Forgetful(node), events={"add": Forgetful.add, "go": Forgetful.go}
    )
    report = check(
        system,
        properties=[lambda nodes: nodes["a"].result != "c"],
        bounds=Bounds({"add": 1, "go": 1}),
        strategy=Full(),
    )

    assert (report.verdict, system.advice()) == ("pass", ())


class Gambler(Toy):
    """Has random numbers of its own."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.random = random.Random(7)
        self.seen: set[float] = set()

    def go(self) -> None:
        self.seen.add(self.random.gauss(0, 1))


def test_random_numbers_of_an_object_are_the_same_in_every_step() -> None:
    report = check(system_of(Gambler, control=(__name__,)), bounds=Bounds({"go": 3}), strategy=Full())

    assert (report.verdict, report.states) == ("pass", 4)  # the numbers of events left


def test_a_warning_says_that_random_numbers_were_not_explored() -> None:
    def draw(_node: Node) -> str:
        return random.choice("abcdefghijkl")

    fixed, explored = chooser(draw), chooser(draw, explore_random=True)

    assert "warning: some random numbers took only a few of their values" in str(check(fixed, bounds=Bounds({"go": 1})))
    assert check(explored, bounds=Bounds({"go": 1})).not_explored is None
    assert check(chooser(lambda node: node.name), bounds=Bounds({"go": 1})).not_explored is None


class Crowd:
    """Each thread chooses once, and all of them wake in the same step."""

    def __init__(self, _name: str, node: Node) -> None:
        self.node, self.bell, self.chosen = node, threading.Event(), list[int]()
        for _ in range(3):
            threading.Thread(target=self.work).start()

    def work(self) -> None:
        self.bell.wait()
        self.chosen.append(self.node.choose(range(7)))


def test_a_step_of_many_choosing_threads_ends_before_it_has_too_many_outcomes() -> None:
    system = ObjectSystem(["a"], Crowd, events={"ring": lambda crowd: crowd.bell.set()})

    rung = as_steps(system.step("a", system.initial("a"), Local("ring")))
    ends = as_steps(system.step("a", rung[0].state, Local("loop_turn")))

    assert {len(step.state.chosen) for step in rung if not holds_thread(step.choice)} == {2}
    assert {step.state.chosen[2] for step in ends if not holds_thread(step.choice)} == set(range(7))


FILES = [f"f{number}" for number in range(9)]  # a power failure has 512 outcomes
ONE_FAILURE = Bounds({"save": 1, "power_failures": 1})


class Shelf:
    """`lost` has the files that the start has found with their old contents."""

    def __init__(self, raises_for: list[str] | None) -> None:
        found = [name for name in FILES if Path(name).read_text() == "old"]
        self.lost = found if Path("saved").read_text() else []
        if self.lost == raises_for:
            raise EOFError

    def save(self, synced: list[str]) -> None:
        for name in (*FILES, "saved"):
            with Path(name).open("w") as file:
                file.write("new")
                file.flush()
                if name in (*synced, "saved"):
                    os.fsync(file.fileno())


def shelf(synced: tuple[str, ...] = (), raises_for: list[str] | None = None) -> ObjectSystem:
    files = dict.fromkeys(FILES, "old") | {"saved": ""}
    return ObjectSystem(["a"], lambda *_: Shelf(raises_for), events={"save": lambda one: one.save(synced)}, files=files)


SHELF = shelf()


def test_a_step_with_too_many_outcomes_passes_without_claiming_the_whole_space() -> None:
    report = check(shelf(), bounds=ONE_FAILURE)

    assert report.verdict == "pass"
    assert LEFT_OUT_GAP in split_caveats(report.not_explored)


def test_a_step_with_just_enough_outcomes_has_all_of_them() -> None:
    report = check(shelf(("f0",)), bounds=ONE_FAILURE)

    assert report.verdict == "pass"
    assert LEFT_OUT_GAP not in split_caveats(report.not_explored)


@pytest.mark.parametrize("name", [FILES[0], FILES[-1]])
def test_a_step_with_too_many_outcomes_keeps_the_loss_of_each_file(name: str) -> None:
    (failure,) = check(shelf(raises_for=[name]), bounds=ONE_FAILURE).violations

    assert "EOFError" in failure.reason


def test_random_simulation_confirms_a_failure_in_an_outcome_that_is_left_out() -> None:
    keeps_most = Invariant(
        "keeps_most",
        view=lambda _actor, state: len(state.lost),
        check=lambda lost, _: "too many" if lost["a"] >= 7 else None,
    )

    report = check(shelf(), properties=[keeps_most], bounds=ONE_FAILURE, strategy=Unbounded(runs=400, workers=1))

    (failure,) = report.violations
    assert failure.property == "keeps_most"
    assert failure.schedule[-1].choice.count("loses") >= 7


def test_an_exception_in_an_outcome_that_is_left_out_is_not_called_nondeterministic() -> None:
    system = shelf(raises_for=FILES)
    space = StateSpace(system=system, bounds=ONE_FAILURE)
    found = Discovery(NO_HANDLER_ERROR, 0, None, "a raised EOFError", 2)
    actions = [LocalEvent("a", "save"), LocalEvent("a", "power_failure")]

    with pytest.raises(CannotCheckError):
        CounterexampleReplay(space, Properties()).failure(found, actions)


def test_a_scenario_can_name_an_outcome_that_is_left_out() -> None:
    choice = ", ".join(f"loses writes to {name}" for name in FILES)
    lines = f"save at a\npower_failure at a ({choice})\nexpect a.lost.length == 9\n"

    check_scenario(f"scenario: losses\nsystem: {__name__}:SHELF\n\n{lines}", beside=__file__)
