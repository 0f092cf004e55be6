"""The table of the flags of `raftframe check`. To add a flag, add a field to `CheckOptions`.

A row says which searches and which subjects take its flag. The options of click, the help, the refusal of flags that do
not go together, the choice of the search, and the command that repeats it all follow from the rows.
"""

# ruff: noqa: RUF009 - `_flag` returns a field of attrs

from __future__ import annotations

import enum
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

import attrs
import click
from attrs import evolve, frozen

from checker.errors import UsageError
from scenarios.commands.common import NETWORK, PATH, chosen_rules, pairs, print_warning


class SearchKind(enum.Flag):
    """The kinds of searches. Of those that all given flags take, the command chooses the first."""

    SAMPLED = enum.auto()  # without bounds
    REDUCED = enum.auto()
    RAY = enum.auto()
    WALKS = enum.auto()
    CHECKPOINT = enum.auto()
    SPILL = enum.auto()
    EXACT = enum.auto()
    RECOVERY = enum.auto()  # `--eventually` for the built-in Raft


class Source(enum.Flag):
    """The places that a search can get its system from."""

    BUILT_IN = enum.auto()
    SYSTEM = enum.auto()
    SCENARIO = enum.auto()


ANY_SEARCH: Final = ~SearchKind(0)
BOUNDED: Final = ~SearchKind.SAMPLED
NO_RECOVERY: Final = ~SearchKind.RECOVERY
NO_SCENARIO: Final = ~Source.SCENARIO

HEADINGS: Final = (
    "What runs",
    "What must hold",
    "How large the search is",
    "How it searches",
    "Large searches",
    "Output",
)
RUNS, HOLDS, SIZE, METHOD, LARGE, OUTPUT = HEADINGS
_FOLDER: Final = PATH
_FILE: Final = click.Path(path_type=Path, dir_okay=False)  # refused before the search, not after it
MOST_SERVERS: Final = 1_000
_COUNT, _SEED = click.IntRange(1), click.IntRange(0)


@frozen
class Flag:
    """One row. `usage` is the flag and the form of its value, as in `--bound NAME=N`."""

    usage: str
    heading: str
    help: str
    type: click.ParamType[Any] | None = None
    searches: SearchKind = ANY_SEARCH
    sources: Source = ~Source(0)
    only_if: Callable[[Any], bool] = lambda _value: True  # else each search takes this value
    needs: str | None = None  # the field of another flag
    repeats: bool = True  # it belongs to the command that finds the same run again
    is_common: bool = False  # `--help` shows it

    @property
    def name(self) -> str:
        """The flag without its value."""
        return self.usage.split()[0]


def _flag(default: Any, usage: str, heading: str, text: str, **row: Any) -> Any:  # Any: a field of attrs
    """Return a field with its row. The *default* False makes a switch, and () a flag that may be repeated."""
    row.setdefault("repeats", heading not in (LARGE, OUTPUT))
    return attrs.field(default=default, metadata={Flag: Flag(usage, heading, text, **row)})


def _ends_at_a_count(limits: tuple[str, ...]) -> bool:
    return any(limit.startswith(("depth=", "states=")) for limit in limits)


