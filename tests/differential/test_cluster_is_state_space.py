"""A scenario's cluster against `checker.model.state_space`, on random systems and on every network."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from checker.model.state_space import FAULTS, NETWORKS, Delivery, LocalEvent, StateSpace
from checker.model.system import Bounds
from scenarios.language.loaded import Header
from scenarios.language.loader import load
from scenarios.runner.counterexample import replayable_events_of
from scenarios.runner.dialect import Dialect, Overrides
from scenarios.runner.execution import begin_run
from scenarios.runner.exploration import Plan
from scenarios.runner.next_events import next_events
from scenarios.runner.reporting import Sources
from scenarios.runner.verbs import HANDLERS

from .random_systems import draw_rules


def walk(space, chance, length):
    state, actions = space.initial(), []
    for _ in range(length):
        transitions = list(space.transitions(state))
        if not transitions:
            break
        chosen = chance.choice(transitions)
        state = chosen.state
        actions.append(chosen.action)
    return state, actions


def run_of(dialect, lines):
    text = "scenario: a walk\n\n" + "".join(f"{line}\n" for line in lines)
    loaded = load(text=text, vocabulary_of=lambda *_: Dialect.vocabulary_of(dialect.system), may_be_empty=True)
    assert loaded.ok, (text, loaded.errors)
    (instance,) = loaded.instances
    run = begin_run(instance, dialect, Sources({loaded.path: text.splitlines()}), HANDLERS, Overrides())
    run.execute_all(instance.statements)
    return run


def steps_offered(cluster):
    """The distinct deliveries that the cluster offers, as source, target and number of outcomes."""
    offered = {}
    for event in next_events(cluster):
        if event.verb == "deliver":
            envelope = cluster.messages.everything[event.message - 1]
            offered.setdefault((envelope.source, envelope.target, envelope.message), set()).add(
                event.line.partition(" (")[2]
            )
    return Counter({key: len(choices) for key, choices in offered.items()})


@pytest.mark.parametrize("network", NETWORKS)
def test_the_lines_of_a_walk_lead_to_its_state_and_offer_its_deliveries(network):
    kinds = Counter()
    for seed in range(60):
        system = draw_rules(seed)[0].system
        bounds = Bounds({"ticks": 3, "tocks": 3, **dict.fromkeys(FAULTS[network], 2)})
        space = StateSpace(system=system, bounds=bounds, network=network)
        state, actions = walk(space, random.Random(seed), length=3 + seed % 12)
        dialect = Dialect(system, Header(network=network))

        run = run_of(dialect, replayable_events_of(dialect, actions))

        reached = StateSpace(system=system, network=network, start=Plan(run).start()).initial()
        assert (reached.states, reached.channels) == (state.states, state.channels), seed
        deliveries = [one.action for one in space.transitions(state) if isinstance(one.action, Delivery)]
        assert steps_offered(run.cluster) == Counter(
            (str(one.source), str(one.target), one.message) for one in deliveries
        )
        kinds.update(type(action) for action in actions)
    assert min(kinds[LocalEvent], kinds[Delivery]) > 30
    assert len(kinds) == 2 + len(FAULTS[network])
