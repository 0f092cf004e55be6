"""Reads the optional members of a system, and declares those that only raftframe's own systems have.

`OptionalMembers` in `system.py` has the public members, and `Abilities` adds the others. `abilities_of(system)` reads
them all, and `delegate_to` passes them through a wrapper.

A user's system is any object, so it may have an attribute `live` or `deadlines` for its own purposes. Only the public
members are looked up there, and their list must not grow. The others count on raftframe's own systems, on subclasses
that inherit them from those, and on wrappers that forward with `__getattr__`. So a new member changes nothing for an
existing system. For the same reason, no system inherits from `Abilities`: its subclasses would lose all these names.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import cache
from typing import TYPE_CHECKING, Any, Final, Protocol

from checker.model.support.own_code import origin_of
from checker.model.system import (
    ActorId,
    Bounds,
    EventKind,
    Feature,
    Message,
    OptionalMembers,
    State,
    System,
    do_nothing,
)

if TYPE_CHECKING:
    from checker.model.describing.description import Description
    from checker.model.environment import Timeout
    from checker.model.live import LiveNodes


class NodeRunner(Protocol):
    """The part of an `ObjectSystem`'s step runner that code for any system reads."""

    @property
    def has_waiting_code(self) -> bool:
        """True if code can wait between steps, on an event loop or on threads."""


class MeasuredStepper(Protocol):
    """The part of a `RaftAdapter`'s stepper that code for any system reads."""

    @property
    def facts(self) -> object:
        """The results of the adapter's probes, which print as one line."""


