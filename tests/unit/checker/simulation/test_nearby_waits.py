"""The search near a saved run waits for a late message, but not for each one that a fix has removed."""

from types import SimpleNamespace

from checker import Bounds, ObjectSystem
from checker.model.state_space import StateSpace
from checker.simulation.nearby import MOST_REPEATS, NearbySearch
from checker.traces.matching import DELIVER, EVENT, SavedStep, StepMatcher
from checker.traces.replay import Properties

TICK = SavedStep(EVENT, "a", "a", "tick")
LATE, REMOVED = (SavedStep(DELIVER, "a", target) for target in "bc")


def steps_taken(saved, *, period):
    """Return the length of the run that follows the *saved* steps, if a sends to b at every *period*-th tick."""

    def tick(server):
        server.ticks += 1
        if server.ticks % period == 0:
            server.send("b", server.ticks)

    system = ObjectSystem(
        ["a", "b", "c"],
        lambda _name, node: SimpleNamespace(ticks=0, send=node.send),
        on_message=lambda *_: None,
        events={"tick": tick},
    )
    search = NearbySearch(
        space=StateSpace(system=system, bounds=Bounds({"tick": 1})),
        properties=Properties.by_shape([]),
        steps=saved,
        matcher=StepMatcher(system),
        only_waits_longer=True,
    )
    return len(search.find_counted_run(0).actions)


def test_removed_messages_share_one_budget_of_repeats():
    assert MOST_REPEATS < steps_taken([TICK, *[REMOVED] * 20], period=10_000) <= 1 + 2 * MOST_REPEATS


def test_successful_waits_do_not_shorten_later_ones():
    assert steps_taken([TICK, *[LATE] * 3], period=90) == 3 * (90 + 1)


def test_a_late_message_is_awaited_after_a_removed_one():
    assert steps_taken([TICK, REMOVED, LATE], period=140) == 140 + 1
