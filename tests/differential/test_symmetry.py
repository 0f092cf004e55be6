"""With symmetry, one state of each orbit is kept, no more and no less; verdicts, views and lengths stay."""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping
from itertools import permutations
from typing import Any

import pytest
from attrs import evolve, frozen
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from checker.engine.reductions.choice import REDUCTIONS
from checker.engine.reductions.symmetry import may_derive_images
from checker.explore import ExactStates, Full, Limits, Reduced, check
from checker.model.properties import StepRule
from checker.model.sample import Sample
from checker.model.state_space import NETWORKS, Content, EventFilter, Fifo, GlobalState, StateSpace
from checker.model.system import ActorId, Bounds, Deliver, Disconnected, Event, EventKind, Local, State, Step, Steps
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.spaces import Space
from checker.raft.builtin.system import RaftSystem
from checker.traces.replay import Properties
from examples.raft_core import Role, election_safety, raft_core
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp
from raftframe.states import FollowerState

from .same_verdicts import assert_same_verdicts, explore, role_term_log_commit
from .symmetric_systems import Alike, draw

DOWN = 10
KINDS = [("symmetry",), ("dead", "symmetry"), ("dead", "confluent", "symmetry"), REDUCTIONS]


@frozen
class CrashingAlike(Alike):
    """They may crash too, which leaves the parity of the number, and restart without a friend."""

    local_kinds: tuple[EventKind, ...] = (
        EventKind("tick", "ticks"),
        EventKind("crash", "crashes"),
        EventKind("restart", "restarts"),
    )

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Return who is down has the number of what is left, and 10 more."""
        assert isinstance(state, tuple)
        number, _friend = state
        if event == Local("restart"):
            return Step((number - DOWN, None)) if number >= DOWN else None
        if number >= DOWN:
            return Step(state) if isinstance(event, Deliver) else None
        return Step((DOWN + number % 2, None)) if event == Local("crash") else super().step(actor, state, event)


@frozen
class Choosing(Alike):
    """With a tick, an actor chooses a new friend. It considers the others in an order of its own."""

    def step(self, actor: ActorId, state: State, event: Event) -> Step | Steps | None:
        """See the class."""
        if isinstance(event, Deliver):
            return super().step(actor, state, event)
        assert isinstance(state, tuple)
        (after, sends), me = self.table[state[0], "tick"], self.actors.index(actor)
        others = (*self.actors[me + 1 :], *self.actors[:me])
        return tuple(Step((after, friend), self._sent(sends, actor, friend), choice=friend) for friend in others)


def orbits_of(system: Alike, states: frozenset[GlobalState]) -> int:
    """Return how many there are, by looking at every image of every state."""
    return len({frozenset(images(system, state)) for state in states})


def images(system: Alike, global_state: GlobalState) -> list[Hashable]:
    """*state* with its actors interchanged in every way."""
    found: list[Hashable] = []
    for order in permutations(system.actors):
        names = dict(zip(system.actors, order, strict=True))
        states = {
            names[one]: system.rename(state, names)
            for one, state in zip(system.actors, global_state.states, strict=True)
        }
        flight = [(names[a], names[b], renamed(content, names)) for (a, b), content in global_state.channels]
        found.append((tuple(sorted(states.items(), key=repr)), tuple(sorted(flight, key=repr)), global_state.used))
    return found


def renamed(content: Content, names: Mapping[str, str]) -> tuple[Hashable, ...]:
    """Return the messages of a channel with their actors renamed. In a bag, their order does not matter."""
    messages = [Disconnected(names[m.peer]) if isinstance(m, Disconnected) else m for m in content.messages()]  # type: ignore[index]
    return tuple(messages if isinstance(content, Fifo) else sorted(messages))  # type: ignore[type-var]


def states_of(rules: StateSpace) -> frozenset[GlobalState]:
    """Every state, found plainly."""
    met, todo = {rules.initial()}, [rules.initial()]
    while todo:
        new = {transition.state for transition in rules.transitions(todo.pop())} - met
        met |= new
        todo += new
    return frozenset(met)


@settings(max_examples=24, deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32), network=st.sampled_from(NETWORKS))
def test_one_state_an_orbit(seed: int, network: str) -> None:
    """On random systems of actors that are alike, as many are kept as a plain search finds orbits."""
    system, bounds = draw(seed), Bounds({"ticks": 1, "disconnects": 1} if network == "tcp" else {"ticks": 2})
    full = explore(system, parity, bounds=bounds, network=network, limits=Limits(states=2_000), strategy=Full())
    assume(full.report.complete)

    for kinds in KINDS:
        reduced = explore(system, parity, bounds=bounds, network=network, strategy=Reduced(kinds))
        assert_same_verdicts(reduced, full)
        assert set(reduced.report.not_reduced) <= ({"covered", "fused"} if network in ("fifo", "tcp") else set())
        if kinds == ("symmetry",):
            orbits = orbits_of(system, states_of(StateSpace(system=system, bounds=bounds, network=network)))
            assert (reduced.report.states, reduced.report.states_represented) == (orbits, full.report.states)


def test_one_orbit_of_restarts() -> None:
    """On random systems of actors that are alike and crash: which restarts are fused is the same for all images."""
    bounds, fused = Bounds({"ticks": 1, "crashes": 2, "restarts": 2}), 0
    for seed in range(12):
        system = CrashingAlike(draw(seed).table)
        full = explore(system, parity, bounds=bounds, strategy=Full())
        plain = explore(system, parity, bounds=bounds, strategy=Reduced("fused"))

        reduced = explore(system, parity, bounds=bounds, strategy=Reduced(("symmetry", "fused")))

        assert_same_verdicts(reduced, full)
        assert_same_verdicts(explore(system, parity, bounds=bounds, strategy=Reduced(REDUCTIONS)), full)
        assert reduced.report.reduced_by[1:] == plain.report.reduced_by
        assert plain.report.states / 6 <= reduced.report.states <= plain.report.states
        fused += "fused" in plain.report.reduced_by

    assert fused == 12


@pytest.mark.parametrize("seed", range(8))
def test_choices_of_actors_that_are_alike(seed: int) -> None:
    """The images of the outcomes of an event are outcomes, in whatever order; a run makes the choices of its actors."""

    def a_and_c_are_no_friends(states: Mapping[ActorId, Any]) -> bool:
        return (states["a"][1], states["c"][1]) != ("c", "a")

    options: dict[str, Any] = {"properties": [a_and_c_are_no_friends], "bounds": Bounds({"ticks": 2})}
    system = Choosing(draw(seed).table)
    full = explore(system, parity, strategy=Full(), **options)

    for kinds in KINDS:
        reduced = explore(system, parity, strategy=Reduced(kinds), **options)
        assert_same_verdicts(reduced, full)
        assert full.broken and "symmetry" in reduced.report.reduced_by


def parity(_actor: ActorId, state: State) -> Hashable:
    """A view that hides some steps."""
    assert isinstance(state, tuple)
    return state[0] % 2


@pytest.mark.parametrize("kinds", KINDS)
@pytest.mark.parametrize(
    ("network", "budgets"),
    [
        ("unordered", {"timeouts": 1, "commands": 1}),
        ("unordered", {"timeouts": 1, "restarts": 1, "drops": 1}),
        ("unordered", {"timeouts": 1, "drops": 1, "duplicates": 1}),
        ("ever-sent", {"timeouts": 1, "commands": 1}),
    ],
)
def test_raft_core(network: str, budgets: dict[str, int], kinds: tuple[str, ...]) -> None:
    """The same verdicts and views; the states kept stand for exactly as many as there are without symmetry."""
    options: dict[str, Any] = {"properties": [election_safety], "bounds": Bounds(budgets), "network": network}
    full = explore(raft_core(), role_term_log_commit, strategy=Full(), **options)
    plain = explore(raft_core(), role_term_log_commit, strategy=Reduced(kinds[:-1]), **options)

    reduced = explore(raft_core(), role_term_log_commit, strategy=Reduced(kinds), **options)

    assert_same_verdicts(reduced, full)
    if "confluent" not in kinds:
        assert reduced.report.states_represented == plain.report.states


def test_symmetry_leaves_about_one_state_for_each_permutation() -> None:
    """The factor is near 6 for three servers, and near 120 for five."""
    three = check(raft_core(), bounds=Bounds({"timeouts": 2}), strategy=Reduced(("dead", "symmetry")))
    five = check(raft_core(5), bounds=Bounds({"timeouts": 1}), strategy=Reduced(("dead", "confluent", "symmetry")))

    assert (three.states, three.states_represented) == (358, 2_101)
    assert five.verdict == "pass" and five.states_represented is not None


@pytest.mark.parametrize("network", ["unordered", "ever-sent"])
def test_raft_with_default_properties(network: str) -> None:
    """raftframe's Raft and its monitors are symmetric, and its states stand for the full space."""
    space = Space(bounds={"timeouts": 1, "commands": 1}, network=network)
    system = space.cluster()
    options: dict[str, Any] = {"properties": space.properties_of(system), "bounds": space.bound, "network": network}
    full = check(system, strategy=Full(), **options)

    reduced = check(system, strategy=Reduced("symmetry"), **options)

    assert (reduced.verdict, dict(reduced.not_reduced)) == ("pass", {})
    assert (reduced.states_represented, reduced.reduced_by) == (full.states, ("symmetry",))


