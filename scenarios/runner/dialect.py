"""A dialect: the words that a scenario may use for a system, and their meaning.

`Dialect` itself works for every `System`. Actors have their own names, each local event is a verb, and conditions read
the fields of states. A subclass adds verbs, roles, conditions, properties and modes; `scenarios/dialects.py` says which
systems it is for. The members of `Setup` say how it reads states and messages.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any, ClassVar, TypeAlias

from attrs import evolve, frozen

from checker.model.abilities import abilities_of
from checker.model.describing.description import assignments
from checker.model.faults.write_faults import FINISH_WRITE
from checker.model.properties import Property, as_property
from checker.model.system import System
from checker.model.system_info import SystemInfo, describe_fault_model, system_name
from checker.traces.recording import describe_state
from scenarios.language import tree
from scenarios.language.loaded import Header
from scenarios.language.terms import Condition
from scenarios.language.vocabulary import NETWORK_BUDGETS, Vocabulary
from scenarios.runner.cluster.controlled import Cluster, describe_envelope
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.write_faults import ArmedFault, PendingWriteFault, WriteFault
from scenarios.runner.conditions import Conditions
from scenarios.runner.counterexamples.replay import Replayer
from scenarios.runner.resolving import Resolver
from scenarios.runner.user_code import reported_name

Handlers: TypeAlias = Mapping[type[tree.Statement], Callable[[Any, Any], None]]
"""The handler of each kind of statement. It gets the `Run`, and the statement of its own kind."""
Progress: TypeAlias = Callable[[], AbstractContextManager[Callable[[Any], None] | None]]
"""Returns a context for one search, which yields the function that shows its progress."""


@frozen
class Overrides:
    """The options of a run that replace or add to its header. `event_logs` is the folder for real servers' events."""

    seed: int | None = None
    state_map: str | None = None
    event_logs: Path | None = None
    progress: Progress = nullcontext
    system: System | None = None  # in place of the one that the header names
    properties: tuple[Property, ...] = ()  # of the user, beside those that the header names
    keep_going: bool = False  # searches go on after a violation
    runs_to_end: bool = False  # a baseline lists every failure, so even a slow system finishes its run
    ends_early: bool = False  # no baseline accepts or records a failure, so the run may end soon after a violation


