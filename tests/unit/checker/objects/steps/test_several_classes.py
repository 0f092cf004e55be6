"""A handler that is a method runs only on objects of its class. Other objects run their own."""

from types import SimpleNamespace

import pytest

from checker import Bounds, Deliver, Local, ObjectSystem, check


class Replica:
    def __init__(self, node):
        self.node, self.seen = node, ()

    def write(self):
        self.seen += ("write",)
        self.node.send("other", "copy")

    def receive(self, _sender, _message):
        self.seen += ("as a replica",)


class Tail(Replica):
    pass


class Master:
    def __init__(self, _node):
        self.seen = ()

    def receive(self, _sender, _message):
        self.seen += ("as a master",)


class Borrower:
    __init__, store = Replica.__init__, Replica.write


def plain_object(node):
    return SimpleNamespace(node=node, seen=())


def system_with(other, write=Replica.write):
    return ObjectSystem(
        ["replica", "other"],
        lambda name, node: Replica(node) if name == "replica" else other(node),
        Replica.receive,
        events={"write": write},
    )


def seen_after(system, event):
    step = system.step("other", system.initial("other"), event)
    return None if step is None else step.state.seen


@pytest.mark.parametrize(
    ("other", "seen"), [(Master, None), (Tail, ("write",)), (Borrower, ("write",)), (plain_object, ("write",))]
)
def test_a_method_is_an_event_of_the_objects_that_can_have_it(other, seen):
    assert seen_after(system_with(other), Local("write")) == seen


def test_a_plain_function_gets_every_object():
    system = system_with(Master, lambda self: setattr(self, "seen", ("any",)))

    assert seen_after(system, Local("write")) == ("any",)


@pytest.mark.parametrize(("other", "seen"), [(Master, "as a master"), (Tail, "as a replica")])
def test_each_class_receives_with_its_own_method(other, seen):
    assert seen_after(system_with(other), Deliver("replica", "copy")) == (seen,)


def test_a_message_to_a_class_without_the_handler_is_a_finding():
    report = check(system_with(Borrower), bounds=Bounds({"write": 1}))

    assert "Borrower has no method receive" in report.violations[0].reason
