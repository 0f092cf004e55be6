"""The loop closes: what the checker finds becomes a scenario file that breaks the same property."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from attrs import evolve, fields, frozen

from checker.explore import Full, check
from checker.raft.mutants import MUTANTS, Mutant, find_mutant
from raftframe import Options
from scenarios.language.loader import load
from scenarios.raft.builtin.dialect import BuiltInRaft
from scenarios.raft.builtin.field_writes import FieldWrite
from scenarios.raft.builtin.setup import plain_parts
from scenarios.raft.words import INVARIANTS
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.counterexamples.counterexample import (
    CounterexampleFile,
    counterexample_of,
    replay_attempt,
    replayable_events_of,
)
from scenarios.runner.files import run_loaded
from scenarios.runner.verbs import HANDLERS


@frozen
class Found:
    """A mutant's bug as the checker found it, in the words of scenarios."""

    mutant: Mutant
    setup: BuiltInRaft
    events: tuple[ReplayableEvent, ...]

    def example(self) -> CounterexampleFile:
        """Minimised, and verified."""
        mutant = self.mutant
        properties = mutant.properties_of(mutant.system()) if mutant.checks_timers else mutant.properties
        return counterexample_of(self.setup, self.events, mutant.breaks, handlers=HANDLERS, properties=properties)


def _switch(on: bool) -> str:
    return "on" if on else "off"


def _setup(mutant: Mutant) -> BuiltInRaft:
    said, standard = mutant.options, Options()
    changed = {one.name: getattr(said, one.name) for one in fields(Options)}
    options = ", ".join(
        f"{name}={_switch(value) if isinstance(value, bool) else value}"
        for name, value in changed.items()
        if value != getattr(standard, name)
    )
    if mutant.learners:
        options = ", ".join(filter(None, (options, f"learners={' '.join(mutant.learners)}")))
    headers = {"state_map": mutant.name, "options": options, "app": f"raftframe.api.app:{mutant.app.__name__}"}
    parts = evolve(plain_parts(mutant.servers, mutant.states(mutant.app()), str, headers), learners=mutant.learners)
    requests, commands = (*mutant.prelude_requests, *mutant.requests), tuple(map(str, mutant.system().operations))
    parts = evolve(parts, joining=mutant.joining, orders=mutant.orders, requests=requests, commands=commands)
    return BuiltInRaft(evolve(parts, delivers_twice=mutant.network == "ever-sent"))


def _given(mutant: Mutant) -> Iterator[ReplayableEvent]:
    """The disks that the mutant's search begins with, as lines of a scenario."""
    if not mutant.initial_logs and not mutant.initial_term:
        return
    for number in range(1, mutant.servers + 1):
        name = f"s{number}"
        for field, value in (("log", mutant.initial_logs.get(name, ())), ("term", mutant.initial_term)):
            write = FieldWrite("given", name, field, value)
            yield ReplayableEvent("inject", name, text=str(write), payload=write)


def _found(mutant: Mutant) -> Found:
    """Search the full space from where the mutant begins: its property breaks after exactly so many events. They are
    told from a fresh cluster on.
    """
    system, setup = mutant.system(), _setup(mutant)
    report = check(
        system,
        properties=mutant.properties_of(system),
        bounds=mutant.bound,
        network=mutant.network,
        initial=mutant.start(system),
        strategy=Full(),
    )
    failure = report.violations[0]
    assert (failure.property, len(failure.schedule)) == (mutant.breaks, mutant.steps), failure.reason
    before = mutant.prelude_events(system) if mutant.prelude else ()
    events = replayable_events_of(
        setup,
        (*before, *failure.schedule),
        given=(*(ReplayableEvent("start", name) for name in mutant.joining), *_given(mutant)),
    )
    return Found(mutant, setup, events)


TOLD = tuple(mutant for mutant in MUTANTS if mutant.breaks in INVARIANTS)
UNTOLD = tuple(mutant for mutant in MUTANTS if mutant not in TOLD and mutant.goal is None)


@pytest.mark.parametrize(
    "mutant",
    [pytest.param(mutant, id=mutant.name) for mutant in TOLD],
)
def test_a_counterexample_is_a_scenario_that_fails_for_the_same_reason(mutant: Mutant, tmp_path: Path) -> None:
    """Explored, minimised, written, loaded again and run: the same property falls, and no event can be spared."""
    found = _found(mutant)

    example = found.example()
    path = tmp_path / "counterexample.scenario"
    path.write_text(str(example), encoding="utf-8")
    loaded = load(path)

    assert loaded.errors == ()
    (result,) = run_loaded(loaded).instances
    assert mutant.breaks in [failure.check for failure in result.failures], str(example)
    assert example.trace().violation is not None
    if found.setup.may_shrink():
        attempt, events = replay_attempt(found.setup, mutant.breaks, mutant.properties), example.events
        removable = (index for index, event in enumerate(events) if event.verb != "inject")
        assert not any(attempt((*events[:index], *events[index + 1 :])) for index in removable)


@pytest.mark.parametrize("name", ["acknowledges_own_last_index", "renews_its_lease_by_late_answers"])
def test_shrinking_keeps_the_given_state_and_the_lease_expiries_that_correct_rules_need(name):
    text = str(_found(find_mutant(name)).example()).replace(f"state_map: {name}\n", "")

    (result,) = run_loaded(load(text=text)).instances

    assert result.verdict == "pass", text


@pytest.mark.parametrize("mutant", UNTOLD, ids=lambda mutant: mutant.name)
def test_an_event_without_a_line_is_refused(mutant: Mutant) -> None:
    """No file is better than one that fails for another reason."""
    with pytest.raises(ValueError, match=f"no scenario can show how {mutant.breaks} is violated"):
        _found(mutant).example()


def test_a_run_that_its_text_does_not_repeat_is_refused() -> None:
    """The headers do not say which rules were broken: run as a file, nothing breaks."""
    found = _found(find_mutant("votes_for_everybody"))
    setup = BuiltInRaft(evolve(found.setup.parts, headers={}))
    with pytest.raises(ValueError, match="should violate one_vote_per_term, but ends with pass"):
        evolve(found, setup=setup).example()


@pytest.mark.parametrize("line", ["given s1.log = [1 2]", "given logs\n  s1: 1 2"])
def test_both_forms_of_a_given_log_raise_the_term(line: str) -> None:
    """And what is replayed is what the line says."""
    loaded = load(text=f"scenario: x\nservers: 3\n\n{line}\nexpect s1.term == 2\n")
    (result,) = run_loaded(loaded).instances
    assert result.failures == ()
    assert [str(event) for event in result.replayable_events] == ["given s1.log = [1 2]"]
