"""A system under test: actors that change only by handling one event at a time.

The checker does not know Raft. A `System` tells it

* the actors, and the state in which each begins;
* the *local events* (a timeout, a client command, a crash ...) that an actor can have, and the budget that each spends;
* the reaction of one actor to one event: its next state, and the messages that it sends.

`OptionalMembers` lists everything else that your system can offer.

The network is not part of the system. Messages in flight, their order and their loss are modelled in `state_space.py`.

Every result of the checker relies on this contract of `System.step`:

1. It is a function: the same actor, state and event give an equal `Step` every time. It uses no clock, no randomness
   and no iteration over an unordered set, and it keeps no state between calls.
2. It does not change its arguments. States and messages are immutable, hashable values that can be pickled.
3. It returns None if and only if the event is impossible in that state: a leader has no election timeout. A message
   that the actor ignores is possible; return the unchanged state for it.
4. It may raise. The checker reports that as a violation of `no_handler_error`, with the trace that leads there.
5. It may return a tuple of `Step`s: the event has one of these outcomes, and the checker explores each. Their `choice`s
   say what was chosen, such as the idle worker that gets a job, or a random number.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from typing import Any, Final, Protocol, TypeAlias, runtime_checkable

from attrs import field, frozen

from checker.errors import UsageError

ActorId: TypeAlias = Hashable
"""The name of an actor: any hashable value."""
State: TypeAlias = Hashable
"""The local state of an actor."""
Message: TypeAlias = Hashable
"""The content of a message."""
Mark: TypeAlias = str

MESSAGE_DISCARDED: Final = "message_discarded"
"""The mark of a delivery that the code under test never sees, such as the response to a call that has timed out."""
EVENT_IGNORED: Final = "event_ignored"
"""The mark of a local event that ran and missed its purpose, such as an election timeout at a learner."""


@frozen
class Deliver:
    """The arrival of a message at the actor that it was sent to."""

    source: ActorId
    message: Message


@frozen
class Local:
    """An event that is not the arrival of a message, such as a timeout. `kind` names an `EventKind` of the system.

    `number` is 0 unless the kind is numbered. Then it counts, over all actors and from 0, the events that spent the
    same budget before this one. Client commands are numbered, so that each command of a run has a value of its own.
    """

    kind: str
    number: int = 0


@frozen
class ClientCommand(Local):
    """An event that carries a client's command, from a scenario line `client c1 TEXT to n`. `text` is the command.

    A system gets these if its attribute `takes_commands` is true. Searches make none.
    """

    kind: str = field(default="client", init=False)
    number: int = field(default=0, init=False)
    client: str = ""
    text: str = ""


@frozen
class Disconnected:
    """The event that tells an actor that its connection to `peer` was lost. Only the network `tcp` has it.

    It arrives before anything that the peer sends on a new connection. If `System.step` returns None for it, the actor
    ignores it.
    """

    peer: ActorId


Event: TypeAlias = Deliver | Local | Disconnected
"""The input of one step of an actor."""


@frozen
class EventKind:
    """A kind of local event, and the budget that each occurrence spends.

    Without a budget, the event may happen whenever `System.step` does not return None for it. Use this for events that
    the system bounds itself, such as pending timers. A report warns if an event is allowed and never happens, unless it
    is not `is_expected`.
    """

    name: str
    budget: str | None = None
    numbered: bool = False
    is_expected: bool = field(default=True, kw_only=True)


@frozen
class Send:
    """A message that a step sends to *target*. That is an actor; an actor may send to itself."""

    target: ActorId
    message: Message


@frozen
class FinalSend(Send):
    """A message that left the actor before it crashed in the same step. These come first in `Step.sends`."""


@frozen
class Step:
    """The reaction of one actor to one event.

    `sends` are in the order of sending. `marks` name what happened (`became leader`) for coverage, monitors and
    pictures. `outputs` are answers to the outside, such as a reply to a client; no actor receives them.

    `disconnects` means that the actor loses all its connections, as in a crash. It matters on the network `tcp` only:
    the messages on these connections are lost in both directions, and each peer is told. What the step sends goes out
    on new connections, except for a `FinalSend`.

    `choice` is a short text that distinguishes this outcome from the other possible outcomes of the same event. Traces
    show it, and a replay makes the same choice.
    """

    state: State
    sends: tuple[Send, ...] = ()
    marks: tuple[Mark, ...] = ()
    outputs: tuple[Hashable, ...] = ()
    choice: str = ""
    disconnects: bool = False


Steps: TypeAlias = tuple[Step, ...]  # the possible outcomes of one event; none if the event is impossible


def as_steps(result: Step | Steps | None) -> Steps:
    """Return what `System.step` returned as a tuple."""
    if result is None:
        return ()
    return result if isinstance(result, tuple) else (result,)


def as_result(steps: Steps) -> Step | Steps | None:
    """Return *steps* as `System.step` would return them."""
    if not steps:
        return None
    return steps if len(steps) > 1 else steps[0]


@runtime_checkable
class System(Protocol):
    """A system of actors. Any object with these members will do; it need not inherit from this class."""

    @property
    def actors(self) -> tuple[ActorId, ...]:
        """Return every actor, always in the same order."""

    @property
    def local_kinds(self) -> tuple[EventKind, ...]:
        """Return every kind of local event. Each actor may have events of a kind until the kind's budget is spent."""

    def initial(self, actor: ActorId) -> State:
        """Return the state in which *actor* begins."""

    def step(self, actor: ActorId, state: State, event: Event) -> Step | Steps | None:
        """Return the reaction of *actor* to *event* in *state*, or None if *event* is impossible there.

        If several reactions are possible, return all of them, each with a `choice` of its own.
        """


