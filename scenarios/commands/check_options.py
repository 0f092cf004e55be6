"""Parses and validates the options of `raftframe check`, runs the search, and writes the files that they name."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from attrs import evolve, frozen

from checker.errors import UsageError, did_you_mean
from checker.traces.files import write_file
from scenarios.commands.common import pairs
from scenarios.commands.liveness import importable_property, standard_options, temporal_properties

if TYPE_CHECKING:
    from checker.engine.walks import RandomWalks
    from checker.engine.watchdog import SearchProgress
    from checker.explore import Checkpoint, Counterexample, ExactStates, Report
    from checker.model.properties import Property
    from checker.model.system import Bounds, System
    from checker.raft.adapter import RaftAdapter
    from checker.search.strategy import Strategy
    from checker.spilling import Spill
    from scenarios.runner.importing import Folders

BUDGETS = ("timeouts", "heartbeats", "commands", "crashes", "restarts", "drops", "duplicates", "disconnects")
LIMITS = {"depth": ("depth", 1), "states": ("states", 1), "time": ("time_s", 1)}
LIMITS |= {"memory": ("memory_bytes", 1 << 20)}  # given in MiB
SIZES = ("terms", "log")
FOUND_BY = "found by"  # in what a trace says about itself: the command that found it


@frozen(kw_only=True)
class BoundsAndLimits:
    """The values of `--bound` and `--limit`. Budgets and sizes define the space; limits stop the search early."""

    budgets: dict[str, int]
    sizes: dict[str, int]
    limits: dict[str, int]

    @classmethod
    def parse(cls, bounds: Iterable[str], limits: Iterable[str], own_budgets: tuple[str, ...]) -> BoundsAndLimits:
        """Parse the `NAME=N` values of both options. *own_budgets* are those of a user's system. Raises UsageError."""
        names = tuple(dict.fromkeys((*BUDGETS, *own_budgets, *SIZES)))
        numbers = _parse_numbers("bound", bounds, names, other=("limit", tuple(LIMITS)))
        cuts = _parse_numbers("limit", limits, tuple(LIMITS), other=("bound", names))
        budgets = {name: n for name, n in numbers.items() if name not in SIZES}
        if "crashes" in budgets and "restarts" not in budgets:
            budgets["restarts"] = budgets["crashes"]
        return cls(
            budgets=budgets,
            sizes={name: n for name, n in numbers.items() if name in SIZES},
            limits={LIMITS[name][0]: n * LIMITS[name][1] for name, n in cuts.items()},
        )


def _parse_numbers(
    option: str, texts: Iterable[str], names: tuple[str, ...], *, other: tuple[str, tuple[str, ...]]
) -> dict[str, int]:
    """Parse the `NAME=N` values of `--bound` or `--limit`. Raises UsageError, also for a name of the *other* option."""
    numbers = {}
    other_option, other_names = other
    for name, text in pairs(texts, f"--{option}", "timeouts=2" if option == "bound" else "time=60").items():
        if name not in names and name in other_names:
            raise UsageError(f"{name} is a {other_option}, not a {option}: write --{other_option} {name}={text}")
        if name not in names:
            raise UsageError(f"there is no {option} {name!r}; {did_you_mean(name, (*names, *other_names))}")
        if not text.isdecimal():
            raise UsageError(f"the {option} {name} is {text!r}; write a whole number, 0 or more, as in {name}=2")
        numbers[name] = int(text)
    return numbers


