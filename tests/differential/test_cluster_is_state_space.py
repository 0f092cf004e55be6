"""A scenario's cluster against `checker.model.state_space`, on random systems and on every network."""

from __future__ import annotations

import random
from collections import Counter
from contextlib import suppress

import pytest
from attrs import frozen
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.model.state_space import FAULTS, NETWORKS, Delivery, LocalEvent, StateSpace
from checker.model.system import Bounds, Deliver, EventKind, Send, Step
from scenarios.language.loaded import Header
from scenarios.language.loader import load
from scenarios.runner.counterexamples.counterexample import replayable_events_of
from scenarios.runner.dialect import Dialect, Overrides
from scenarios.runner.execution import begin_run
from scenarios.runner.exploration import Plan
from scenarios.runner.next_events import next_events
from scenarios.runner.reporting import Sources
from scenarios.runner.run import StopRun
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
    with suppress(StopRun):
        run.execute_all(instance.statements)
    assert all(failure.check != "action" for failure in run.failures), (text, str(run.failures[-1]))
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
    for seed in range(30):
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
    assert min(kinds[LocalEvent], kinds[Delivery]) > 15
    assert len(kinds) == 2 + len(FAULTS[network])


@frozen
class Chatter:
    """The first actor sends all *messages* to the second one, which notes them. Every text is the user's."""

    actors: tuple
    kind: str
    messages: tuple
    choices: tuple

    @property
    def local_kinds(self):
        return (EventKind(self.kind, "talks"),)

    def initial(self, actor):
        return ()

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            return tuple(Step((*state, event.message, one), choice=one) for one in self.choices)
        sends = tuple(Send(self.actors[1], message) for message in self.messages)
        return tuple(Step((one,), sends, choice=one) for one in self.choices) if actor == self.actors[0] else None


WORDS = [*"ab1 \"'\\$#,()[]{}=<>.:*é-", "to", "all", "any", "nth 2", "A", "x=", "drop", "release", "->", " at ", "none"]
TEXTS = st.lists(st.sampled_from(WORDS), min_size=1, max_size=4).map("".join)


@settings(max_examples=40, derandomize=True, deadline=None)
@given(
    st.lists(TEXTS, min_size=2, max_size=2, unique=True),
    TEXTS,
    st.lists(TEXTS | st.tuples(st.just("put"), TEXTS, st.integers()), min_size=1, max_size=3),
    st.lists(TEXTS, min_size=1, max_size=2, unique=True),
)
def test_a_line_can_name_any_actor_event_message_and_choice(actors, kind, messages, choices):
    system = Chatter(tuple(actors), kind, tuple(messages), tuple(choices))
    space = StateSpace(system=system, bounds=Bounds({"talks": 1, "drops": 1, "duplicates": 1}))
    state, actions = walk(space, random.Random(0), length=5)
    dialect = Dialect(system, Header())

    run = run_of(dialect, replayable_events_of(dialect, actions))

    assert tuple(run.cluster.servers.values()) == state.states