@frozen(kw_only=True)
class CheckOptions:
    """The options of one call of the command, in the order in which `command_line` writes them."""

    start_file: Path | None = None
    ruled_out: tuple[str, ...] = ()  # `without` of the project
    saved_run: Any = None  # the `SavedRun` that is shrunk in place of a search
    names_built_in: bool = False  # `--system builtin`, which leaves `reference` None
    # fmt: off
    reference: str | None = _flag(
        None, "--system FILE.py:NAME", RUNS, "Your Raft or other system (default: the project's).",
        sources=NO_SCENARIO, is_common=True)
    seed: int | None = _flag(
        None, "--seed N", METHOD, "Random simulation: the seed (default 0).", type=_SEED,
        searches=SearchKind.SAMPLED)
    runs: int | None = _flag(
        None, "--runs N", METHOD, "Random simulation: do N runs per worker, with no time limit.",
        type=_COUNT, searches=SearchKind.SAMPLED)
    shrink_time_s: int | None = _flag(
        None, "--shrink-time SECONDS", METHOD,
        "Random simulation: time to shrink a finding (default 10), or a failing FILE.",
        type=_COUNT, searches=SearchKind.SAMPLED)
    without: tuple[str, ...] = _flag(
        (), "--without NAME", SIZE, "Leave out a fault, a demand or a budget (raftframe help faults).",
        searches=NO_RECOVERY, is_common=True)
    with_faults: tuple[str, ...] = _flag(
        (), "--with NAME", SIZE, "Random simulation: add a media fault, such as wiped_disks.",
        searches=SearchKind.SAMPLED)
    max_delay_s: str | None = _flag(
        None, "--max-delay SECONDS", SIZE, "Random simulation: no message or pause takes longer, as leases need.",
        searches=SearchKind.SAMPLED, sources=Source.SYSTEM)
    lost_disks: bool = _flag(
        False, "--lost-disks", SIZE, "Random simulation: wipe a follower's disk when all logs agree.",
        searches=SearchKind.SAMPLED, sources=Source.BUILT_IN)
    bounds: tuple[str, ...] = _flag(
        (), "--bound NAME=N", SIZE,
        "Search exhaustively, with at most N events of a kind per run (default 0): timeouts, heartbeats, commands, "
        "crashes, restarts, drops, duplicates, disconnects, or those of your --system.\n\n"
        "With Raft options: leases, snapshots, transfers, forgets, changes, reports, reads, retries, stores, "
        "receipts, applies, tears, failed_writes, wipes. Raft also has terms and log, for the maximum term and length.",
        searches=BOUNDED, is_common=True)
    limits: tuple[str, ...] = _flag(
        (), "--limit NAME=N", SIZE, "Stop early: time (seconds; 30 in simulation), memory (MiB), states or depth.",
        searches=BOUNDED, only_if=_ends_at_a_count, is_common=True)
    servers: int | None = _flag(
        None, "--servers N", RUNS, "Number of servers (default 3; random simulation samples 2 to 5).",
        type=click.IntRange(1, MOST_SERVERS), sources=NO_SCENARIO, is_common=True)
    network: str | None = _flag(
        None, "--network KIND", RUNS,
        "Network model: unordered, fifo, ever-sent or tcp (default: the project's, the system's, or unordered).",
        type=NETWORK, searches=NO_RECOVERY, only_if=lambda kind: kind != "unordered", sources=NO_SCENARIO,
        is_common=True)
    app: str | None = _flag(
        None, "--app FILE.py:CLASS", RUNS, "Your application (default: the project's, or the example bank).",
        sources=NO_SCENARIO, is_common=True)
    operations: tuple[str, ...] = _flag(
        (), "--command TEXT", RUNS, "A client's command, such as 'debit 5'. Several are tried in every order.",
        sources=Source.BUILT_IN, is_common=True)
    options: tuple[str, ...] = _flag(
        (), "--option NAME=VALUE", RUNS, "A Raft option (`help options`).", sources=Source.BUILT_IN, is_common=True)
    settings: tuple[str, ...] = _flag(
        (), "--setting NAME=VALUE", RUNS, "Pin a setting of your --system. Random simulation samples the rest.",
        sources=Source.SYSTEM)
    invariants: tuple[str, ...] = _flag(
        (), "--invariant FILE.py:NAME", HOLDS, "Check your own invariant too.",
        searches=NO_RECOVERY, sources=NO_SCENARIO, is_common=True)
    deadlines: tuple[str, ...] = _flag(
        (), "--deadline NAME=N", HOLDS, "Fail if election, contact, repair, step_down or transfer exceeds N timeouts.",
        searches=SearchKind.SAMPLED, sources=Source.SYSTEM)
    ignore: tuple[str, ...] = _flag((), "--ignore NAME", HOLDS, "Disable a default property.", searches=NO_RECOVERY)
    walks: int | None = _flag(
        None, "--walks N", METHOD, "Take N random walks instead of an exhaustive search.",
        type=_COUNT, searches=SearchKind.WALKS)
    walk_length: int | None = _flag(
        None, "--walk-length N", METHOD, "Maximum events per walk (default 100).",
        type=_COUNT, needs="walks")
    walk_seed: int | None = _flag(
        None, "--walk-seed N", METHOD, "Seed of the walks (default 0).", type=_SEED, needs="walks")
    swarm: bool = _flag(False, "--swarm", METHOD, "Let each walk prefer different kinds of events.", needs="walks")
    eventually: tuple[str, ...] = _flag(
        (), "--eventually NAME", HOLDS,
        "Check a liveness property (raftframe help checking): leader, majority or equal_logs for Raft, or "
        "FILE.py:NAME for your --system.",
        searches=BOUNDED, sources=NO_SCENARIO, is_common=True)
    recovered: str | None = _flag(
        None, "--recovered FILE.py:NAME", HOLDS, "A condition that must come to hold after the faults.",
        searches=SearchKind.SAMPLED, sources=Source.SYSTEM)
    fairness: tuple[str, ...] = _flag(
        (), "--fairness EVENT=KIND", HOLDS, "For --eventually and --recovered: none, weak or strong.",
        searches=NO_RECOVERY, sources=NO_SCENARIO)
    goal: str | None = _flag(
        None, "--goal FILE.py:NAME", HOLDS, "Find the shortest run to a state that this function accepts.",
        searches=NO_RECOVERY)
    test_every_step: bool = _flag(
        False, "--test-every-step", METHOD, "Test all steps for determinism, not just a sample.", searches=NO_RECOVERY)
    keep_going: bool = _flag(
        False, "--keep-going", HOLDS, "Report each distinct failure, with its own files, not only the first.")
    known_failures: Path | None = _flag(
        None, "--known-failures FILE", HOLDS, "Search past the findings in this baseline (default: the project's).",
        type=_FILE, repeats=False)
    record_failures: Path | None = _flag(
        None, "--record-failures FILE", HOLDS, "Add the findings to this baseline.", type=_FILE, repeats=False)
    no_known_failures: bool = _flag(False, "--no-known-failures", HOLDS, "Ignore the project's baseline.")
    reduce: str | None = _flag(
        None, "--reduce NAMES", METHOD, "Use these reductions: all (default), none, or a list.",
        searches=SearchKind.REDUCED | SearchKind.RECOVERY, only_if=lambda names: names not in ("all", "none"))
    mutant: str | None = _flag(
        None, "--mutant NAME", RUNS, "Seed this bug in Raft, or none (`help mutants`).", sources=~Source.SYSTEM)
    own_rules: str | None = _flag(
        None, "--state-map FILE.py:CLASS", RUNS, "Run a protocol variant: a StandardStateMap subclass.",
        sources=~Source.SYSTEM)
    deepen: bool = _flag(
        False, "--deepen", SIZE, "Repeat the search with larger bounds until --limit time=N.",
        searches=SearchKind.REDUCED | SearchKind.RAY | SearchKind.SPILL | SearchKind.EXACT, sources=NO_SCENARIO,
        repeats=False)
    exact: bool = _flag(
        False, "--exact", METHOD, "Compare whole states instead of 64-bit fingerprints.",
        searches=SearchKind.EXACT | SearchKind.RECOVERY, repeats=False)
    workers: int | None = _flag(
        None, "--workers N", LARGE,
        "Number of threads or processes (default 1; random simulation without --runs uses all cores).", type=_COUNT)
    engine: str = _flag(
        "local", "--engine KIND", LARGE, "Use local threads (default), or ray for several machines.",
        type=click.Choice(["local", "ray"]), searches=SearchKind.SAMPLED | SearchKind.RAY)
    ray_address: str | None = _flag(
        None, "--ray-address HOST:PORT", LARGE, "Ray cluster to join (default: RAY_ADDRESS, or this machine).",
        needs="engine")
    checkpoint_folder: Path | None = _flag(
        None, "--checkpoint FOLDER", LARGE, "Save the search regularly.", type=_FOLDER, searches=SearchKind.CHECKPOINT)
    checkpoint_every_s: float | None = _flag(
        None, "--checkpoint-every SECONDS", LARGE, "Time between checkpoints (default 300).",
        type=click.FloatRange(0), needs="checkpoint_folder")
    resume: bool = _flag(
        False, "--resume", LARGE, "Continue from the checkpoint. Repeat all other options.", needs="checkpoint_folder")
    spill_folder: Path | None = _flag(
        None, "--spill FOLDER", LARGE, "Keep states on disk if memory is full.", type=_FOLDER,
        searches=SearchKind.SPILL)
    spill_above_mib: int | None = _flag(
        None, "--spill-above MIB", LARGE, "Memory to fill first (default: half of all).",
        type=_COUNT, needs="spill_folder")
    scenario_file: Path | None = _flag(
        None, "--write FILE", OUTPUT,
        "Write the counterexample as FILE.scenario, or for your --system as test_FILE.py.", type=_FILE, is_common=True)
    html_file: Path | None = _flag(
        None, "--html FILE", OUTPUT, "Render the counterexample as HTML.", type=_FILE, is_common=True)
    trace_file: Path | None = _flag(None, "--trace FILE", OUTPUT, "Write the counterexample as JSON.", type=_FILE)
    graph_file: Path | None = _flag(
        None, "--graph FILE", OUTPUT, "Write all states: .html, .svg, .graphml, .dot, .json.",
        type=_FILE, searches=SearchKind.EXACT)
    coverage: bool = _flag(False, "--coverage", OUTPUT, "Count events and coverage points (default: --reduce none).")
    coverage_file: Path | None = _flag(
        None, "--coverage-file FILE", OUTPUT, "Write the Python lines that ran, for coverage.py.", type=_FILE)
    verbose: bool = _flag(False, "--verbose", OUTPUT, "Also print sent messages, coverage and engine details.")
    # fmt: on

    @property
    def state_map(self) -> str | None:
        """The rules that `--mutant` or `--state-map` names."""
        return chosen_rules(self.mutant, self.own_rules)

    @property
    def source(self) -> Source:
        """The place that the system comes from."""
        return Source.SCENARIO if self.start_file else Source.SYSTEM if self.reference else Source.BUILT_IN

    @property
    def searches(self) -> SearchKind:
        """The searches that take all given flags. Raise UsageError if there is none."""
        is_recovery = self.eventually and self.source is Source.BUILT_IN
        possible = every = SearchKind.RECOVERY if is_recovery else NO_RECOVERY
        narrowing = [(self._spelled(row, value), row.searches) for row, value in self._given() if row.only_if(value)]
        for flag, searches in narrowing:
            possible &= searches
            if is_recovery and not possible:
                raise UsageError(f"{flag} has no effect on --eventually {self.eventually[0]}: leave one of them out")
            if not possible:
                other, others = next((one for one in narrowing if not one[1] & searches & every), narrowing[0])
                if SearchKind.SAMPLED in (searches, others):
                    first, second = (flag, other) if searches is SearchKind.SAMPLED else (other, flag)
                    raise UsageError(f"{first} is for random simulation, and {second} is not: leave one out")
                raise UsageError(f"{other} and {flag} are for different searches: leave one of them out")
            if self.start_file and not self.bounds and SearchKind.SAMPLED not in possible:
                raise UsageError(f"{flag} does not go with {self.start_file} without --bound: add one")
        return possible

    def validated(self) -> CheckOptions:
        """Return the options. Raise UsageError for a flag that lacks another one, or that does not fit the others."""
        given = [row for row, _value in self._given()]
        for row in given:
            if row.needs is not None and FLAGS[row.needs] not in given:
                raise UsageError(f"{row.name} needs {self._spelled(FLAGS[row.needs], 'ray', whole=True)}")
            if self.source is Source.SCENARIO and Source.SCENARIO not in row.sources:
                way_out = "the scenario says what runs" if row.heading == RUNS else "write it into the scenario"
                raise UsageError(f"{row.name} does not go with {self.start_file}: {way_out}")
            if self.source is Source.BUILT_IN and Source.BUILT_IN not in row.sources:
                raise UsageError(f"{row.name} is for a --system of your own; the built-in Raft has --option")
            if self.source not in row.sources:
                raise UsageError(f"{row.name} is for Raft; a --system of your own has no use for it")
        _ = self.state_map, self.searches  # each raises UsageError
        return self

    def with_system(self, name: str | None) -> CheckOptions:
        """Return the options for `--system` *name*, which may be one of the bare names that `run` takes."""
        from scenarios.dialects import NAMED_SYSTEMS, STANDARD_SYSTEM

        name = STANDARD_SYSTEM if name in NAMED_SYSTEMS else name
        if name == STANDARD_SYSTEM and not self.start_file:
            return evolve(self, reference=None, names_built_in=True)
        return evolve(self, reference=name, names_built_in=False)

    def in_project(self) -> CheckOptions:
        """Return the options with what `[tool.raftframe]` adds, if it is about the same application or system."""
        from scenarios.language.loaded import Header
        from scenarios.language.settings import settings_of, with_settings

        here = Path.cwd()
        settings = None if self.start_file else settings_of(here)
        if settings is not None and settings.system and self.names_built_in:
            return self
        wants_ours = not self.reference and (self.state_map or self.options or self.operations)
        given = Header(
            system=self.reference,
            is_system_replaced=True,
            app=None if self.reference else self.app,
            options=tuple(pairs(self.options, "--option", "noop=off").items()),
            invariants=self.invariants,
        )
        if settings is not None and settings.system and (wants_ours or given.app):
            if not (given.app or self.state_map):
                raise UsageError(
                    f"--option and --command are for the built-in Raft, but this project tests {settings.system}: "
                    "remove them, or add --system builtin"
                )
            print_warning(
                f"--app, --mutant and --state-map select the built-in Raft, so {settings.system} is not checked"
            )
        if settings is None or not settings.is_about(given, here) or (settings.system and wants_ours):
            return evolve(self, ruled_out=settings.without_for_any) if settings else self
        header = with_settings(given, here / "check")
        options = tuple(map("=".join, header.options))
        operations = self.operations or settings.commands
        own = pairs(self.deadlines, "--deadline", "election=5")
        shared = (text for text in settings.deadlines if text.partition("=")[0] not in own)
        chosen = evolve(
            self,
            reference=header.system,
            app=header.app,
            options=options,
            operations=operations,
            ruled_out=header.without,
            deadlines=(*shared, *self.deadlines) if SearchKind.SAMPLED in self.searches else (),
        )
        if chosen.searches is not SearchKind.RECOVERY:
            return evolve(chosen, invariants=header.invariants, network=self.network or settings.network)
        if settings.invariants:
            print_warning(f"--eventually does not check {', '.join(settings.invariants)}")
        return chosen

    def command_line(self) -> str:
        """Return the command that finds the counterexample again."""
        words = ["raftframe", "check", *filter(None, [self.start_file])]
        words += ["--system", "builtin"] if self.names_built_in else []
        for row, value in self._given():
            for one in (value if isinstance(value, tuple) else [value]) if row.repeats else ():
                words += [row.name] if one is True else [row.name, one]
        return shlex.join(map(str, words))

    def _given(self) -> Iterator[tuple[Flag, Any]]:
        """Yield the row and the value of each flag that does not have its default."""
        for field in attrs.fields(CheckOptions):
            if field.name in FLAGS and getattr(self, field.name) != field.default:
                yield FLAGS[field.name], getattr(self, field.name)

    @staticmethod
    def _spelled(row: Flag, value: object, *, whole: bool = False) -> str:
        """Return the flag of *row* for a message. Of `--engine`, only the value says which search is meant."""
        return f"{row.name} {value}" if row is FLAGS["engine"] else row.usage if whole else row.name


FLAGS: Final[dict[str, Flag]] = {one.name: one.metadata[Flag] for one in attrs.fields(CheckOptions) if one.metadata}


def with_flags(command: Callable[..., None]) -> Callable[..., None]:
    """Add an option to *command* for each row, in the order of the headings."""
    for name, row in sorted(FLAGS.items(), key=lambda item: HEADINGS.index(item[1].heading))[::-1]:
        default, short = attrs.fields_dict(CheckOptions)[name].default, ["-v"] if name == "verbose" else []
        shape = {"is_flag": True} if default is False else {"metavar": row.usage.split()[1], "type": row.type}
        option = click.option(*short, row.name, name, default=default, multiple=default == (), help=row.help, **shape)
        command = option(command)
    return command
