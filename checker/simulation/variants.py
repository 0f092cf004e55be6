"""The variants of a system that sampled runs draw: its number of servers, and its settings."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum, auto
from random import Random
from typing import Any, Final, NamedTuple

from attrs import Factory, evolve, frozen

from checker.errors import UsageError
from checker.model.abilities import abilities_of
from checker.model.caveats import Caveat, untried
from checker.model.lanes import shared_nodes
from checker.model.live import LiveNodes, SteppedNodes
from checker.model.preemption import JOB_THREADS, PREEMPTIONS
from checker.model.state_space import EventFilter, StateSpace
from checker.runs.cached_nodes import CachedNodes
from checker.runs.checks import Checklist, CoverageCounts
from checker.runs.moves import Move
from checker.runs.nodes import CheckedNodes, StepSample
from checker.runs.prefix import Prefix
from checker.runs.rules import RunRules
from checker.runs.run import MoveCounts, Run
from checker.search.problem import Predicates
from checker.simulation.guide import guide_of
from checker.traces.replay import Properties

MOST_UNUSED: Final = 8  # variants that stay open without a run; each may hold a process
MOST_LISTED_VALUES: Final = 16  # of one setting; a warning would otherwise list a hundred seeds


class Variation(NamedTuple):
    """The differences between a variant and the system that was given."""

    servers: int | None = None
    settings: tuple[tuple[str, Any], ...] = ()

    def plainer(self) -> Iterator[Variation]:
        """Yield the variations that lack one of these differences."""
        if self.servers is not None:
            yield self._replace(servers=None)
        for setting in self.settings:
            yield self._replace(settings=tuple(one for one in self.settings if one != setting))


class VariationChoices(NamedTuple):
    """The numbers of servers and the values of settings to draw from. The first of each is that of the system."""

    sizes: Sequence[int]
    settings: Mapping[str, Sequence[Any]]

    def draw(self, random: Random) -> Variation:
        """Return a random variation."""
        size = random.choice(self.sizes) if self.sizes else None
        places = {name: random.randrange(len(values)) for name, values in self.settings.items()}
        settings = tuple((name, self.settings[name][at]) for name, at in places.items() if at)
        return Variation(None if size in self.sizes[:1] else size, settings)

    def other_values(self) -> dict[str, Sequence[Any]]:
        """Return the values of each setting besides its default. Leave out ranges such as the seeds."""
        return {name: values[1:] for name, values in self.settings.items() if 1 < len(values) <= MOST_LISTED_VALUES}

    def places(self, variation: Variation) -> list[tuple[str, int]]:
        """Return the place of each value of *variation*. Leave out ranges such as the seeds, whose tally would grow."""
        chosen = dict(variation.settings)
        listed = ((name, values) for name, values in self.settings.items() if len(values) <= MOST_LISTED_VALUES)
        return [(name, _place(chosen[name], values) if name in chosen else 0) for name, values in listed]

    def never_drawn(self, places: Collection[tuple[str, int]]) -> tuple[str, ...]:
        """Return `name=value` for each value that *places* lack. A range such as the seeds is only a sample anyway."""
        listed = ((name, values) for name, values in self.settings.items() if 1 < len(values) <= MOST_LISTED_VALUES)
        return tuple(
            f"{name}={one}" for name, values in listed for at, one in enumerate(values) if (name, at) not in places
        )


def _place(value: Any, values: Sequence[Any]) -> int:
    """Return the place of *value*, where 1 is not True."""
    return [*map(repr, values)].index(repr(value))


@frozen(kw_only=True)
class SimulationConfig:
    """The runs to sample, and what to look for. It can be sent to another process."""

    space: StateSpace
    properties: Properties
    predicates: Predicates = Factory(Predicates)
    tests_every_step: bool = False
    ignored: frozenset[str] = frozenset()  # the rules that fail no search, and `recovers` if that is not checked
    saved_run: tuple[Variation, Sequence[Move]] | None = None  # each run repeats it, so that it is shrunk

    def choices(self) -> VariationChoices:
        """Return what runs may draw. Properties of the user may name any server, so with them none is left out."""
        space, system = self.space, self.space.system
        if space.start is not None or space.blocked or space.allow != EventFilter():
            return VariationChoices((), {})
        sizes = abilities_of(system).sizes
        own = {id(one) for one in guide_of(system).own_properties()}
        is_plain = not self.predicates.all and all(id(one) in own for one in self.properties.checked)
        settings = abilities_of(system).settings
        if PREEMPTIONS in space.budgets and not space.bounds.of(PREEMPTIONS):
            settings = {name: values for name, values in settings.items() if name != JOB_THREADS}
        return VariationChoices(tuple(one for one in sizes if is_plain or one >= sizes[0]), settings)

    def why_not_live(self) -> str | None:
        """Return the reason why this question needs saved states, whatever the system offers, or None."""
        if self.space.start is not None and not isinstance(self.space.start, Prefix):
            return "the search begins in a given state, and no moves that lead to it are known"
        if self.space.state_constraint is not None:
            return "a state constraint takes steps back"
        return "every step is tested" if self.tests_every_step else None

    def is_goal(self, name: str) -> bool:
        """Check whether *name* is that of the goal."""
        return self.predicates.goal is not None and name == self.predicates.goal.name

    def is_user_property(self, name: str) -> bool:
        """Check whether the user has added the property *name* to those that the system brings along."""
        own = {one.name for one in guide_of(self.space.system).own_properties()}
        return name not in own and name in self.properties.names

    def varied(self, variation: Variation) -> SimulationConfig:
        """Return the same question about a variant. Raise UsageError if the system has no such variant."""
        if variation == Variation():
            return self
        system: Any = self.space.system
        system = system if variation.servers is None else system.with_servers(variation.servers)
        system = system.with_settings(dict(variation.settings)) if variation.settings else system
        own = {one.name: one for one in guide_of(system).own_properties()}
        replaced = {id(one): own.get(one.name) for one in guide_of(self.space.system).own_properties()}
        given = (replaced.get(id(one), one) for one in self.properties.checked)
        properties = Properties.by_shape(filter(None, given), (one.monitor for one in self.predicates.all))
        budgets = {kind.budget for kind in system.local_kinds} | {*self.space.network_rules.faults}
        bounds = evolve(self.space.bounds, budgets={n: c for n, c in self.space.bounds.budgets.items() if n in budgets})
        space = evolve(
            self.space, system=system, bounds=bounds, monitors=properties.monitors, step_rules=properties.step_rules
        )
        return evolve(self, space=space, properties=properties)


class Mode(Enum):
    """The ways to take a run, from the fastest to the most careful. Without live nodes, all are the same."""

    FAST = auto()  # on live nodes, with the fast twins of properties
    LIVE = auto()  # on live nodes, with the properties themselves
    STEPPED = auto()  # through `System.step`, with the properties themselves


class Variant:
    """Makes the runs of one *variation* of *config*."""

    def __init__(
        self, config: SimulationConfig, variation: Variation, *, may_be_live: bool, sample: StepSample | None = None
    ) -> None:
        self.variation, self.config = variation, config.varied(variation)
        space = self.config.space
        if variation.servers is not None:
            space.initial()  # raises UsageError if no actor can be made in this size
        self.guide = guide_of(space.system)
        self.rules = RunRules.within(space, self.guide)
        self.sample = sample or StepSample(every=config.tests_every_step)
        self.stepped = CheckedNodes(space, self.sample)
        self.saved_nodes: LiveNodes = self.stepped  # a search that has to `peek` replaces them
        self.users = 0  # runs that have begun and not ended
        self._nodes: LiveNodes | None = None
        if may_be_live and config.why_not_live() is None:
            nodes = shared_nodes(space.system)
            if space.allow.local is None:
                nodes._expect_forward_events()
            self._nodes = None if isinstance(nodes, SteppedNodes) else nodes
        given = self.config.properties.checked
        twin = self.guide.fast_twin(given) if space.start is None or self.is_live else None  # it must see every step
        self._twins, self.make_watch = twin[0] if twin else (), twin[1] if twin else None
        readers = [one.monitor for one in self.config.predicates.all]
        self._without_twins = Properties.by_shape((one for one in given if one.name not in self._twins), readers)

    @property
    def is_live(self) -> bool:
        """True if the runs go on live nodes."""
        return self._nodes is not None

    @property
    def width(self) -> int:
        """The number of runs that should go on at the same time."""
        return 1 if self._nodes is None else self._nodes.width

    def new_run(
        self,
        mode: Mode,
        slot: int,
        random: Random,
        muted: Collection[str],
        counts: MoveCounts,
        coverage: CoverageCounts | None = None,
        known: dict[LiveNodes, CachedNodes] | None = None,
    ) -> Run:
        """Return a run that has not begun. An earlier one on live nodes in the same *slot* ends.

        With *known*, live nodes look up the steps of earlier runs there.
        """
        nodes = None if mode is Mode.STEPPED else self._nodes
        if nodes is not None and known is not None and self.rules.prefix is None:
            nodes = known.setdefault(nodes, CachedNodes(nodes, self.rules))
        is_fast = mode is Mode.FAST and self.make_watch is not None
        checklist = Checklist(
            actors=self.rules.actors,
            properties=self._without_twins if is_fast else self.config.properties,
            predicates=self.config.predicates,
            histories=self.guide,
            muted=muted,
            coverage=coverage or CoverageCounts(),
            make_watch=self.make_watch if is_fast else None,
            twins=self._twins,
            compares_views=nodes is None,
            shows_before=nodes is None or self.guide.shows_earlier_states,
        )
        return Run(self.rules, nodes or self.saved_nodes, slot, checklist, random, counts)

    def close(self) -> None:
        """End the live nodes."""
        if self._nodes is not None:
            self._nodes.close()


class Variants:
    """The variants of *config* that are in use."""

    def __init__(self, config: SimulationConfig, *, may_be_live: bool) -> None:
        self._config, self._may_be_live = config, may_be_live
        self.given = Variant(config, Variation(), may_be_live=may_be_live)
        self._open: dict[Variation, Variant] = {}  # the last used one last
        self._lacking_sizes: dict[int | None, str] = {}  # each with the first line of its error

    def __getitem__(self, variation: Variation) -> Variant:
        """Return the variant. If the system cannot be made in its size, return that of the size that was given."""
        if variation.servers in self._lacking_sizes:
            variation = variation._replace(servers=None)
        if variation == Variation():
            return self.given
        try:
            variant = self._open.pop(variation, None) or self._make(variation)
        except UsageError as error:
            if variation.servers is None:
                raise
            self[variation._replace(servers=None)]  # raises if the settings are the cause
            self._lacking_sizes[variation.servers] = str(error).partition("\n")[0]
            return self[variation]
        for unused in [one for one in self._open.values() if not one.users][:-MOST_UNUSED]:
            self._open.pop(unused.variation).close()
        self._open[variation] = variant
        return variant

    def size_warnings(self) -> list[Caveat]:
        """Return a warning if the system could not be made in some size. That may be a bug, or a test's own limit."""
        if not (sizes := sorted(filter(None, self._lacking_sizes))):
            return []
        own = self._config.choices().sizes[0]
        text = f"no run had {' or '.join(map(str, sizes))} servers, because the system does not start with {sizes[0]}"
        return [untried(f"{text}: {self._lacking_sizes[sizes[0]]}; if it needs {own}, pass --servers {own}")]

    def _make(self, variation: Variation) -> Variant:
        return Variant(self._config, variation, may_be_live=self._may_be_live, sample=self.given.sample)

    def forget_states(self) -> None:
        """Let each system that keeps its states forget them. No run may be under way."""
        if self._config.space.start is not None:
            return  # Each run begins there. A forgotten state differs from its copy, as if a step had changed it.
        for variant in (self.given, *self._open.values()):
            abilities_of(variant.config.space.system).forget_states()

    def close(self) -> None:
        """End the live nodes of all variants."""
        for variant in (self.given, *self._open.values()):
            variant.close()