def do_nothing(*_arguments: object) -> None:
    """Stand in for a method that a system does not offer."""


class OptionalMembers:
    """The members that a system can offer beside those of `System`, each with its type and its default.

    To offer one, define a method or an attribute of that name. Do not inherit from this class. A method counts only if
    it takes the arguments that are declared here. `Any` stands for a value of yours, or for the type that is named.
    """

    # --- traces -------------------------------------------------------------------------------------------------------

    describe_state: Callable[[ActorId, State], Mapping[str, str]] | None = None
    """Return short texts by field name, the most important first. Without it, traces show the state's fields."""
    describe_message: Callable[[Message], str] | None = None
    """Return one line: the message's type first, then the fields that distinguish it from others of its type.

    Traces call this and `describe_state` whatever their parameters are, so that they can show a mistake in them.
    """
    describe_details: Callable[[ActorId, State], Mapping[str, str]] | None = None
    """Return the fields that traces show only if a step departs from the `reference` in nothing else."""
    log_of: Callable[[ActorId, State], Any] | None = None
    """Return the `ActorLog` that pages draw, or None for an actor without a replicated log."""
    reference: Callable[[], Reference | None] = do_nothing
    """Return a system that is known to be right. Traces show each step that has another result there."""
    departure: Callable[[ActorId, State, Event, Step], Any] | None = None
    """In place of a `reference`: return the `Departure` of a step from the system's own rules, or None."""
    rules_about_crashes: Collection[str] = ()
    """The rules whose breach a trace shows only if the actor crashes later. This and `departure` need each other."""

    # --- states -------------------------------------------------------------------------------------------------------

    read: Callable[[Any, Callable[[Any], Any]], Any] | None = None
    """For a state that stands for a changing object: return question(object), while it is as it was in that state."""
    ignored: Collection[str] = ()
    """The attributes that are no part of a state."""
    hidden_difference: Callable[[Any], Hashable] | None = None
    """Return a key for the hidden data in which two ways to reach a state differ, or None if there is none.

    The search repeats all of its first steps from the other history, and later a sample of those with the same key.
    """

    # --- events and execution -----------------------------------------------------------------------------------------

    takes_commands: bool = False
    """True if `step` accepts a `ClientCommand`."""
    network: str | None = None
    """The default network."""
    validate_network: Callable[[str, Bounds], None] = do_nothing
    """Raise UsageError if the actors cannot communicate through this network, with the faults in these bounds."""
    states_per_step: int | None = None
    """For slow steps: the number of states that a full search expands in the time of one step."""
    close: Callable[[], None] = do_nothing
    """Release the system's processes and files."""

    # --- variants, of which each sampled run draws one ----------------------------------------------------------------

    settings: Mapping[str, Sequence[Any]] = {}
    """The values of each setting: texts, numbers or bools. The first value is the default. It needs `with_settings`."""
    with_settings: Callable[[Mapping[str, Any]], System] | None = None
    """Return the same system, whose `settings` have only these values. Raise UsageError for an unknown one."""
    sizes: Sequence[int] = ()
    """The numbers of servers to draw from, its own first. A number that stands twice is drawn twice as often.

    It needs `with_servers` and `with_fixed_size`.
    """
    with_servers: Callable[[int], System] | None = None
    """Return the same system with this number of servers. Raise UsageError if it cannot have so many."""
    with_fixed_size: Callable[[], System] | None = None
    """Return the same system without `sizes`."""

    # --- symmetry (docs/internals/proofs.md) --------------------------------------------------------------------------

    rename: Callable[[Hashable, Mapping[ActorId, ActorId]], Hashable] | None = None
    """Return a state, a message, a monitor's state or an observation, with the name of each actor replaced.

    `checker.model.renaming.rename_actors` does this for attrs values, if no other text equals the name of an actor.
    """
    rename_kind: Callable[[str, Mapping[ActorId, ActorId]], str] | None = None
    """Return the image of a kind of event, such as `transfer to s2`, or "" if the system has no such kind."""
    is_symmetric: Callable[[], bool] = bool
    """Check whether all actors are alike. Unless the system reaches a user's code, only a sample is then tested."""

    # --- the scope of a verdict ---------------------------------------------------------------------------------------

    not_explored: Callable[[], str | None] = do_nothing
    """Return the cases that the steps have left out so far, and how to try them, or None."""
    advice: Callable[[], tuple[str, ...]] = tuple
    """Return sentences on how the next search could be smaller."""
    features: Callable[[Bounds, Sequence[Any]], Iterable[Feature]] | None = None
    """Return the commands and options that a report lists as exercised or not, for these bounds and properties."""


