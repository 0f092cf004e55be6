"""The runs of the search without bounds are runs of the state space, and end in the same states."""

import pytest
from attrs import evolve

from checker import Bounds, Unbounded, check
from checker.model.state_space import NETWORKS
from checker.simulation.search import without_bounds
from checker.traces.replay import Properties, replay_in_space
from tests.differential.random_systems import draw_rules, explore_plainly
from tests.differential.sampling import new_run, variant_of

MUTED = {"no_handler_error", "rule", "moves"}


def in_flight(state):
    return {(*channel, message) for channel, content in state.channels for message in content.messages()}


def in_flight_of(run):
    return {(run.rules.actors[one.source], run.rules.actors[one.target], one.message) for one in run.flight}


@pytest.mark.parametrize("has_bounds", [True, False])
@pytest.mark.parametrize("network", NETWORKS)
def test_the_state_space_replays_every_sampled_run(network, has_bounds):
    moves = 0
    for seed in range(12):
        space, _ = draw_rules(seed, [network])
        if not has_bounds:
            space = evolve(space, bounds=without_bounds(space.system, network, None, has_temporal=False))
        variant = variant_of(space, Properties(step_rules=space.step_rules, monitors=space.monitors))
        for number in range(4):
            run = new_run(variant, number, muted=MUTED)
            variant.guide.strategy(run).take_phases(6)
            end = replay_in_space(space, Properties(), run.actions(), stop_at_first=False).states[-1]
            moves += len(run.moves)

            assert end.states == tuple(run.states)
            assert [state for _, state in end.monitors] == run.checks.histories
            assert in_flight(end) == in_flight_of(run) or (
                network == "ever-sent" and in_flight(end) > in_flight_of(run)
            )
    assert moves > 100


def test_sampling_finds_only_what_the_plain_search_finds_and_nearly_all_of_it():
    expected = found = 0
    for seed in range(16):
        space, properties = draw_rules(seed, ["unordered", "fifo"])
        if any(kind.budget is None for kind in space.system.local_kinds):
            continue  # its space has no end
        plain = {*explore_plainly(space, Properties.by_shape(properties), 99).broken}
        arguments = {"blocked": space.blocked, "allow": space.allow, "state_constraint": space.state_constraint}
        report = check(
            space.system,
            properties=properties,
            bounds=space.bounds,
            network=space.network,
            strategy=Unbounded(runs=40),
            stop_at_first=False,
            **arguments,
        )
        sampled = {violation.property for violation in report.violations}
        expected, found = expected + len(plain), found + len(sampled)

        assert sampled <= plain
    assert found >= 0.9 * expected > 5


def test_a_message_that_has_arrived_cannot_arrive_again_without_duplicates():
    space, _ = draw_rules(1, ["unordered"])
    space = evolve(space, bounds=Bounds({"ticks": 9, "tocks": 9}), blocked=())
    run = new_run(variant_of(evolve(space, monitors=(), step_rules=())), 0, muted=MUTED)
    run.rules.guide.strategy(run).take_phases(30)

    assert run.arrived
    assert not any(map(run.can_arrive, run.arrived))