@pytest.mark.parametrize("kinds", KINDS)
def test_a_property_of_one_server(kinds: tuple[str, ...]) -> None:
    """A property that singles one server out is judged on every image; its run is of that very server."""

    def server_2_never_leads(states: Mapping[ActorId, Any]) -> str | None:
        return "server 2 leads" if states[2].role is Role.LEADER else None

    options: dict[str, Any] = {"properties": [server_2_never_leads], "bounds": Bounds({"timeouts": 1})}
    full = check(raft_core(), strategy=Full(), **options)

    reduced = check(raft_core(), strategy=Reduced(kinds), **options)

    assert (reduced.verdict, {*reduced.reduced_by, "fused"}) == ("fail", {*kinds, "fused"})  # which needs crashes
    [failure] = reduced.violations
    assert failure.property == "server_2_never_leads"
    assert len(failure.schedule) == len(full.violations[0].schedule)


@frozen
class Deaf(Alike):
    """As its actors are alike, except that the one called *deaf* never listens."""

    deaf: str = "c"

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        return Step(state) if actor == self.deaf and isinstance(event, Deliver) else super().step(actor, state, event)


@pytest.mark.parametrize("deaf", ["a", "b", "c"])
def test_an_asymmetric_system_is_searched_without_symmetry(deaf: str) -> None:
    """A system that treats an actor differently is found out; the other reductions are used, and the report says so."""
    table = {**draw(1).table, (0, "tick"): (0, (("all", 0),)), (0, 0): (1, ())}
    system = Deaf(table, deaf=deaf)
    full = explore(system, parity, bounds=Bounds({"ticks": 2}), strategy=Full())

    reduced = explore(system, parity, bounds=Bounds({"ticks": 2}), strategy=Reduced(("dead", "symmetry")))

    assert reduced.report.reduced_by == ("dead",)
    assert "behaves differently after a renaming" in reduced.report.not_reduced["symmetry"]
    assert_same_verdicts(reduced, full)


