"""A small system for tests of the search without bounds."""

from attrs import frozen

from checker import Deliver, EventKind, Send, Step


@frozen
class Ledger:
    """`a` sends numbered payments, and `b` counts those that arrive."""

    actors = ("a", "b")
    local_kinds = (EventKind("pay", "payments"), EventKind("refund", "refunds"))

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            return Step(state + 1)
        return Step(state + 1, (Send("b", state),)) if (actor, event.kind) == ("a", "pay") else None


def no_more_than_paid(states):
    return states["b"] <= states["a"]