class Abilities(OptionalMembers):
    """All optional members of a system. `Any` stands for a user's value, or for a type of a higher layer."""

    # --- descriptions -------------------------------------------------------------------------------------------------

    describe_own_state: Callable[[State], Description] | None = None
    describe_own_message: Callable[[Message], Description] | None = None
    """These two return the user's own fields, which an adapter hides."""
    name_in_reports: Callable[[], str] | None = None
    """Return a better name than that of the class. Details of a variant follow it in parentheses."""
    _start_of: str = "the system's initial({!r})"
    """The subject of the error about an actor that fails to start."""
    _program_files: Callable[[], Collection[str]] = tuple
    """Return the source files of the programs that the nodes run."""
    _runs_other_programs: bool = False
    """True if the nodes are processes, whose source is unknown."""
    _test_isolation: Callable[..., None] | None = None
    """Raise CannotCheckError if such nodes share state. It is called after a search, and with `is_scenario=True`."""

    # --- states -------------------------------------------------------------------------------------------------------

    read_description: Callable[[Any, Callable[[Any], Any]], Any] | None = None
    """Do the same as `read`, and keep the answer."""
    _peek: Callable[[Any, Callable[[Any], Any]], Any] | None = None
    """Do the same as `read` for a question that changes nothing. A node that is alive then needs no snapshot."""
    is_partial: bool = False
    """True if a program prints only a part of its state."""
    visible: Callable[[Any], object] | None = None
    """Return the part of a live state in which a timer's effect would show."""
    forget_states: Callable[[], None] = do_nothing
    """Release the states that were reached so far."""
    adopt_unpickled_states: Callable[[], AbstractContextManager[None]] = nullcontext
    """Return a context in which the states of a checkpoint become those of this system."""

    # --- events, time and faults --------------------------------------------------------------------------------------

    scripted_kinds: Sequence[EventKind] = ()
    """The events that a run takes only on request."""
    _other_meanings: Callable[[], Mapping[str, str]] = dict
    """Return the event that a saved line may mean instead, for each event that releases have defined differently."""
    _takes_messages: bool = True
    """False if the nodes have no handler for messages."""
    _events: Collection[str] = ()
    """The names of the events that the user has defined."""
    _pending_timers: Callable[[Any], Sequence[Timeout]] | None = None
    """Return the timers that a node in this state waits for."""
    _clock_s: Callable[[Any], float] | None = None
    """Return the time of a node in this state. A system with `_pending_timers` has it."""
    _has_seen_time: Callable[[], bool] = bool
    """Check whether a step has read a clock. The code of a library is no part of `_named_environment`."""
    _named_environment: Callable[[], Collection[str]] = tuple
    """Return the parts of the environment, such as the time, that the code may read."""
    _max_delay_ms: int | None = None
    """The bound of `checker/runs/delays.py`."""
    _tick_periods_ms: Mapping[str, int] | None = None
    """The period of each tick. It is None if the time of this system is unknown, so that it can have no such bound."""
    _background: Sequence[str] = ()
    """The user's events that happen by themselves soon."""
    _idle_kinds: Callable[[Any], Collection[str]] | None = None
    """Return background events that are impossible at a node in this state."""
    _has_paused_tasks: Callable[[Any], bool] | None = None
    """Check whether a program that has printed this state has tasks that wait for the event `resume`."""
    deadlines: Mapping[str, float] | None = None
    """The deadlines of a Raft, in election timeouts."""
    crash_effects: Callable[[], Mapping[str, str]] | None = None
    """Return the effect of each event that crashes an actor, such as `{"crash": LOSES_UNSYNCED}`."""
    counts_writes: bool = False
    """True if the nodes restart from their files, so that a fault can aim at one write."""
    _most_writes: int = 0
    """The number of writes in the longest step so far."""
    _faults_in_restarts: bool | None = None
    """True if a fault that waits for a write can fire within a restart. It is None without simulated files."""
    _chooses_losses: bool = False
    """True if a program offers several outcomes for the writes that a crash loses."""
    _real_servers: Collection[ActorId] = ()
    """The nodes that are real servers, such as PostgreSQL. They take no requests of a workload."""
    _has_exited: Callable[[Any], bool] | None = None
    """Check whether the process of a node in this state has ended."""
    _is_stopping: Callable[[Any], bool] | None = None
    _grace_period_s: float | None = None
    """These two say whether it has got SIGTERM, and how long it may then take to exit."""

    # --- execution ----------------------------------------------------------------------------------------------------

    system: System | None = None
    """The system that this one wraps."""
    live: Callable[[], LiveNodes | None] | None = None
    """Return new live nodes, if the system is faster when its actors never go back."""
    has_threads: bool = False
    """True if a node can have Python threads."""
    wants_hold: Callable[[Any], bool] | None = None
    """Draw whether the step from a live state looks for a thread to hold."""
    _code_key: Any = None
    _request_threads_for: Callable[[Iterable[str]], None] = do_nothing
    """These two identify the code under test, and ask for threads if some events need them: see `late_threads.py`."""
    _forget_runtime: Callable[[], None] = do_nothing
    """Forget all that depends on the nodes' runtime, because they have got threads."""
    runner: NodeRunner | None = None
    wrappers: Mapping[str, Callable[..., Any]] | None = None
    """These two are the step runner of an `ObjectSystem`, and the functions around its events."""
    stepper: MeasuredStepper | None = None
    """The `Stepper` of a `RaftAdapter`."""

    # --- properties, clients and applications -------------------------------------------------------------------------

    _default_properties: Sequence[Any] = ()
    """The properties that `check` uses if it gets none."""
    _step_rules: Sequence[Any] = ()
    """The rules about single steps. A search reports a broken one if it finds no violation that follows from it."""
    complete_properties: Callable[..., Sequence[Any]] | None = None
    """Return the given properties as this system needs them, and with `adds_own` also its own."""
    recovered: Any = None
    """The condition that must hold after the faults have ended."""
    success_mark: str | None = None
    """The mark without which no search passes."""
    _unserved_operations: Callable[[Any, Iterable[Hashable]], Iterable[str]] | None = None
    """Return the operations that a state space calls, but which never succeed in the observations of its monitors."""
    _client_names: Sequence[ActorId] = ()
    """The last actors, which are clients and not nodes."""
    with_commands: Callable[[Callable[[Any, str], Any]], System] | None = None
    """Return the same system with this handler for clients' commands."""
    commands_between: Callable[[ActorId, State, State | None], Sequence[Any]] | None = None
    """Return each `AppliedCommand` between two states. The second one is None if the step has raised."""
    show_step: Callable[[ActorId, State, Any, bool], list[str]] | None = None
    """Take a step of the user's application again, as `HandlerCall.repeat` does."""
    APPLICATION_SEARCH: str | None = None
    """The `module:name` of a search of the application alone: see `checker/simulation/application.py`."""
    _has_own_application: bool = False
    """True if the user wrote the application. Only `APPLICATION_SEARCH` tests its contract."""

    # --- the scope of a verdict ---------------------------------------------------------------------------------------

    take_warnings: Callable[[], list[str]] | None = None
    """Return the new warnings about nodes that leave the simulation, as with a real file."""
    features_to_report: Callable[[Bounds, Sequence[Any]], Iterable[Feature]] | None = None
    """Do the same as `features`, for a system whose `features` are something else."""
    unexplored_races: Callable[[], str] = str
    """Return a phrase for the fault model, if threads or tasks are not preempted wherever real ones can be."""
    _fault_model: Callable[[], str] | None = None
    """Return the whole fault model, if the system chooses its faults itself."""
    _without: object = None
    _not_tried: Callable[[], Mapping[str, str]] | None = None
    """Read these two with `left_out` and `not_tried`."""
    _demands_in: Callable[[Sequence[Any]], Iterable[str]] | None = None
    """Return the demands without which these steps of a trace would not have happened."""
    _leaving_out: Callable[..., Any] | None = None
    """Return the same system without these faults and demands too."""
    _takes_without: bool = False
    """True if the user can write `without=` where she makes the system."""


