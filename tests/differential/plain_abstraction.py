"""The network abstraction in plain Python, as its definition: one network for each tuple of everything else."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from attrs import evolve, frozen

from checker.model.state_space import (
    Channel,
    Delivery,
    GlobalState,
    LocalEvent,
    StateSpace,
    Transition,
    check_invariant,
)
from checker.model.system import Message
from checker.traces.replay import Properties

Sent = tuple[Channel, Message]


@frozen
class AbstractStates:
    """The network of each abstract state, which is a global state without channels; and the names of all alarms."""

    networks: dict[GlobalState, set[Sent]]
    alarms: set[str]


def abstract_plainly(rules: StateSpace, properties: Properties, most: int) -> AbstractStates | None:
    """Compute the fixpoint: nothing is removed from a network, and all of it is passed on to every successor.

    Return None if there are more than *most* abstract states.
    """
    first = rules.initial()
    networks: dict[GlobalState, set[Sent]] = defaultdict(set)
    alarms: set[str] = set()
    networks[without_network(first)] = set(sent_in(first))
    todo = [without_network(first)]
    while todo:
        if len(networks) > most:
            return None
        state = todo.pop()
        for invariant in properties.invariants:
            if check_invariant(rules.system, invariant, state) is not None:
                alarms.add(invariant.name)
        for transition in _transitions(rules, state, networks[state]):
            alarms |= {violation.property for violation in transition.violations}
            after = without_network(transition.state)
            network = networks[state] | set(sent_in(transition.state))
            if after not in networks or not network <= networks[after]:
                networks[after] |= network
                todo.append(after)
    return AbstractStates(dict(networks), alarms - properties.silent)


def without_network(state: GlobalState) -> GlobalState:
    """Return *state* without its channels."""
    return evolve(state, channels=())


def sent_in(state: GlobalState) -> Iterator[Sent]:
    """Yield every message in flight, with its channel."""
    return ((channel, message) for channel, content in state.channels for message in content.messages())


def _transitions(rules: StateSpace, state: GlobalState, network: set[Sent]) -> Iterator[Transition]:
    """Yield every local event of *state*, and the delivery of each message, as if no other were in flight."""
    yield from (one for one in rules.transitions(state) if isinstance(one.action, LocalEvent))
    for channel, message in sorted(network, key=repr):
        alone = evolve(state, channels=((channel, rules.network_rules.empty.add(message)),))
        yield from (one for one in rules.transitions(alone) if isinstance(one.action, Delivery))
