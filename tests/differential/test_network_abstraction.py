"""The network abstraction does what `plain_abstraction.py` defines, contains every run, and proves nothing false."""

from __future__ import annotations

import random
from collections.abc import Hashable, Iterable, Iterator

import numpy as np
import pytest

from checker.engine.layout import IMPOSSIBLE, SEEN
from checker.engine.proofs import network_abstraction
from checker.engine.proofs.network_abstraction import NetworkAbstraction, why_not_abstract
from checker.engine.reductions.steps import LocalSteps
from checker.engine.reductions.symmetry import ReducedState, reduced_state
from checker.engine.watchdog import Limits
from checker.explore import Full, Report, check
from checker.model import sample
from checker.model.properties import Invariant, Monitor, StepRule
from checker.model.state_space import DROPS, DUPLICATES, GlobalState, StateSpace
from checker.model.system import Bounds
from checker.raft.builtin.spaces import Space
from checker.raft.builtin.system import RaftSystem
from checker.traces.replay import Properties
from raftframe import Options

from .abstractions import abstraction
from .crashing_systems import draw_crashing
from .option_cases import CASES
from .plain_abstraction import Sent, abstract_plainly
from .random_systems import draw_rules
from .symmetric_systems import draw as draw_alike

Asked = tuple[StateSpace, tuple[Invariant | Monitor | StepRule, ...]]


def _networks_in_numbers(proof: NetworkAbstraction) -> Iterator[tuple[ReducedState, set[int]]]:
    """Yield each abstract state without messages, and the messages that were sent on any path to it."""
    tables, actors = proof.tables, len(proof.tables.actors)
    for row, words in zip(proof.space.rows[: proof.states].tolist(), proof.space.network.tolist(), strict=False):
        left, monitors = tables.budgets[row[actors]], tuple(row[actors + 1 : tables.first_channel])
        sent = {64 * part + bit for part, word in enumerate(words) for bit in range(64) if word >> bit & 1}
        yield ReducedState(tuple(row[:actors]), left, monitors, ()), sent


def _networks(proof: NetworkAbstraction) -> dict[GlobalState, set[Sent]]:
    """Return the network of each abstract state, as `plain_abstraction.py` does."""
    tables, found = proof.tables, {}
    for state, numbers in _networks_in_numbers(proof):
        row = (*state.states, tables.budget_id(state.left), *state.monitors)
        ends = {number: tables.message_ends[number] for number in numbers}
        found[tables.state(row)] = {
            ((tables.actors[source], tables.actors[target]), tables.messages[number][1])
            for number, (source, target) in ends.items()
        }
    return found


@pytest.mark.parametrize(("first", "end", "least"), [(0, 40, 10), (40, 1500, 300)])
def test_the_kernel_computes_the_definition(first: int, end: int, least: int) -> None:
    """On random systems, the same abstract states have the same networks, and the alarms agree."""
    equal = 0
    for rules, properties in _random_systems(first, end):
        plain = abstract_plainly(rules, Properties.by_shape(properties), most=100)
        if plain is None:
            continue

        proof = abstraction(rules, properties)

        if not plain.alarms:
            assert proof.complete and not proof.kept
            assert _networks(proof) == plain.networks
            equal += 1
        else:
            assert not proof.complete or proof.kept, "an alarm was missed"
    assert equal >= least


@pytest.mark.parametrize(("first", "end"), [(0, 60), (60, 2000)])
def test_the_full_search_passes_wherever_a_proof_does(first: int, end: int) -> None:
    """On random systems, the full search passes wherever there is a proof."""
    proven = open_ones = 0
    for rules, properties in _random_systems(first, end):
        proof = abstraction(rules, properties)
        if not proof.complete:
            open_ones += 1
            continue

        report = _full_search(rules, properties)

        assert not report.violations
        proven += 1
    assert min(proven, open_ones) >= (end - first) // 8


@pytest.mark.parametrize("together", [2, 1 << 13])
@pytest.mark.parametrize(("first", "end"), [(0, 30), (30, 1000)])
def test_sweeps_contain_the_runs_of_as_many_events(
    monkeypatch: pytest.MonkeyPatch, first: int, end: int, together: int
) -> None:
    """As soon as a proof counts n events as searched, it contains every state that the plain space has after n."""
    monkeypatch.setattr(network_abstraction, "TOGETHER", together)
    compared = 0
    for rules, _properties in _random_systems(first, end):
        proof, level = abstraction(rules, (), work=0), {rules.initial()}
        for events in range(1, 6):
            while proof.searched_events < events and not proof.complete and proof.why_open is None:
                proof._expand_some(together)
            if proof.why_open is not None or proof.kept or len(level) > 100:
                break
            taken = (rules.apply(state, action) for state in level for action in rules.actions(state))
            level = {transition.state for transition in taken if transition is not None}

            _assert_contains(proof, level)
            compared += len(level)

    assert compared > 10 * (end - first)


def test_votes_of_two_histories_are_kept_apart() -> None:
    """Three timeouts merge the votes for two candidates of one term. Without refinement, both would be leaders."""
    space = Space(bounds={"timeouts": 3})
    system = space.cluster()
    properties = space.properties_of(system)

    proof = abstraction(_rules_of(space, system), properties)

    assert proof.complete
    assert {type(proof.tables.messages[number][1]).__name__ for number in proof.kept} == {"RequestVoteResponse"}