@frozen(kw_only=True)
class CheckOptions:
    """The options of one call of the command, as given."""

    reference: str | None
    servers: int | None
    bounds: tuple[str, ...]
    limits: tuple[str, ...]
    network: str
    state_map: str | None
    app: str
    operations: tuple[str, ...]
    options: tuple[str, ...]
    invariants: tuple[str, ...]
    ignore: tuple[str, ...]
    eventually: tuple[str, ...]
    fairness: tuple[str, ...]
    goal: str | None
    keep_going: bool
    deepen: bool
    walks: int | None
    walk_length: int | None
    walk_seed: int | None
    swarm: bool
    checkpoint_folder: Path | None
    checkpoint_every_s: float | None
    resume: bool
    spill_folder: Path | None
    spill_above_mib: int | None
    workers: int
    engine: str
    ray_address: str | None
    exact: bool
    reduce: str
    graph_file: Path | None
    scenario_file: Path | None
    html_file: Path | None
    trace_file: Path | None
    test_every_step: bool
    reuse_steps: bool
    start_file: Path | None = None
    seed: int | None = None
    without: tuple[str, ...] = ()
    lost_disks: bool = False
    is_network_chosen: bool = False  # else a system may name its own

    def validate_dependent_options(self) -> None:
        """Raise UsageError for an option without the one that it depends on: `--resume` needs `--checkpoint`."""
        checkpoint = "--checkpoint FOLDER, the folder of the checkpoints"
        spill = "--spill FOLDER, the folder for what memory does not hold"
        walks = "--walks N, how many walks to take"
        for flag, given, needed, present in (
            ("--resume", self.resume, checkpoint, self.checkpoint_folder is not None),
            ("--checkpoint-every", self.checkpoint_every_s is not None, checkpoint, self.checkpoint_folder is not None),
            ("--spill-above", self.spill_above_mib is not None, spill, self.spill_folder is not None),
            ("--walk-length", self.walk_length is not None, walks, self.walks is not None),
            ("--walk-seed", self.walk_seed is not None, walks, self.walks is not None),
            ("--swarm", self.swarm, walks, self.walks is not None),
        ):
            if given and not present:
                raise UsageError(f"{flag} needs {needed}")

    def validate_output_files(self) -> None:
        """Raise UsageError for files that could not be written after the search."""
        from checker.engine.graph import FORMATS
        from scenarios.runner.importing import folders_of
        from scenarios.runner.own_code import check_reference

        if self.graph_file is not None and self.graph_file.suffix[1:] not in FORMATS:
            raise UsageError(f"--graph {self.graph_file}: the name must end in one of .{', .'.join(FORMATS)}")
        suffix = ".scenario" if self.scenario_file is None else self.scenario_file.suffix
        if suffix == ".py" if self.reference is None else suffix not in (".scenario", ".py"):
            or_test = "" if self.reference is None else ", or a test for pytest: test_NAME.py"
            raise UsageError(f"--write {self.scenario_file}: the counterexample is a scenario: NAME.scenario{or_test}")
        if self.scenario_file is not None and self.reference is None:
            for reference in self.invariants_in(self.scenario_file):
                check_reference("invariant", reference, folders_of(self.scenario_file))
        self._validate_distinct_files()

    def _validate_distinct_files(self) -> None:
        """Raise UsageError if two outputs have one file, which would keep only the last."""
        flags: dict[Path, str] = {}
        for flag, file in (
            ("--write", self.scenario_file),
            ("--html", self.html_file),
            ("--trace", self.trace_file),
            ("--graph", self.graph_file),
        ):
            if file is None or (file.exists() and not file.is_file()):  # a device, such as /dev/stdout, takes both
                continue
            other = flags.setdefault(file.resolve(), flag)
            if other != flag:
                raise UsageError(f"{flag} {file}: {other} writes the same file; name another")

    def folders(self) -> Folders:
        """Return the folders in which Python finds the user's modules."""
        from scenarios.runner.user_code import folders_of_files

        return folders_of_files(filter(None, (self.reference, self.goal, *self.invariants, *self.eventually)))

    def explore(
        self, on_progress: Callable[[SearchProgress], None] | None, stop: Callable[[], bool]
    ) -> tuple[CheckOptions, Report]:
        """Search the system until *stop* returns True. Return the options of the last search, and its report."""
        from checker.explore import check

        if self.eventually and self.reference is None:
            return self, self.explore_recovery(stop)
        system, bounds, options = self.check_arguments()
        options |= {"progress": on_progress, "stop": stop}
        if self.deepen:
            return self.explore_deepening(system, bounds, options)
        return self, check(system, bounds=bounds, **options)

    def explore_recovery(self, stop: Callable[[], bool]) -> Report:
        """Check that Raft recovers from faults, as `--eventually leader` asks."""
        from checker.engine.watchdog import Limits
        from scenarios.commands.liveness import explore_recovery

        self.validate_for_recovery()
        space = BoundsAndLimits.parse(self.bounds, self.limits, ())
        return explore_recovery(
            self.eventually,
            self.raft_system,
            space.budgets | space.sizes,
            limits=Limits(**space.limits),
            stop_at_first=not self.keep_going,
            stop=stop,
        )

    def validate_for_recovery(self) -> None:
        """Raise UsageError for an option that the search for Raft's recovery would ignore, such as `--invariant`."""
        for flag, given in (
            ("--invariant", self.invariants),
            ("--ignore", self.ignore),
            ("--goal", self.goal),
            ("--fairness", self.fairness),
            ("--network", self.network != "unordered"),
            ("--deepen", self.deepen),
            ("--walks", self.walks is not None),
            ("--engine ray", self.engine == "ray"),
            ("--checkpoint", self.checkpoint_folder),
            ("--spill", self.spill_folder),
            ("--graph", self.graph_file),
            ("--test-every-step", self.test_every_step),
        ):
            if given:
                raise UsageError(f"{flag} has no effect on --eventually {self.eventually[0]}: leave one of them out")

    def check_arguments(self) -> tuple[System, Bounds, dict[str, Any]]:
        """Return the arguments of `check`: the system, its bounds, and the others by name."""
        from checker.engine.watchdog import Limits
        from checker.model.system import Bounds, expect_events
        from checker.raft.system import no_larger_than

        system = self.system()
        own = tuple(kind.budget for kind in system.local_kinds if kind.budget is not None)
        for kind in system.local_kinds:
            if (
                kind.budget is None
                and kind.name not in own
                and kind.name in pairs(self.bounds, "--bound", "timeouts=2")
            ):
                raise UsageError(
                    f"--bound {kind.name} has no effect: the system gives this event no budget, so it can always happen"
                )
        space = BoundsAndLimits.parse(self.bounds, self.limits, own)
        if self.reference is not None and space.sizes:
            raise UsageError(f"--bound {', '.join(space.sizes)} is for Raft; bound your own system in its steps")
        budgets = {name: n for name, n in space.budgets.items() if n or name in own}
        expect_events(system, Bounds(budgets), lambda budget: f"--bound {budget}=2")
        options: dict[str, Any] = {
            "properties": (
                *self.properties(),
                *self.client_properties(system),
                *temporal_properties(self.eventually),
            ),
            "fairness": pairs(self.fairness, "--fairness", "timeout=weak"),
            "network": self.network,
            "state_constraint": no_larger_than(**space.sizes),
            "goal": self.goal_predicate(),
            "stop_at_first": not self.keep_going,
            "limits": Limits(**space.limits),
            "strategy": self.strategy(),
            "test_every_step": self.test_every_step,
            "reuse_steps": self.reuse_steps,
        }
        return system, Bounds(budgets), options

    def explore_deepening(self, system: System, bounds: Bounds, options: dict[str, Any]) -> tuple[CheckOptions, Report]:
        """Search with ever larger bounds, and print each verdict. Return the conclusive report and its options."""
        from checker.explore import check_deepening, conclusive_round

        if options["limits"].time_s is None:
            raise UsageError("--deepen goes on until the time is up: add --limit time=SECONDS")
        if self.walks is not None:
            raise UsageError(
                "--deepen goes from one whole space to the next, and walks see none: leave one of them out"
            )
        if self.checkpoint_folder is not None:
            raise UsageError("--deepen begins anew with each bound, so it keeps no checkpoint: leave one of them out")
        rounds = []
        for round_ in check_deepening(system, bounds=bounds, **options):
            rounds.append(round_)
            within = " ".join(f"{name}={n}" for name, n in round_.bounds.budgets.items())
            click.echo(f"{round_.report.verdict} within {within}: {round_.report.states:,} states", err=True)
        result = conclusive_round(rounds)
        sizes = [bound for bound in self.bounds if bound.partition("=")[0] in SIZES]
        budgets = (f"{name}={n}" for name, n in result.bounds.budgets.items())
        return evolve(self, bounds=(*budgets, *sizes), limits=(), deepen=False), result.report

    def advice(self) -> tuple[str, ...]:
        """Return what the system says about the search, if it is one that looks back."""
        from checker.model.system import SupportsAdvice

        system = self.system()
        return system.advice() if isinstance(system, SupportsAdvice) else ()

    def system(self) -> System:
        """Return the system to explore."""
        from scenarios.runner.user_code import load_system

        if self.reference is not None:
            for flag, value in (
                ("--mutant" if ":" not in (self.state_map or "") else "--state-map", self.state_map),
                ("--option", self.options),
                ("--command", self.operations),
            ):
                if value:
                    raise UsageError(f"{flag} is for Raft; a --system of your own has no use for it")
            return load_system(self.reference, self.servers)
        return self.with_every_order(self.raft_system({}))

    def adapter(self) -> RaftAdapter | None:
        """Return the system if it is an adapted Raft, which has properties and a network of its own."""
        from checker.raft.adapter import RaftAdapter

        system = None if self.reference is None else self.system()
        return system if isinstance(system, RaftAdapter) else None

    def with_every_order(self, system: System) -> System:
        """Return the cluster *system* with a client that may send each `--command` at any time."""
        from checker.raft.system import RaftSystem, Request

        if not self.operations:
            return system
        assert isinstance(system, RaftSystem)
        operations = dict(zip(self.operations, system.operations, strict=True))
        requests = [Request("c1", operation, text) for text, operation in operations.items()]
        return RaftSystem(system.states, servers=len(system.actors), operations=system.operations, requests=requests)

    def raft_system(self, standard: Mapping[str, str]) -> System:
        """Return the cluster that the options describe. *standard* has options of Raft that they may replace."""
        from scenarios.commands.systems import raft_system

        return raft_system(
            servers=self.servers or 3,
            app=self.app,
            operations=self.operations,
            state_map=self.state_map,
            options={**standard, **pairs(self.options, "--option", "noop=off")},
        )

    def goal_predicate(self) -> Callable[..., bool] | None:
        """Return the predicate that `--goal` names."""
        from scenarios.runner.user_code import load_name

        return None if self.goal is None else load_name(self.goal, "a predicate")

    def strategy(self) -> Strategy:
        """Return the strategy that the options describe. Raises UsageError if they describe several."""
        from checker.explore import Distributed, Full, Reduced

        if self.engine == "local" and self.ray_address is not None:
            raise UsageError("--ray-address is for --engine ray")
        kinds = {
            "--engine ray": self.engine == "ray",
            "--walks": self.walks is not None,
            "--checkpoint": self.checkpoint_folder is not None,
            "--spill": self.spill_folder is not None,
            "--exact" if self.exact else "--graph": self.exact or self.graph_file is not None,
        }
        chosen = [flag for flag, is_given in kinds.items() if is_given]
        reductions = self.reductions()
        if len(chosen) > 1:
            raise UsageError(f"{chosen[0]} and {chosen[1]} are for different searches: leave one of them out")
        if chosen and reductions:
            raise UsageError(f"{chosen[0]} is for a search without reductions: leave --reduce out")
        if self.engine == "ray":
            return Distributed(self.workers, self.ray_address)
        if (walks := self.random_walks()) is not None:
            return walks
        return Full(self.storage(), self.workers) if chosen else Reduced(reductions, self.workers)

    def storage(self) -> ExactStates | Spill | Checkpoint | None:
        """Return where a search of the full space keeps its states; None for fingerprints in memory."""
        from checker.explore import Checkpoint, ExactStates
        from checker.spilling import Spill

        if self.checkpoint_folder is not None:
            times = {} if self.checkpoint_every_s is None else {"every_s": self.checkpoint_every_s}
            return Checkpoint(folder=self.checkpoint_folder, resume=self.resume, **times)
        if self.spill_folder is not None:
            limits = {} if self.spill_above_mib is None else {"memory_bytes": self.spill_above_mib << 20}
            return Spill(folder=self.spill_folder, **limits)
        return ExactStates(graph=self.graph_file is not None)

    def random_walks(self) -> RandomWalks | None:
        """Return the walks that `--walks` asks for."""
        from checker.engine.walks import RandomWalks

        if self.walks is None:
            return None
        options = {"length": self.walk_length, "seed": self.walk_seed}
        settings = {name: number for name, number in options.items() if number is not None}
        return RandomWalks(count=self.walks, swarm=self.swarm, workers=self.workers, **settings)

    def reductions(self) -> tuple[str, ...] | None:
        """Return the names of the reductions; None means all."""
        if self.reduce in ("none", "all"):
            return () if self.reduce == "none" else None
        names = tuple(name.strip() for name in self.reduce.split(","))
        if alone := {"none", "all"} & {*names}:
            raise UsageError(f"--reduce {self.reduce}: {alone.pop()} stands alone; leave the rest out")
        return names

    def properties(
        self, defaults: Sequence[Property] | None = None, also_known: Sequence[str] = ()
    ) -> tuple[Property, ...]:
        """Return the properties: for Raft the defaults, and those that `--invariant` names."""
        from checker.model.properties import as_property
        from checker.model.temporal import TemporalProperty
        from checker.raft.properties import RAFT_PROPERTIES
        from scenarios.raft.builtin.setup import own_property
        from scenarios.runner.user_code import load_name

        standard = RAFT_PROPERTIES if self.reference is None else getattr(self.adapter(), "properties", ())
        standard = standard if defaults is None else tuple(defaults)
        names = [*(one.name for one in standard), *also_known]
        for name in self.ignore:
            if name not in names:
                raise UsageError(f"--ignore {name}: no default invariant has this name; {did_you_mean(name, names)}")
        kept = (one for one in standard if one.name not in self.ignore)
        found = {reference: load_name(reference, "an invariant") for reference in self.invariants}
        for reference, each in found.items():
            if isinstance(each, TemporalProperty):
                raise UsageError(f"--invariant {reference} names a temporal property; write --eventually {reference}")
        if self.reference is not None:
            return (*kept, *map(as_property, found.values()))
        return (*kept, *(own_property(each, reference) for reference, each in found.items()))

    def client_properties(self, system: System) -> tuple[Property, ...]:
        """Return the property that client histories are linearizable, if reads bypass the log.

        Where every operation is an entry, the other properties imply it.
        """
        from checker.raft.client_history import linearizable
        from checker.raft.system import RaftSystem

        if not isinstance(system, RaftSystem) or not (
            system.states.options.linearizable_reads or any(one.serial for one in system.requests.values())
        ):
            return ()
        return (linearizable(system),)

    def write(self, report: Report) -> dict[str, str]:
        """Write the files that the options name. Return the name of each file by its kind."""
        failure = next(iter(report.violations), None)
        written = {} if failure is None else self._write_failure(failure)
        if self.graph_file is not None and report.graph is not None:  # last, since it may be too large
            report.graph.write(self.graph_file, mark=failure)
            written["graph"] = str(self.graph_file)
        return written

    def _write_failure(self, failure: Counterexample) -> dict[str, str]:
        from checker.traces.json_format import to_json
        from checker.views import render_html

        written: dict[str, str] = {}
        trace = evolve(failure.trace, about={**failure.trace.about, FOUND_BY: self.command_line()})
        texts: dict[str, tuple[Path | None, Callable[[], str | None]]] = {
            self.written_kind: (self.scenario_file, lambda: self.written(failure)),
            "html": (self.html_file, lambda: render_html(trace)),
            "trace": (self.trace_file, lambda: to_json(trace)),
        }
        for kind, (path, render) in texts.items():
            if path is not None and (text := render()) is not None:
                write_file(path, text)
                written[kind] = str(path)
        return written

    def invariants_in(self, scenario: Path) -> list[str]:
        """Return the references of `--invariant` as the header of the file *scenario* writes them."""
        from scenarios.commands.systems import reference_in

        return [reference_in(scenario, reference) for reference in self.invariants]

    @property
    def written_kind(self) -> str:
        """The kind of the file that `--write` names: `test` for pytest, or `scenario`."""
        return "test" if self.scenario_file is not None and self.scenario_file.suffix == ".py" else "scenario"

    def written(self, failure: Counterexample) -> str | None:
        """Return the counterexample as a scenario, or as a test of the user's own system.

        If the file cannot show it, print the reason and return None.
        """
        assert self.scenario_file is not None, "there is a file to write"
        try:
            return self._test(failure) if self.written_kind == "test" else self._scenario(failure, self.scenario_file)
        except ValueError as error:
            click.echo(f"  no {self.written_kind} was written: {error}; use --html or --trace", err=True)
            return None

    def _test(self, failure: Counterexample) -> str:
        """Return the counterexample as a pytest file."""
        from checker.model.properties import as_property
        from scenarios.runner.user_code import importable_name, load_name

        assert self.reference is not None, "Raft has scenarios"
        assert self.scenario_file is not None, "there is a file to write"
        servers = "" if self.servers is None else f"servers={self.servers}"
        system = importable_name(self.reference, arguments=servers)
        names = (each for each in self.invariants if as_property(load_name(each, "")).name == failure.property)
        temporal = zip(self.eventually, temporal_properties(self.eventually), strict=True)
        found = (importable_property(reference) for reference, one in temporal if one.name == failure.property)
        violated = next(chain(map(importable_name, names), found), None)
        return failure.as_test(self.scenario_file, system, violated, found_by=self.command_line())

    def _scenario(self, failure: Counterexample, place: Path) -> str:
        """Return the counterexample as a scenario for the file *place*."""
        from checker.raft.system import RaftSystem
        from checker.raft.unbounded.cluster import reference_of
        from scenarios.commands.counterexamples import scenario_of_raft, scenario_of_system
        from scenarios.commands.systems import commands_of
        from scenarios.language.loaded import Header

        if self.reference is not None:
            header = Header(
                system=self.reference,
                server_count=self.servers,
                network=self.network if self.is_network_chosen else None,
                invariants=self.invariants,
                temporal=self.eventually,
                fairness=tuple(pairs(self.fairness, "--fairness", "crash=weak").items()),
            )
            return scenario_of_system(failure, header, place, self.command_line())
        standard = standard_options(self.eventually) if self.eventually else {}
        system = self.raft_system(standard)
        assert isinstance(system, RaftSystem), "refused before the search"
        options = {**standard, **pairs(self.options, "--option", "noop=off")}
        written = ", ".join(f"{name}={value}" for name, value in options.items())
        values = {"app": self.app, "options": written, "state_map": self.state_map or ""}
        own = self.invariants_in(place)
        is_own = failure.property in (reference.rpartition(":")[2] for reference in own)
        values["invariant"] = ", ".join(filter(None, (*own, None if is_own else reference_of(failure.property))))
        return scenario_of_raft(
            failure,
            system,
            {name: text for name, text in values.items() if text},
            commands=commands_of(self.app, self.operations),
            network=self.network,
            properties=None if self.eventually else self.scenario_properties(failure.space.system),
            place=place,
            generated=self.command_line(),
        )

    def scenario_properties(self, system: System) -> Sequence[Property]:
        """Return the properties that the search has checked on *system*, and that a scenario checks step by step."""
        return self.properties()

    def command_line(self) -> str:
        """Return the command that finds the counterexample again."""
        from scenarios.raft.builtin.setup import rules_option

        words = ["raftframe check", *([f"--system {shlex.quote(self.reference)}"] if self.reference else [])]
        words += [shlex.quote(str(self.start_file))] if self.start_file else []
        words += [f"--seed {self.seed}"] if self.seed is not None else []
        words += [f"--without {name}" for name in self.without]
        words += ["--lost-disks"] if self.lost_disks else []
        words += [f"--bound {bound}" for bound in self.bounds]
        words += [f"--limit {limit}" for limit in self.limits]
        words += [f"--servers {self.servers}"] if self.servers else []
        words += [f"--network {self.network}"] if self.is_network_chosen else []
        words += [f"--app {self.app}"] if self.app != "bank" else []
        words += [f"--command {shlex.quote(operation)}" for operation in self.operations]
        words += [f"--option {option}" for option in self.options]
        words += [f"--invariant {invariant}" for invariant in self.invariants]
        words += [f"--ignore {name}" for name in self.ignore]
        if (walks := self.random_walks()) is not None:
            words += [
                f"--walks {walks.count} --walk-length {walks.length} --walk-seed {walks.seed}",
                *["--swarm"] * walks.swarm,
            ]
        words += [f"--eventually {name}" for name in self.eventually]
        words += [f"--fairness {shlex.quote(text)}" for text in self.fairness]
        words += [f"--goal {self.goal}"] if self.goal else []
        words += ["--test-every-step"] if self.test_every_step else []
        words += ["--keep-going"] if self.keep_going else []
        words += [f"--reduce {self.reduce}"] if self.reduce != "all" else []
        words += [rules_option(self.state_map)] if self.state_map else []
        return " ".join(words)
