"""Messages that are equal for `==`, and that a step can tell apart, are different messages."""

from __future__ import annotations

import pickle

import pytest

from checker import Bounds, Deliver, EventKind, Send, Step, check
from checker.model.channels import Bag


class SendsOneTwice:
    """`a` sends 1 and 1.0. `b` notes the types in the order of arrival."""

    actors = ("a", "b")
    local_kinds = (EventKind("send", "sends"),)

    def initial(self, actor):
        return ()

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            return Step((*state, type(event.message[1]).__name__)[-2:])
        return Step(state, (Send("b", ("put", 1)), Send("b", ("put", 1.0)))) if actor == "a" else None


@pytest.mark.parametrize("network", ["unordered", "ever-sent"])
def test_a_counterexample_delivers_the_second_of_two_equal_messages_first(network: str) -> None:
    def in_order(states):
        return states["b"] != ("float", "int")

    report = check(SendsOneTwice(), properties=[in_order], bounds=Bounds({"sends": 1}), network=network)

    (failure,) = report.violations
    assert failure.property == "in_order"
    assert [step.message for step in failure.trace.steps] == [None, 2, 1]


def test_a_bag_keeps_equal_messages_apart_after_pickling() -> None:
    bag = pickle.loads(pickle.dumps(Bag().add(1).add(1.0).add(1)))

    assert repr(bag.take(1.0).messages()) == "(1, 1)"
    assert bag != Bag().add(1).add(1).add(1)
