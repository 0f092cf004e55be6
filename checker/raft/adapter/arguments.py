"""The arguments of a `RaftAdapter` as one frozen record, and their checks.

Another size, setting or `without` is a changed record. Two records of one Raft differ only in those fields, so only
they are compared, and a record is the key of its adapter in the cache of variants.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, cast

from attrs import evolve, field, frozen

from checker.errors import did_you_mean
from checker.model.describing.description import show
from checker.model.environment import milliseconds_of
from checker.model.faults.table import FAULTS_AND_DEMANDS
from checker.model.state_space import NETWORKS
from checker.model.support.advice import phrase
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.ordinary import takes_result
from checker.raft.adapter.programs import Conventions, RaftProgram
from checker.raft.adapter.reading.fields import ReadFields
from checker.raft.adapter.settings import OUTSIDERS, check_settings
from checker.raft.features import EVENTS, FEATURES, PORTABLE_FEATURES, SIZES
from checker.raft.habits import HABITS

USUAL_SIZE: Final = 3


@frozen(kw_only=True)
class AdapterArguments:
    """The arguments that `RaftAdapter` documents, and the choices that make a variant of its Raft.

    stated: the arguments that are inferred for a command line, as the user has written them.
    chosen_size: the number of servers, if it differs from `servers`.
    chosen_settings: the values that replace the defaults of `settings`, sorted by name.
    is_pinned: random runs draw no other size.
    is_inferred: False if only the fields of a command line are read.
    """

    stated: Conventions = field(eq=False)
    reply: ReadFields | Callable[[int, Any], object] | None = field(eq=False)
    events: Mapping[str, Any] = field(eq=False)
    features: frozenset[str] = field(eq=False)
    servers: int | None = field(eq=False)
    settings: Mapping[str, Sequence[Any]] = field(eq=False)
    habits: tuple[str, ...] = field(eq=False)
    heeds_trial: bool = field(eq=False)
    deadlines: Mapping[str, float] = field(eq=False)
    ticks_left: ReadFields | None = field(eq=False)
    tick_period_s: float | None = field(eq=False)

    without: frozenset[str]
    chosen_size: int | None = None
    chosen_settings: Mapping[str, Any] = field(factory=dict, eq=lambda chosen: tuple(chosen.items()))
    is_pinned: bool = False
    is_inferred: bool = True

    @property
    def original(self) -> AdapterArguments:
        """The same Raft with its own size and the default settings."""
        return evolve(self, chosen_size=None, chosen_settings={}, is_pinned=False)

    @property
    def size(self) -> int:
        """The number of servers that are asked of the function `system`."""
        return (self.servers or USUAL_SIZE) if self.chosen_size is None else self.chosen_size

    @property
    def unpinned(self) -> AdapterArguments:
        """The record that differs only in its `sizes`. It has the same servers."""
        return evolve(self, is_pinned=False)

    def with_servers(self, count: int) -> AdapterArguments:
        """Return the record for *count* servers, unless the size is fixed. Only the Raft's own size can be pinned."""
        if count == self.size or self.is_made or (self.is_program and self.servers is not None):
            return self
        if count == (self.servers or USUAL_SIZE):
            return evolve(self, chosen_size=None)
        return evolve(self, chosen_size=count, is_pinned=False)

    def with_settings(self, chosen: Mapping[str, Any]) -> AdapterArguments:
        """Return the record in which exactly these settings are *chosen*."""
        return evolve(self, chosen_settings=dict(sorted(chosen.items())))

    def without_settings(self, *names: str) -> AdapterArguments:
        """Return the record with the default values of the settings *names*."""
        kept = {name: value for name, value in self.chosen_settings.items() if name not in names}
        return self if len(kept) == len(self.chosen_settings) else self.with_settings(kept)

    @property
    def sizes(self) -> tuple[int, ...]:
        """The numbers of servers that random runs draw from. A Raft that removes members may end up with one."""
        if self.is_made or self.is_pinned or self.servers is not None or self.chosen_size is not None:
            return ()
        return (*SIZES, 1) if "membership" in self.features and "no_single_server" not in self.habits else SIZES

    @property
    def outsiders(self) -> int:
        """The number of servers that begin outside the cluster. The smallest cluster that the Raft allows is left."""
        wanted: int = self.chosen_settings.get(OUTSIDERS, 0)
        size = len(self.stated.system.actors) if self.is_made else self.size
        return max(0, min(wanted, size - (2 if "no_single_server" in self.habits else 1)))

    @property
    def is_made(self) -> bool:
        """True if the user has given a system, and no function that makes one."""
        return hasattr(self.stated.system, "step") and not isinstance(self.stated.system, type)

    @property
    def is_program(self) -> bool:
        """True if the user has given a command line."""
        return type(self.stated.system) is RaftProgram

    @property
    def reply_to_call(self) -> Any:
        """`reply` if it reads the result of a command's call, or else None."""
        return self.reply if takes_result(self.reply) else None

    @property
    def reply_to_output(self) -> ReadFields | None:
        """`reply` if it reads the outputs of a server, or else None."""
        return None if takes_result(self.reply) else cast(ReadFields | None, self.reply)

    @property
    def has_replies(self) -> bool:
        """True if the servers answer their clients. Otherwise the adapter does."""
        return self.reply is not None or "reads" in self.features

    def with_program(self, folder: str, options: Mapping[str, Any]) -> AdapterArguments:
        """Return the record in which a program replaces the command lines. It gets the functions in `events`.

        *options* are the arguments that belong to a command line. Raise AdapterError if they come without one.
        """
        lines, events = self.stated.system, self.events
        if not isinstance(lines, str | list | tuple):
            for name in (name for name, value in options.items() if value):
                raise AdapterError(f"{name}= belongs to a command line; remove it, or give one in place of the system")
            return self
        given = {name: value for name, value in options.items() if value is not None}
        own = {"command": given.pop("command", None)}
        if not callable(own["command"]) or self.stated.server is None:
            raise AdapterError(
                "a command line needs the client call and the fields, as in command=lambda s, n: s.node.put('x', n), "
                "server=lambda s: dict(role=s.node.role, term=s.node.term, log=s.node.log, commit=s.node.commit). "
                "`s` has the variables of the program. `raftframe draft` proposes both"
            )
        if isinstance(events, Mapping):
            own |= {name: act for name, act in events.items() if callable(act)}
            events = {name: one for name, one in events.items() if not callable(one)}
        program = RaftProgram([lines] if isinstance(lines, str) else lines, own, folder=folder, **given)
        stated = self.stated._replace(system=program)
        return evolve(self, stated=stated, events=events, servers=program.only_size(self.servers))

    def check(self) -> None:
        """Raise AdapterError for a wrong argument."""
        stated = self.stated
        if not self.is_made and not callable(stated.system):
            way_out = "give one, a function from names to a system, or a command line"
            raise AdapterError(f"{show(stated.system)} is not a system; {way_out}")
        decode = stated.system.decode if self.is_program else None
        readers = {"server": stated.server, "message": stated.message, "reply": self.reply_to_output, "decode": decode}
        for name, read in readers.items():
            if read is not None and not callable(read):
                raise AdapterError(f"{name} is {show(read)}; write a function that returns a dict of fields")
        if not isinstance(self.events, Mapping):
            raise AdapterError(f"events is {show(self.events)}; write a dict, as in events={{'timeout': 'tick'}}")
        for name in sorted(self.features & FAULTS_AND_DEMANDS.keys()):
            raise AdapterError(f"features names parts of Raft, and every test has {name!r} anyway; remove it")
        choices: tuple[tuple[str, Iterable[object], Iterable[object]], ...] = (
            ("event", self.events, EVENTS),
            ("feature", sorted(self.features, key=str), PORTABLE_FEATURES),
            ("deviation", self.habits, HABITS),
            ("network", [] if stated.network is None else [stated.network], NETWORKS),
            ("first_index", [] if stated.first_index is None else [stated.first_index], (0, 1)),
        )
        for what, given, known in choices:
            for one in given:
                if one not in list(known):
                    raise AdapterError(f"{phrase('RaftAdapter')} knows no {what} {one!r}; {did_you_mean(one, known)}")
        self._check_features()
        if self.servers is not None and (not isinstance(self.servers, int) or self.servers < 1):
            raise AdapterError(f"servers is {self.servers!r}; write a number, 1 or more")
        milliseconds_of("tick_period_s", self.tick_period_s, "between two ticks")
        check_settings(self.settings, is_made=self.is_made or self.is_program)

    def _check_features(self) -> None:
        for habit in self.habits:
            if HABITS[habit].usual in self.features:
                raise AdapterError(f"deviation {habit!r} contradicts the feature {HABITS[habit].usual!r}; remove one")
        for feature in sorted(self.features):
            needed = FEATURES[feature].refines
            if needed in PORTABLE_FEATURES and needed not in self.features:
                raise AdapterError(f"features has {feature!r}, which is a part of {needed!r}; write {needed!r} too")