def test_an_actor_with_a_budget_of_its_own_has_no_twin() -> None:
    """A budget that one actor alone may spend leaves nobody interchangeable with it."""
    only = EventFilter(local={("timeout", 0), ("command", 1)})
    report = check(raft_core(), bounds=Bounds({"timeouts": 1}), allow=only, strategy=Reduced("symmetry"))

    assert report.reduced_by == ()
    assert "no two actors are alike" in report.not_reduced["symmetry"]


def test_orders_that_name_a_server() -> None:
    """`transfer to s2` becomes `transfer to s3`: what is kept stands for the full space."""
    space = Space(options=Options(transfer=True), bounds={"timeouts": 1, "transfers": 1})
    system = space.cluster()
    options: dict[str, Any] = {"properties": space.properties_of(system), "bounds": space.bound}
    full = check(system, strategy=Full(), **options)

    reduced = check(system, strategy=Reduced("symmetry"), **options)

    assert (reduced.verdict, dict(reduced.not_reduced)) == ("pass", {})
    assert (reduced.states_represented, full.marks.get("began_transfer", 0) > 0) == (full.states, True)
    assert reduced.states < full.states / 5


@frozen
class OneFlaw(Alike):
    """As its actors are alike, except in one step of one of them, which leads to the number 9."""

    flaw: Hashable = None

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        if (actor, state, event) == self.flaw:
            return Step((9, None))
        return Step(state) if state[0] == 9 else super().step(actor, state, event)