class Dialect(Setup):
    """One system, and everything that a scenario needs to run on it."""

    handlers: ClassVar[Handlers] = {}
    """The handlers of the dialect's verbs. They may replace those of `scenarios/runner/verbs`."""
    progress: Progress = staticmethod(nullcontext)
    cluster_class: ClassVar[type[Cluster]] = Cluster
    resolver_class: ClassVar[type[Resolver]] = Resolver
    conditions_class: ClassVar[type[Conditions]] = Conditions
    replayer_class: ClassVar[type[Replayer]] = Replayer
    changing_classes: ClassVar[tuple[type, ...]] = ()
    """The classes of the dialect whose objects change during a run, beside those of the runner and their subclasses."""
    has_strict_counterexamples: ClassVar[bool] = False
    """Whether the lines of a counterexample go without `try`, up to the first step that departs from the reference."""
    replays_drafts: ClassVar[bool] = False
    """Whether the lines of a counterexample depend on the cluster's states, so that even a draft needs a replay."""

    @classmethod
    def size_for(cls, system: Any, servers: int | None, path: str) -> int | None:
        """Return the size in which to make *system* for the file *path*. Any other than *servers* skips the file."""
        return servers

    @classmethod
    def vocabulary_of(cls, system: System) -> Vocabulary:
        """Return the words of scenarios about *system*."""
        return Vocabulary(
            actors=tuple(map(str, system.actors)),
            events=tuple(kind.name for kind in system.local_kinds),
            budgets={kind.name: kind.budget for kind in system.local_kinds} | NETWORK_BUDGETS,
        )

    @classmethod
    def vocabulary_for(cls, system: System, path: str, header: Header) -> Vocabulary:
        """Return the words of the file *path* with this *header* about *system*."""
        return cls.vocabulary_of(system)

    @property
    def searched_properties(self) -> tuple[Property, ...]:
        """The standard properties that end a search."""
        return self.standard_properties

    @property
    def write_fault_class(self) -> type[WriteFault]:
        """The way in which a `sweep` reaches the writes of this system."""
        counts_writes = abilities_of(self.system).counts_writes and FINISH_WRITE not in self.kinds
        return ArmedFault if counts_writes else PendingWriteFault

    def own_property(self, given: Any, name: str) -> Property:  # Any: the user's object
        """Return the property *name* that a header names. Raise UsageError if *given* is none."""
        found = as_property(given)
        return found if found.name == name else evolve(found, name=name)

    def system_info(self, mode: str = "sim") -> SystemInfo:
        """Return the name of the system, and what the faults of a scenario do to it in *mode*."""
        reference = dict(self.references).get("system")
        name = reported_name(reference, self.header.replaced_settings) if reference else system_name(self.system)
        return SystemInfo(name, describe_fault_model(self.system, self.network))

    def operations_in(self, atom: Condition) -> Iterator[tuple[str, bool]]:
        """Yield each client operation that *atom* names, and whether *atom* holds if that operation never starts."""
        yield from ()

    def headers_of_saved(self, cluster: Cluster) -> dict[str, str]:
        """Return the headers with which the events of *cluster* keep their meaning as lines."""
        return {}

    def may_shrink(self) -> bool:
        """Check whether any event of a counterexample may go. Without the expiry of a lease, correct code fails too."""
        return True

    def problem_in(self, mode: str) -> str | None:
        """Return why the scenario cannot run on this system in *mode*, or None if it can. It is then skipped."""
        if mode != "sim":
            return f"a system of your own runs in the mode sim, not in {mode}"
        wanted = self.header.server_count
        if wanted is not None and wanted != len(self.actors) and self.header.is_system_replaced:
            return f"it needs {wanted} servers, and the system has {len(self.actors)}"
        return None

    def new_cluster(self, mode: str = "sim", title: str = "", properties: Iterable[Property] | None = None) -> Cluster:
        """Return servers that have just started. They check *properties*; None means those of the setup."""
        cluster = self.cluster_class(self, title=title, properties=properties)
        cluster.check_states()
        return cluster

    def plan_class(self) -> type[Any] | None:
        """Return the subclass of `exploration.Plan` for searches, or None.

        A method, since searches are slow to import.
        """
        return None

    def name_in_commands(self, instance_id: str) -> str:
        """Return the name by which a command finds the instance *instance_id*."""
        return instance_id

    def is_background(self, kind: str) -> bool:
        """Check whether events of *kind* happen for as long as they are possible, before any timer fires."""
        return False

    def doubts(self, cluster: Cluster) -> Iterable[str]:
        """Return the warnings that go with a failure, because something other than the system may be its cause."""
        return ()

    def nearby_seeds(self, run: Any) -> Sequence[int]:
        """Return the other seeds to try, if *run* is a saved counterexample whose steps follow from its seed."""
        return ()

    def begin(self, run: Any) -> None:  # Any: the `Run`, which has this dialect
        """Prepare *run*, before its first statement."""

    def finish(self, run: Any) -> None:
        """Add the dialect's last checks to *run*, after its last statement."""

    def reason_to_skip(self, run: Any) -> str:
        """Return why the finished *run* could not do what its file says, or an empty text."""
        return ""

    def show(self, cluster: Cluster, names: Sequence[str], facets: Collection[str]) -> Iterator[str]:
        """Yield the lines of `show`: one for each facet of a server, always in the same order."""
        for name in names:
            for facet in facets:
                yield from self._facet(cluster, name, facet)

    def _facet(self, cluster: Cluster, name: str, facet: str) -> Iterator[str]:
        if facet == "state":
            fields = describe_state(self.system, self.actors[name], cluster.servers[name])
            paused = " paused" if name in cluster.pauses.paused else ""
            yield f"{name}{paused} " + assignments(fields.items())
        for envelope in cluster.messages.live if facet == "messages" else ():
            if name in (envelope.source, envelope.target):
                holds = cluster.messages.holds_on(envelope)
                held = f", held by {' '.join(holds)}" if holds else ""
                yield f"{name} message {describe_envelope(envelope)} ({envelope.stage}{held})"

    def client_lines(self, cluster: Cluster) -> Sequence[str] | None:
        """Return a line about each operation of a client, for the explorer, or None if the dialect has no clients."""
        return None