PUBLIC_METHODS: Final = {
    **dict.fromkeys(("reference", "advice", "not_explored", "is_symmetric", "with_fixed_size", "close"), 0),
    **dict.fromkeys(("describe_message", "hidden_difference", "with_settings", "with_servers"), 1),
    **dict.fromkeys(("describe_state", "describe_details", "log_of", "read", "features", "validate_network"), 2),
    **dict.fromkeys(("rename", "rename_kind"), 2),
    "departure": 4,
}
"""The members that a user's system may define as methods, each with its number of arguments."""
PUBLIC_VALUES: Final = frozenset(OptionalMembers.__annotations__.keys() - PUBLIC_METHODS.keys())
MEMBERS: Final = frozenset({*OptionalMembers.__annotations__, *Abilities.__annotations__})
_NEEDS: Final = {
    "settings": ("with_settings",),
    "sizes": ("with_servers", "with_fixed_size"),
    "with_fixed_size": ("sizes", "with_servers"),
    "departure": ("rules_about_crashes",),
    "rules_about_crashes": ("departure",),
    "commands_between": ("show_step",),
    "show_step": ("commands_between",),
}
"""The members that count only beside others. Alone, such a name is the user's own."""


class _AdoptedSystem(Abilities):
    def __init__(self, system: object) -> None:
        self.adopted = system


def _member(name: str) -> property:
    default, needs = getattr(Abilities, name), _NEEDS.get(name)

    def read(self: _AdoptedSystem) -> object:
        found = hook(self.adopted, name)
        return default if found is None or (needs and not offers(self.adopted, needs)) else found

    return property(read)


for _name in MEMBERS:
    setattr(_AdoptedSystem, _name, _member(_name))

abilities_of: Final[Callable[[object], Abilities]] = _AdoptedSystem
"""Return the abilities of any system. Each is looked up when it is read, because an adapter computes many late."""


def delegate_to(attribute: str, *unchanged: str, **translated: str) -> Callable[[Any, str], Any]:
    """Return the `__getattr__` of a wrapper that has some members if the system in its *attribute* has them.

    Each *translated* member names the wrapper's method that replaces it. Raise TypeError for an undeclared member.
    """
    names = {*unchanged, *translated}
    if unknown := names - MEMBERS:
        raise TypeError(f"Abilities has no member {min(unknown)!r}; declare it there")

    def find(wrapper: object, name: str) -> Any:
        if name not in names or (found := hook(getattr(wrapper, attribute), name)) is None:
            raise AttributeError(f"{type(wrapper).__name__!r} object has no attribute {name!r}")
        return getattr(wrapper, translated[name]) if name in translated else found

    return find


def innermost_system(system: Any) -> Any:  # Any: a `System` with its optional members
    """Return the system inside all adapters and services around it."""
    while (wrapped := abilities_of(system).system) is not None:
        system = wrapped
    return system


def inner_system(system: System) -> System:
    """Return the system that *system* wraps, or else *system* itself."""
    wrapped = abilities_of(system).system
    return system if wrapped is None else wrapped


def state_reader(system: object) -> Callable[[Any, Callable[[Any], Any]], Any]:
    """Return the method `read` of *system*. Without one, a state stands for itself."""
    return abilities_of(system).read or (lambda state, question: question(state))


def offers(system: object, names: Iterable[str]) -> bool:
    """Check whether *system* has all the members *names*."""
    return all(hook(system, name) is not None for name in names)


def hook(system: object, name: str) -> object:
    """Return the member *name* of *system*, or None if it has none or uses the name for itself."""
    if name in PUBLIC_METHODS:
        method = getattr(system, name, None)
        fits = _takes(method.__func__, 1 + PUBLIC_METHODS[name]) if inspect.ismethod(method) else callable(method)
        return method if fits else None
    if name in PUBLIC_VALUES:
        value = getattr(system, name, None)
        return None if callable(value) else value
    kind: type = type(system)
    return getattr(system, name, None) if _is_ours(kind, name) or not _defines(system, name) else None


def _defines(system: object, name: str) -> bool:
    return hasattr(type(system), name) or name in getattr(system, "__dict__", ())


@cache
def _is_ours(kind: type, name: str) -> bool:
    """Check whether *kind* is one of raftframe's classes, or inherits the member *name* from one."""
    ours = [base for base in kind.__mro__ if origin_of(base.__module__) == "shipped"]
    return kind in ours or any(_declares(base, name) for base in ours)


def _declares(kind: type, name: str) -> bool:
    constructor = getattr(vars(kind).get("__init__"), "__code__", None)
    return name in (*vars(kind), *inspect.get_annotations(kind), *(constructor.co_names if constructor else ()))


@cache
def _takes(function: Callable[..., object], count: int) -> bool:
    try:
        inspect.signature(function, follow_wrapped=False).bind(*range(count))
    except TypeError:
        return False
    return True