@pytest.mark.parametrize("actors", ["abc", "abcd"])
@pytest.mark.parametrize("strategy", [Reduced(), Reduced("symmetry"), Reduced(REDUCTIONS)])
def test_a_single_asymmetric_step_is_found(actors: str, strategy: Reduced, monkeypatch: pytest.MonkeyPatch) -> None:
    """The sample has no step here, and the full search has hardly a turn."""
    monkeypatch.setattr("checker.model.sample.FIRST", 0)
    monkeypatch.setattr("checker.model.sample.EVERY", 1 << 40)
    monkeypatch.setattr(
        "checker.search.methods.FullMethod.advance",
        lambda method, _work: method.search.counts.limits_hit.append("max_states"),
    )
    asked = {
        "properties": [lambda states: all(number != 9 for number, _ in states.values())],
        "bounds": Bounds({"ticks": 2}),
    }
    for seed in range(8):
        system = OneFlaw(draw(seed).table, tuple(actors))
        tables = check(system, **asked, limits=Limits(depth=4), strategy=Full(ExactStates(graph=True))).graph.tables
        state, column, _number = random.Random(seed).choice([*tables.steps.items()])
        actor, value = tables.states[state]
        flawed = evolve(system, flaw=(actors[actor], value, tables.columns[actor][column]))

        assert [one.property for one in check(flawed, **asked, strategy=strategy).violations] == ["<lambda>"], seed


@pytest.mark.parametrize("wrong", [lambda _thing: [], lambda _thing: 1 / 0, lambda _thing: "text", lambda thing: thing])
def test_a_wrong_rename_costs_only_the_symmetry(wrong: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is right for the first states, so the search has begun when it goes wrong."""
    system, rename = Deaf({**draw(1).table, (0, "tick"): (0, (("all", 0),)), (0, 0): (1, ())}, deaf=""), Alike.rename
    monkeypatch.setattr(Alike, "rename", lambda *given: wrong(given[1]) if given[1] == (1, "b") else rename(*given))

    report = check(system, bounds=Bounds({"ticks": 2}), strategy=Reduced(("dead", "symmetry")))

    assert (report.verdict, report.reduced_by) == ("pass", ("dead",))


class NeverVotes:
    def may_vote_for(self, state, candidate):
        return False


def test_images_are_derived_only_if_no_code_of_the_user_takes_part(monkeypatch: pytest.MonkeyPatch) -> None:
    def derives(system: RaftSystem, **more: Any) -> bool:
        return may_derive_images(StateSpace(system=system, **more), Sample())

    standard = StandardStateMap(RecordingApp())

    checked = Properties.by_shape(RAFT_PROPERTIES)

    assert derives(RaftSystem(standard), monitors=checked.monitors, step_rules=checked.step_rules)
    assert not derives(RaftSystem(StandardStateMap(RecordingApp(), mixin=NeverVotes)))
    assert not derives(RaftSystem(standard, operations=["s2"]))
    assert not derives(RaftSystem(standard, own_states={"s1": standard}))
    assert not derives(RaftSystem(standard), state_constraint=lambda actor, _state: actor != "s3")
    assert not derives(RaftSystem(standard), step_rules=(StepRule("own", lambda *_step: None),))
    monkeypatch.setattr(FollowerState, "may_vote_for", NeverVotes.may_vote_for)
    assert not derives(RaftSystem(standard))
