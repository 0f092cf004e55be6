"""Makes the user's system for one record of arguments, and decides which faults and demands it supports."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, cast

from checker.errors import UsageError
from checker.model.abilities import abilities_of
from checker.model.faults.table import DEMANDS, FAULTS
from checker.model.faults.without import left_out, not_tried
from checker.model.faults.write_faults import POWER_FAILURE
from checker.model.live import DEADLINE_SUFFIX
from checker.model.state_space import validate_system
from checker.model.step_runner import describe_error
from checker.model.system import (
    System,
    kinds_by_name,
)
from checker.model.system_info import (
    KEEPS_UNSYNCED,
    crash_effects_of,
)
from checker.objects.system import ObjectSystem
from checker.objects.world.output import OUTPUT
from checker.pipes.system import PipeSystem, programs_without
from checker.raft.adapter.arguments import AdapterArguments
from checker.raft.adapter.clock import find_clock_event
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.events import find_events
from checker.raft.adapter.facts import Facts
from checker.raft.adapter.faults import counts_writes, possible_faults
from checker.raft.adapter.ordinary import (
    Wrapper,
    may_read_clock,
    refusal_wrappers,
    shown_by,
    tick_wrappers,
)
from checker.raft.adapter.programs import Conventions
from checker.raft.adapter.reading.fields import ReadFields, has_server_field
from checker.raft.adapter.reading.reader import Reader
from checker.raft.adapter.reading.spellings import message_fields
from checker.raft.adapter.settings import OUTSIDERS, chosen_values
from checker.raft.adapter.steps import StatedRaft, Stepper
from checker.raft.deadlines import DEADLINE_SETTINGS, checked_deadlines
from checker.raft.features import (
    FAIL_CALL,
)
from checker.raft.view import server_names


class RaftVariant:
    """A user's Raft with the size, the settings and the `without` of *arguments*.

    find: returns the variant of the same Raft for a changed record.
    adopt: gets a new `ObjectSystem` before its first step.
    """

    def __init__(
        self,
        arguments: AdapterArguments,
        find: Callable[[AdapterArguments], RaftVariant],
        adopt: Callable[[ObjectSystem], None],
    ) -> None:
        self.arguments, self._find, self._adopt = arguments, find, adopt

    @cached_property
    def original(self) -> RaftVariant:
        """The variant with the own size and the default settings. Its inference counts for all others."""
        return self._find(self.arguments.original)

    @cached_property
    def conventions(self) -> Conventions:
        """The arguments as they are stated. For a command line, a run without faults fills in the others."""
        if not self.arguments.is_program:
            return self.arguments.stated
        return self.infer() if self.original is self else self.original.conventions

    def infer(self, by_clock: Callable[..., Any] | None = None) -> Conventions:
        """Return the conventions of a command line. *by_clock* replaces the class of the servers that are watched."""
        from checker.raft.adapter.inference.conventions import infer  # only a command line needs it

        given = self.arguments
        is_guarded = "unguarded_commands" not in given.habits
        return infer(given.stated, given.servers, is_strict=given.heeds_trial, is_guarded=is_guarded, by_clock=by_clock)

    # --- the user's system --------------------------------------------------------------------------------------------

    @cached_property
    def system(self) -> System:
        """The user's own system. Raise AdapterError if it cannot be made."""
        arguments = self.arguments
        if arguments.is_pinned:
            return self._find(arguments.unpinned).system
        given, names = self.conventions.system, server_names(arguments.size)
        settings = arguments.without_settings(*self._pinned_deadlines).chosen_settings
        chosen = {name: arguments.outsiders if name == OUTSIDERS else value for name, value in settings.items()}
        if (plain := self.without_system_settings()) != arguments:  # a program serves all its settings in one process
            others = {name: value for name, value in chosen.items() if name not in arguments.settings}
            return cast(System, cast(Any, self._find(plain).system).with_settings(others))
        keywords = {name: values[0] for name, values in arguments.settings.items()} | chosen
        try:
            with programs_without(arguments.without, is_adapted=True):
                system: System = given if arguments.is_made else given(names, **keywords)
            if isinstance(system, ObjectSystem | PipeSystem):
                system = cast(Any, abilities_of(system)._leaving_out)(arguments.without, is_adapted=True)
        except UsageError:
            raise
        except Exception as error:
            raise AdapterError(f"making the system of {names} raised {describe_error(error)}") from error
        if isinstance(system, ObjectSystem):
            system.keep_whole(shown_by(self.conventions.server))
            system.wrap_events(refusal_wrappers(arguments.events, arguments.reply_to_call))
        with OUTPUT.discarded():  # this makes the servers
            validate_system(system)
        if isinstance(system, ObjectSystem):
            self._adopt(system)
        if not arguments.is_made and len(system.actors) != len(names):
            raise AdapterError(f"the system for {names} has the actors {system.actors}; make one for each name")
        if isinstance(system, ObjectSystem):
            system.wrap_events(self._tick_wrappers(system))
        elif arguments.tick_period_s is not None:
            raise AdapterError("tick_period_s moves the clock of Python nodes, which this system lacks; remove it")
        return system

    def _tick_wrappers(self, system: ObjectSystem) -> Mapping[str, Wrapper]:
        if self.original is not self:
            return dict(abilities_of(self.original.system).wrappers or {})
        if self.arguments.tick_period_s is not None:
            return tick_wrappers(self.bare_stepper(system, None), self.arguments.tick_period_s)
        if may_read_clock(system):
            with OUTPUT.discarded(), suppress(AdapterError):  # the adapter's stepper raises it again
                return tick_wrappers(self.bare_stepper(system, self.conventions.message or message_fields), None)
        return {}

    def new_reader(self, system: System, message: ReadFields | None, *has_spellings: Callable[[], bool]) -> Reader:
        """Return a reader of *system*, which reads messages with *message*."""
        server, first_index = self.conventions.server, 0 if self.conventions.first_index == 0 else 1
        reply, outsiders = self.arguments.reply_to_output, self.arguments.outsiders
        return Reader(system, server, message, reply, first_index, outsiders, *has_spellings)

    def bare_stepper(self, system: System, message: ReadFields | None, **others: Any) -> Stepper:
        """Return a stepper for a probe, which reads messages with *message* alone."""
        reader = self.new_reader(system, message)
        events = find_events(system, self.arguments.events, self.arguments.features)
        return Facts(StatedRaft(system, reader, events, **others)).original

    @property
    def has_threads(self) -> bool:
        """True if the servers run on threads of Python."""
        return isinstance(self.system, ObjectSystem) and self.system.has_threads

    # --- settings -----------------------------------------------------------------------------------------------------

    @property
    def with_defaults(self) -> RaftVariant:
        """The variant of the same size in which no setting is chosen."""
        return self._find(self.arguments.with_settings({}))

    @cached_property
    def settings(self) -> Mapping[str, Sequence[Any]]:
        """The values of the adapter's settings and of its system's. A chosen setting has only that value."""
        every = {**abilities_of(self.with_defaults.system).settings, **self.arguments.settings}
        if "slow_apply" in self.without and [*every.get("slow_apply", ())] == [False, True]:
            every["slow_apply"] = (False,)
        return every | {name: (value,) for name, value in self.arguments.chosen_settings.items()}

    def choosing(self, values: Mapping[str, Any]) -> AdapterArguments:
        """Return the record with *values* for some settings or deadlines. Raise UsageError for an unknown one."""
        known = self.with_defaults.settings
        times = {name: value for name, value in values.items() if name.endswith(DEADLINE_SUFFIX) and name not in known}
        checked_deadlines({name.removesuffix(DEADLINE_SUFFIX): value for name, value in times.items()})
        others = chosen_values(known, {name: value for name, value in values.items() if name not in times})
        return self.arguments.with_settings({**self.arguments.chosen_settings, **others, **times})

    def without_system_settings(self, *kept: str) -> AdapterArguments:
        """Return the record without the chosen settings that the system itself declares, except for those *kept*."""
        kept += (*self.arguments.settings, *self._pinned_deadlines)
        return self.arguments.without_settings(*self.arguments.chosen_settings.keys() - kept)

    @cached_property
    def _pinned_deadlines(self) -> list[str]:
        """The chosen settings that are deadlines. The user's own setting of such a name keeps its meaning."""
        names = (name for name in self.arguments.chosen_settings if name in DEADLINE_SETTINGS)
        return [name for name in names if name not in self.with_defaults.settings]

    @cached_property
    def deadlines(self) -> Mapping[str, float]:
        """The deadlines in election timeouts. Those of the project and of `--deadline` override the argument."""
        pinned = {DEADLINE_SETTINGS[name]: self.arguments.chosen_settings[name] for name in self._pinned_deadlines}
        return {**self.arguments.deadlines, **checked_deadlines(pinned)}

    # --- events, faults and demands -----------------------------------------------------------------------------------

    @cached_property
    def without(self) -> frozenset[str]:
        """The names that the adapter or its system leaves out."""
        return self.arguments.without | left_out(self.original.system)  # a variant may fail when it starts

    @cached_property
    def events(self) -> dict[str, str]:
        """The system's name for each event. Each restart is a power failure, unless the user has named it."""
        given = self.arguments.events
        if "power_failures" not in self.without and _can_lose_power(self.system):
            given = {"restart": POWER_FAILURE, **given}
        return find_events(self.system, given, self.arguments.features)

    @cached_property
    def habits(self) -> tuple[str, ...]:
        """The declared habits, and `calls` if calls can fail."""
        own = ["calls"] if FAIL_CALL in kinds_by_name(self.system) else []
        return tuple(dict.fromkeys((*self.arguments.habits, *own)))

    @cached_property
    def enabled(self) -> frozenset[str]:
        """The declared features, and the faults and demands that the system supports and does not leave out."""
        supported = {name for name, need in self._needs.items() if not need}
        return self.arguments.features | (supported - self.without)

    def not_tried(self) -> dict[str, str]:
        """Return the faults and demands that this Raft cannot have, each with the thing that it lacks."""
        needs = {name: need for name, need in self._needs.items() if need}
        if self.events.get("restart", POWER_FAILURE) != POWER_FAILURE and _can_lose_power(self.system):
            needs["power_failures"] = "events= without `restart`"
        return needs

    @cached_property
    def _needs(self) -> dict[str, str]:
        """The names that `requires:` can ask of this Raft, each with the thing that it lacks, or an empty text."""
        plain = self.original.system  # a variant may fail when it starts, which its runs report
        with OUTPUT.discarded():
            shows_requests = has_server_field(plain, self.conventions.server, "open_requests")
        system, events = self.system, self.events
        needs = {"strict_recovery": "", "clock": "" if find_clock_event(system, events) else "an event `elapse`"}
        if "unguarded_commands" not in self.habits:
            needs["any_role"] = ""
        if shows_requests or self.arguments.has_replies:  # otherwise the adapter itself answers the clients
            needs["answers"] = "" if shows_requests else DEMANDS["answers"].needs
        faults = possible_faults(system, events)
        if "slow_apply" in faults:
            needs["slow_apply"] = "" if faults["slow_apply"] else FAULTS["slow_apply"].needs
        for name in ("crash_points", "disk_faults"):
            if faults.get(name) or counts_writes(system, events):
                needs[name] = ""
            elif name in faults or "restart" in events:
                needs[name] = not_tried(system).get(name, FAULTS[name].needs)
        return needs


def _can_lose_power(system: System) -> bool:
    """Check whether a power failure can stand for the restart of *system*."""
    effects = crash_effects_of(system)
    if isinstance(system, ObjectSystem):  # the simulated power failure would bypass the user's own restart
        return effects["restart"] in (KEEPS_UNSYNCED, effects[POWER_FAILURE])
    return POWER_FAILURE in effects
