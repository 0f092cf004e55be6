"""The facts of a report: the verdict, the counts, and what the verdict does not cover. `wording.py` has the words."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, StrEnum, auto
from typing import TYPE_CHECKING, Literal

from attrs import field, frozen

from checker.model.caveats import CaveatKind, is_inconclusive, split_caveats
from checker.model.system_info import SystemInfo
from checker.search.counterexample import Counterexample, Witness

if TYPE_CHECKING:
    from checker.engine.graph import Graph
    from checker.engine.interface import WorkerStats

Verdict = Literal["pass", "fail", "unknown"]
CLIENT_ANSWERS = "answers to clients"
"""The name of a `Missed` feature that limits a pass so much that the first lines of its report name it."""


class GapKind(Enum):
    """A reason why a verdict says less than it seems to. Each comment names the fields of `Gap` that are filled in."""

    NO_PROPERTY = auto()
    IDLE_MONITOR = auto()  # subject: the monitor; detail: its own sentence, if it has one
    CAUSE_NEVER_HOLDS = auto()  # subject: the property; detail: the name of its cause
    NEVER_QUIET = auto()  # subject: the property
    NOTHING_HAPPENED = auto()  # names: the events without a budget; detail: the budget of the first
    UNKNOWN_FAIRNESS = auto()  # detail: the error that a complete search would have raised
    CONSTRAINED = auto()  # names: the properties; count: the states in which the constraint takes events away
    EVERY_RUN_ENDS = auto()
    LOOP_DOES_NOT_REPEAT = auto()  # subject: the property
    LONGER_LOGS = auto()  # count: the entries of the longest log that was checked
    HOLDS_INITIALLY = auto()  # subject: the property; detail: the name of its condition
    NO_SUCCESS = auto()  # of an operation of a workload
    NEVER_SUCCEEDS = auto()  # subject: an operation of a workload
    NO_RECOVERY = auto()
    CONSTANT_FIELD = auto()  # subject: a property of an adapter; detail: the field
    NO_OWN_EVENT = auto()  # at most faults and background work have happened
    SUSPECT_STEP = auto()  # subject: a rule of the causal past that a run has broken, without a witness
    IDLE_ASSERT = auto()  # subject: the function of a property; detail: its premise, and what that never was
    MISSPELT = auto()  # subject: a text in a property, and its place; detail: the word that it nearly equals


VACUOUS = frozenset(
    {
        GapKind.NO_PROPERTY,
        GapKind.IDLE_MONITOR,
        GapKind.IDLE_ASSERT,
        GapKind.MISSPELT,
        GapKind.CAUSE_NEVER_HOLDS,
        GapKind.NEVER_QUIET,
        GapKind.HOLDS_INITIALLY,
        GapKind.NEVER_SUCCEEDS,
        GapKind.CONSTANT_FIELD,
        GapKind.NO_OWN_EVENT,
    }
)
"""These say that a property was never at risk. The other kinds say that runs were not checked."""
UNTRIED = frozenset({GapKind.NO_PROPERTY, GapKind.CONSTRAINED, GapKind.EVERY_RUN_ENDS, GapKind.LONGER_LOGS})
"""These only limit what a pass covers. Every other kind turns it into `unknown`."""


@frozen
class Gap:
    """One gap of a verdict. If it `is_excused`, it concerns a property that the user has not asked for."""

    kind: GapKind
    subject: str = ""
    detail: str = ""
    names: tuple[str, ...] = ()
    count: int = 0
    is_excused: bool = False

    @property
    def rules_out_pass(self) -> bool:
        return self.kind not in UNTRIED and not self.is_excused


@frozen(kw_only=True)
class ApplicationCoverage:
    """The coverage of the search of an application alone."""

    states: int  # distinct ones, found breadth first
    depth: int  # every sequence of so many commands was tried
    complete: bool  # the commands lead to no other state
    sequences: int  # random ones, which are longer
    steps: int  # distinct pairs of state and command among these
    has_found: bool  # the first counterexample of the report comes from here


@frozen
class UnreachedCode:
    """A function of the user, or a branch of one, that never ran. `lines` counts those that have code."""

    file: str
    first_line: int
    last_line: int
    lines: int
    function: str
    kind: Literal["function", "branch"]


class Why(Enum):
    """The reason why no run had an event, a command or an option. The values are those of the JSON report."""

    IMPOSSIBLE = "impossible"  # every run within the bounds was searched, and none has it
    NOT_FOUND = "not found"  # a run with it may exist
    NO_BUDGET = "no budget"
    NOT_ALLOWED = "not allowed"  # by `allow` or `blocked`, or by the state of the scenario that the search began in
    OFF = "off"  # an option


@frozen(kw_only=True)
class Missed:
    """An event, a fault, a command or an option that no run of a search had.

    The sort `place` stands for all events of an actor, or all deliveries on a link.
    """

    name: str
    sort: Literal["event", "feature", "place"]
    why: Why
    is_expected: bool = False  # the user has asked for it, so a report warns
    budget: str | None = None  # of an event
    needs: Mapping[str, int] | None = field(factory=dict)  # the missing bounds; None if no bounds lead to it
    option: str = ""  # the option that is off
    advice: str = ""  # of the system, beside `needs`
    title: str = ""  # for people, if `name` is not: that is a key of the JSON report, and cannot change


LEAST_RUNS = 100
"""The sampled runs behind a pass. Fewer have drawn only some of the sizes, features and faults, and hardly any pair."""


class Shortfall(StrEnum):
    """The reason why a search without bounds cannot pass. The values are those of the JSON report."""

    FEW_RUNS = "few runs"
    NO_EVENT = "no event"
    NO_SUCCESS = "no success"  # no command of a Raft was ever confirmed
    UNMEASURED_DEADLINE = "unmeasured deadline"
    LOW_AVAILABILITY = "low availability"
    UNFINISHED_CORE = "unfinished core"


@frozen
class CoreCoverage:
    """The `plans` conformance scenarios with which the search of a Raft begins, of which so many have `ended`.

    A scenario that is skipped is in no count. One that is `not_exercised` has had its turn, but has not ended.

    as_plans: those of the ended ones that were followed without their premises and expectations.
    suite, suite_ended: the same as `plans` and `ended` for the whole suite.
    untried: the clauses of Figure 2 that no scenario could try, each with what it needs.
    idle_strategies: the other strategies that have had no run.
    has_adapter: the conformance suite can run on this Raft.
    """

    plans: int
    ended: int
    untried: Mapping[str, str] = field(hash=False)
    idle_strategies: tuple[str, ...]
    has_adapter: bool
    not_exercised: int
    as_plans: int
    suite: int
    suite_ended: int


@frozen
class MeasuredTime:
    """The `count` measurements of one time, in election timeouts. A time is None if the measurement gave up."""

    name: str
    count: int
    median: float | None
    longest: float | None
    deadline: float | None

    @classmethod
    def of(cls, name: str, counts: Mapping[tuple[str, float], int], deadline: float | None) -> MeasuredTime:
        """Summarise the times with *name* among *counts*."""
        times = sorted(time for (key, time), count in counts.items() if key == name for _ in range(count))
        finite = [None if time == float("inf") else time for time in times] or [None]
        return cls(name, len(times), finite[len(finite) // 2], finite[-1], deadline)


@frozen(kw_only=True)
class Sampling:
    """The coverage of a search without bounds.

    seed: the seed with which one worker finds the counterexample again; without one, that of the first worker.
    complete_within: the bounds within which every run was searched, or None if no such search has ended.
    runs, events, longest: the runs that were only sampled, their events in all, and the events of the longest.
    recoveries, inconclusive: the runs after which the faults ended, with and without a result.
    times, unchecked: what recovery checks have measured, and their parts that were off, each with the reason.
    never_marked: the marks of rules that no step has made, if the system knows its marks.
    sizes, settings: the numbers of actors that the runs had, and the names of the settings that they drew.
    default_size: the number of servers that the system was given with, if runs also sample other numbers.
    never_drawn: the values of settings that no run had, as `name=value`.
    strategies: the `runs` and `events` of each strategy, if the system has several. Only runs that ended count.
    found_by: the strategy that found the counterexample, with the scenario or the rule that it followed.
    shortfall: why the runs are too little for a pass, or None.
    slowest: with too few runs, the code that took the most time, and its share of the time.
    no_live_nodes: why the runs saved a state at each step, which is slower. None if states are plain values anyway.
    least_runs: the runs that a pass needs.
    coverage, least_coverage: of a Raft, the leader changes, commits and crashes in the runs, and those for a pass.
    lost_workers: why there was only one worker, although the machine has more cores.
    messages_per_operation: of a Maelstrom test, for `all` and between `servers`, in the run with the most `operations`.
    availability: of a Maelstrom test, the fraction of the calls of all runs that succeeded.
    constant_inputs: the user's invariants whose inputs changed in no run, with the attributes that they read.
    core: of a Raft, unless the search begins after a scenario.
    """

    seed: int
    complete_within: Mapping[str, int] | None = None
    runs: int = 0
    events: int = 0
    longest: int = 0
    recoveries: int = 0
    inconclusive: int = 0
    never_marked: tuple[str, ...] = ()
    workers: int = 1
    machines: int = 1
    sizes: tuple[int, ...] = ()
    settings: tuple[str, ...] = ()
    never_drawn: tuple[str, ...] = ()
    strategies: Mapping[str, Mapping[str, int]] = field(factory=dict, hash=False)
    found_by: str | None = None
    shortfall: Shortfall | None = None
    slowest: tuple[str, float] | None = None
    lost_workers: str | None = None
    default_size: int | None = None
    times: tuple[MeasuredTime, ...] = ()
    unchecked: Mapping[str, str] | None = None
    no_live_nodes: str | None = None
    least_runs: int = LEAST_RUNS
    messages_per_operation: Mapping[str, float] | None = field(default=None, hash=False)
    availability: float | None = None
    coverage: Mapping[str, int] = field(factory=dict, hash=False)
    least_coverage: Mapping[str, int] = field(factory=dict, hash=False)
    constant_inputs: Mapping[str, tuple[str, ...]] = field(factory=dict, hash=False)
    core: CoreCoverage | None = None


@frozen
class SometimesResult:
    """The result of a `sometimes` predicate.

    `count` is the number of distinct tuples of its views on which it held. `depth` is the smallest depth at which it
    held, None if it never did. With confluent deliveries, a shorter run to it may exist.
    """

    count: int
    depth: int | None


@frozen
class KnownFinding:
    """A violation that a baseline accepts, with the `signature` and the `why` of its entry.

    The entry `is_outdated` if it is of format 2, and so accepts other systems and other conditions too.
    """

    counterexample: Counterexample
    signature: str
    why: str
    is_outdated: bool = False


@frozen(kw_only=True)
class ReportFacts:
    """The fields of a `Report`."""

    verdict: Verdict
    system: str = ""  # the name of the system that was searched
    fault_model: str = ""  # what its crashes and its network could do in this search
    complete: bool  # every state within the bounds was expanded, or a proof covers them
    limits_hit: tuple[str, ...]  # of max_depth, max_states, max_time_s, max_memory_bytes, memory, disk, interrupted
    states: int  # distinct states
    transitions: int  # from expanded states, including those to known states
    depth: int  # levels of the search: the initial state is at depth 1, a run of n events reaches depth n + 1
    searched_events: int | None = None  # every run of so many events was searched, if not all runs were
    searched_by: str | None = None  # the method that got so far, if the counts are those of another one
    seconds: float  # of the search
    compile_seconds: float  # of compiling the kernel before it, or of loading it
    distinct_steps: int  # distinct pairs of actor state and event on which the system's code was run
    tested_every_step: bool = True  # each distinct step ran twice, and its images under symmetry ran too
    steps_compared: int = 0  # distinct steps that a process with another hash seed has taken again
    not_compared: str | None = None  # why none were, if none were
    gaps: tuple[Gap, ...] = ()  # properties that were never at risk, and runs that the verdict says nothing about
    not_explored: str | None = None  # what the system left out, such as random numbers, and how to try it
    not_resumed: tuple[str, ...] = ()  # a notice for each checkpoint that could not be continued
    properties: tuple[str, ...] = ()  # the names of those that were checked, beside the contract of `step`
    happened: tuple[str, ...] = ()  # the kinds of events and the faults that some run has
    delivered: tuple[str, ...] = ()  # the types of messages among these
    unconfirmed: tuple[str, ...] = ()  # the events and marks of a proof's abstraction for which no run was found
    exercised: tuple[str, ...] = ()  # the commands and options that some run has
    missed: tuple[Missed, ...] = ()  # the events, faults, commands and options that no run has, and why
    application: ApplicationCoverage | None = None  # if the application was searched alone first
    deadlocks: int  # expanded states without a successor
    pruned: int  # states that were not expanded because of `prune`
    violations: tuple[Counterexample, ...]  # shortest first; one for each signature
    reached: Witness | None  # the goal
    sometimes: Mapping[str, SometimesResult]
    marks: Mapping[str, int]  # in how many distinct steps that can happen each mark was made; 0 for any other
    events: Mapping[str, int]  # on how many distinct pairs each kind of event was tried
    never_enabled: tuple[str, ...]  # the kinds of local events that the bounds allow, and that no actor ever took
    first_depth: Mapping[str, int]  # of marks and events: how many events the shortest run with it has
    visited_bytes: int  # memory of the visited set at the end
    disk_bytes: int  # the most that was on disk at one time, of a search that spills
    collision_probability: float  # upper bound of the probability that two states shared a fingerprint
    graph: Graph | None = field(default=None, repr=False)
    reduced_by: tuple[str, ...] = ()  # the reductions used; with any, all counts are those of the reduced space
    states_represented: int | None = None  # with symmetry: the states of the full space that `states` represent
    not_reduced: Mapping[str, str] = field(factory=dict)  # the reductions asked for and not used, and why
    worker_stats: tuple[WorkerStats, ...] = ()  # of a distributed search
    decided_by: str | None = None  # the method, if it was no search; `states` then counts abstract states
    shortest: bool = True  # no shorter run to what was found exists
    sampling: Sampling | None = None  # of a search without bounds
    departures: tuple[Counterexample, ...] = ()  # runs that are only warnings, such as a slow election
    known: tuple[KnownFinding, ...] = ()  # the violations that a baseline accepts; the verdict is about the others
    never_ran: tuple[UnreachedCode, ...] | None = None  # the largest first; only the command line measures this
    lines_not_measured: str | None = None  # why it could not

    @property
    def system_info(self) -> SystemInfo:
        """The system and its fault model."""
        return SystemInfo(self.system, self.fault_model)

    @property
    def is_exhaustive(self) -> bool:
        """True if no run within the bounds was left out, so that what has not happened is impossible there."""
        return self.complete and not self.pruned and self.not_explored is None

    @property
    def states_per_second(self) -> float:
        """Return the distinct states per second of search."""
        return self.states / self.seconds if self.seconds else 0.0

    @property
    def unmet_sometimes(self) -> tuple[str, ...]:
        """Return the names of the `sometimes` predicates that never held."""
        return tuple(name for name, result in self.sometimes.items() if not result.count)

    @property
    def _is_inconclusive(self) -> bool:
        caveats = split_caveats(self.not_explored)
        has_skipped_runs = self.sampling is None and any(one.kind is CaveatKind.MERGED for one in caveats)
        return has_skipped_runs or any(map(is_inconclusive, caveats))

    @property
    def _is_void(self) -> bool:
        """True if the lack of a violation proves nothing. A search that has reached its goal has done its job."""
        has_doubt = any(gap.rules_out_pass for gap in self.gaps) or self._is_inconclusive
        return self.reached is None and (has_doubt or bool(self.unmet_sometimes))