@frozen
class Reference:
    """A system with the actors, states and messages of another, but with rules that are known to be right. `name` names
    them in traces, such as `standard Raft`.
    """

    name: str
    system: System


@frozen
class Feature:
    """A command or an option of a system. It was exercised if one of `signs`, events and marks, has happened.

    `budgets` are the least bounds that lead to it, or None if no bounds do. `option` is the option that would switch it
    on, and `flag` is any other advice. If it `is_expected`, because the user has asked for it, a report warns without.
    A feature without signs is left out of the search. If the property `disables` cannot fail without it, a report does
    not list that property as checked. A report calls the feature by its `title`, if it has one.
    """

    name: str
    signs: frozenset[str]
    flag: str = ""
    is_expected: bool = False
    budgets: Mapping[str, int] | None = field(factory=dict, kw_only=True, hash=False)
    option: str = field(default="", kw_only=True)
    disables: str = field(default="", kw_only=True)
    title: str = field(default="", kw_only=True)


@frozen
class Bounds:
    """The bounds of a search: how many events of each kind, such as timeouts, one run may have.

    `budgets` maps the name of a budget (timeouts, commands, crashes, drops, duplicates ...) to a number. A budget that
    is not named is 0, but `check` allows one of the `preemptions`. Bounds define the space, so a search that has
    covered everything within them is *complete*.
    """

    budgets: Mapping[str, int] = field(factory=dict)

    def of(self, budget: str) -> int:
        """Return how often *budget* may be spent in one run."""
        return self.budgets.get(budget, 0)

    def allow(self, kind: EventKind) -> bool:
        """Check whether an event of *kind* may happen at all."""
        return kind.budget is None or self.of(kind.budget) > 0


def kinds_by_name(system: System) -> dict[str, EventKind]:
    """Return the kinds of local events of *system*, in their order."""
    return {kind.name: kind for kind in system.local_kinds}


def expect_events(system: System, bounds: Bounds, write: Callable[[str], str]) -> None:
    """Raise UsageError if *bounds* allow no local event of *system*.

    *write* turns the name of a budget into the text that the user would write to allow it.
    """
    kinds = system.local_kinds
    if not kinds:
        raise UsageError("nothing may happen: the system has no local events; name one in its `local_kinds`")
    if not any(map(bounds.allow, kinds)):
        names = ", ".join(kind.name for kind in kinds)
        raise UsageError(
            f"nothing may happen: no budget for {names}; allow something, as in {write(str(kinds[0].budget))}"
        )