def _random_systems(first: int, end: int) -> Iterator[Asked]:
    for seed in range(first, end):
        rules, properties = (draw_rules, draw_crashing)[seed % 2](seed)
        if why_not_abstract(rules) is None:
            yield rules, properties


def _full_search(rules: StateSpace, properties: tuple[Invariant | Monitor | StepRule, ...]) -> Report:
    return check(
        rules.system,
        properties=properties,
        bounds=rules.bounds,
        network=rules.network,
        blocked=rules.blocked,
        allow=rules.allow,
        state_constraint=rules.state_constraint,
        limits=Limits(states=20_000),
        strategy=Full(),
    )


@pytest.mark.parametrize("seed", range(12))
def test_with_symmetry_every_state_is_contained(seed: int) -> None:
    """On random systems of actors that are alike, an image of each state that a run meets is contained."""
    rules = StateSpace(
        system=draw_alike(seed), bounds=Bounds({"ticks": 2}), network=("unordered", "ever-sent")[seed % 2]
    )

    proof = abstraction(rules, (), with_symmetry=True)

    assert proof.complete and proof.symmetry is not None
    _assert_contains_walks(proof, rules, walks=20, length=40)


@pytest.mark.parametrize(("servers", "bounds"), [(0, {}), (3, {"timeouts": 1, "commands": 1}), (5, {"timeouts": 1})])
def test_steps_derived_by_symmetry_are_those_of_the_code(
    servers: int, bounds: dict[str, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The proof runs the code for one image of each step. Run it for all that the kernel asked for, and compare."""
    monkeypatch.setattr(sample, "FIRST", 0)  # test none of them during the proof
    monkeypatch.setattr(sample, "EVERY", 1 << 40)
    monkeypatch.setattr("checker.engine.reductions.symmetry.may_derive_images", lambda *_: True)
    if servers:
        space = Space(bounds=bounds, servers=servers, options=Options())
        system = space.cluster()
        proof = abstraction(_rules_of(space, system), space.properties_of(system), with_symmetry=True)
    else:
        proof = abstraction(StateSpace(system=draw_alike(3), bounds=Bounds({"ticks": 2})), (), with_symmetry=True)
    tables, look, plain = proof.tables, proof.pairs.lookup, LocalSteps(proof.tables)
    before = tables.distinct_steps

    for state, column in zip(*np.nonzero(look.pair.dense >= 0), strict=True):
        pair, step = look.pair.dense[state, column], plain.of(int(state), int(column))

        assert look.after[pair] == (IMPOSSIBLE if step is None else step.after)
        if step is not None:
            assert tuple(look.send[look.send_start[pair] : look.send_start[pair + 1]].tolist()) == step.sends
            assert tuple(look.observed[pair].tolist()) == step.observed
            assert look.flags[pair] == (SEEN if max(step.observed, default=-1) >= 0 else 0)

    assert tables.distinct_steps > before, "no step was derived"


@pytest.mark.parametrize("name", [name for name in CASES if name != "async_storage"])  # whose disks are too many states
def test_states_of_raft_are_contained(name: str) -> None:
    """With every option, each state of random walks is contained in an abstract state, up to symmetry."""
    options, more = CASES[name]
    space = Space(options=Options(**options), **more)
    system = space.cluster()
    rules = _rules_of(space, system)

    proof = abstraction(
        rules, space.properties_of(system), with_symmetry=name not in ("reject_hint", "removed_leader_stays")
    )

    assert proof.complete, proof.why_open
    _assert_contains_walks(proof, rules, walks=5, length=30)


def _rules_of(space: Space, system: RaftSystem) -> StateSpace:
    checked = Properties.by_shape(space.properties_of(system))
    return StateSpace(
        system=system,
        bounds=space.bound,
        network=space.network,
        monitors=checked.monitors,
        step_rules=checked.step_rules,
        start=space.start(system),
    )


def _assert_contains_walks(proof: NetworkAbstraction, rules: StateSpace, walks: int, length: int) -> None:
    """Walk through the plain state space, and look each state up."""
    chance, met = random.Random(1), []
    for _walk in range(walks):
        state = rules.initial()
        for _step in range(length):
            actions = list(rules.actions(state))
            transition = rules.apply(state, chance.choice(actions)) if actions else None
            if transition is not None:
                state = transition.state
                met.append(state)
    _assert_contains(proof, met)


def _assert_contains(proof: NetworkAbstraction, states: Iterable[GlobalState]) -> None:
    """Assert that an abstract state contains an image of each of *states*."""
    contained: dict[Hashable, list[set[int]]] = {}
    for abstract, sent in _networks_in_numbers(proof):
        contained.setdefault(_without_faults(proof, abstract), []).append(sent)
    for state in states:
        assert any(
            {*image.flight} <= sent
            for image in _images(proof, reduced_state(proof.tables, state))
            for sent in contained.get(_without_faults(proof, image), ())
        ), state


def _without_faults(proof: NetworkAbstraction, state: ReducedState) -> Hashable:
    """Return everything in *state* but its messages, and how many faults are left."""
    budgets = zip(proof.tables.space.budgets, state.left, strict=True)
    left = tuple(amount for name, amount in budgets if name not in (DROPS, DUPLICATES))
    return state.states, left, state.monitors


def _images(proof: NetworkAbstraction, state: ReducedState) -> Iterable[ReducedState]:
    """Return the images of *state* under every permutation that the proof uses."""
    symmetry = proof.symmetry
    return (state,) if symmetry is None else (symmetry.image(each.number, state) for each in symmetry.group)
