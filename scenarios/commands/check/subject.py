"""The subject of `raftframe check`: the system, its properties, and the writer of its counterexamples.

A user's system and the end of a scenario get them from their dialect, as a scenario does. The built-in Raft is built
from the flags, with the events that its kind of search needs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import click
from attrs import evolve, field, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.describing.logged_errors import LOGGED_ERRORS
from checker.model.environment import MAX_DELAY
from checker.model.faults.table import FAULTS_AND_DEMANDS
from checker.model.properties import Property
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.system import System
from checker.model.temporal import TemporalProperty
from checker.search.facts import Missed
from checker.search.report import Counterexample
from checker.simulation import RECOVERS
from checker.simulation.guide import guide_of
from scenarios.commands.check.fallback import with_fallback
from scenarios.commands.check.flags import CheckOptions, SearchKind, Source
from scenarios.commands.common import deadline_pairs, pairs, print_warning, setting_pairs
from scenarios.language.loaded import Header
from scenarios.runner.importing import importing_from
from scenarios.runner.user_code import folders_of_files, load_name, load_system, reported_name

OPEN_BUDGETS: Final = {"changes", "reports", "reads", "retries", "wipes"}  # whose events only an open cluster has
STEADY: Final = {"noop": "off", "announce_commit": "off"}  # for `--eventually`; else logs would always grow


@frozen(kw_only=True)
class Subject:
    """The system and the properties of a search.

    `write(failure, file, origin)` returns a scenario with the header lines *origin*, or raises ValueError. `start` has
    the arguments of `check` for a search that begins at the end of a scenario. `references` has the reference of each
    property that a flag has named.
    """

    system: System
    name: str  # in the verdict
    reference: str | None = None  # of a user's system
    properties: Sequence[Property | TemporalProperty]
    network: str
    write: Callable[[Counterexample, Path, Mapping[str, str]], str]
    ignored: Collection[str] = ()  # the rules that a scenario ignores
    start: Mapping[str, Any] = field(factory=dict)
    references: Mapping[str, str] = field(factory=dict)
    missed: Sequence[Missed] = ()  # the events that a scenario holds back
    ruled_out: Sequence[str] = ()  # the budgets that the project of a scenario rules out
    pinned: Mapping[str, Any] = field(factory=dict)  # the values of `--setting`
    unconfigured: System | None = None  # the system without them


@contextmanager
def subject_of(options: CheckOptions) -> Iterator[Subject]:
    """Yield the subject that *options* name, while the user's modules can be imported. Raise UsageError."""
    named = (options.reference, options.goal, options.recovered, *options.invariants, *options.eventually)
    with (
        importing_from(folders_of_files(filter(None, named))),
        LOGGED_ERRORS.ignored_if(NO_HANDLER_ERROR in options.ignore),
    ):
        if options.start_file is not None:
            yield from _after_scenario(options, options.start_file)
        else:
            yield _built_in(options) if options.source is Source.BUILT_IN else with_fallback(options, _own)


def _without_ignored(options: CheckOptions, defaults: Sequence[Property], system: System) -> list[Property]:
    names = [*(one.name for one in defaults), *([RECOVERS] if SearchKind.SAMPLED in options.searches else [])]
    names += [rule.name for rule in guide_of(system).warnings] if options.ignore else []
    if NO_HANDLER_ERROR in options.ignore and (options.checkpoint_folder or options.ray_address):
        raise UsageError(f"--ignore {NO_HANDLER_ERROR} works neither with a checkpoint nor on a Ray cluster")
    names.append(NO_HANDLER_ERROR)
    for name in options.ignore:
        if name not in names:
            raise UsageError(f"--ignore {name}: no default invariant has this name; {did_you_mean(name, names)}")
    return [one for one in defaults if one.name not in options.ignore]


def _invariants(options: CheckOptions) -> dict[str, Any]:
    """Return the objects that `--invariant` names, each once, by their reference."""
    found: dict[str, Any] = {}
    for reference in options.invariants:
        given = load_name(reference, "an invariant")
        if isinstance(given, TemporalProperty):
            raise UsageError(f"--invariant {reference} names a temporal property; write --eventually {reference}")
        found |= {} if any(given is one for one in found.values()) else {reference: given}
    return found


def _own(options: CheckOptions) -> Subject:
    from scenarios.runner.setting_up import leaving_out, named_settings, own_dialect, with_recovery

    assert options.reference is not None
    system = load_system(options.reference, options.servers)
    bound = () if options.max_delay_s is None else ((MAX_DELAY, options.max_delay_s),)
    header = Header(
        system=options.reference,
        is_system_replaced=True,
        server_count=options.servers,
        settings=(*setting_pairs(options.settings), *deadline_pairs(options.deadlines), *bound),
        network=options.network,
        invariants=tuple(_invariants(options)),
        temporal=options.eventually,
        recovered=options.recovered,
        fairness=tuple(pairs(options.fairness, "--fairness", "timeout=weak").items()),
    )
    system = with_recovery(system, header, "")
    header = leaving_out(header, system, (*options.ruled_out, *options.without))
    pinned = named_settings(system, header.settings)
    setup = own_dialect(header, "", system=system, renames=False)
    offered = abilities_of(setup.system).settings if pinned else {}
    for name in (name for name in pinned if len(offered.get(name, ())) > 1):
        raise UsageError(f"--setting {name}: runs would still sample it; `with_settings` must leave it only one value")
    own: list[Property | TemporalProperty] = [*setup.own_properties, *setup.temporal_properties]

    def write(failure: Counterexample, place: Path, origin: Mapping[str, str]) -> str:
        from scenarios.commands.check.counterexamples import scenario_of_system  # slow to import: the whole runner

        return scenario_of_system(failure, header, place, origin)

    return Subject(
        system=setup.system,
        name=reported_name(options.reference, setting_pairs(options.settings)),
        reference=options.reference,
        pinned=pinned,
        unconfigured=system,
        properties=[*_without_ignored(options, setup.searched_properties, setup.system), *own],
        network=setup.network,
        write=write,
        references=dict(zip((one.name for one in own), (*header.invariants, *header.temporal), strict=True)),
    )


def _after_scenario(options: CheckOptions, path: Path) -> Iterator[Subject]:
    """Yield the state at the end of the scenario *path*. Raise UsageError if it does not get there, or fails."""
    from scenarios.commands.check.counterexamples import scenario_of_run
    from scenarios.runner.errors import ActionError
    from scenarios.runner.exploration import plan_of
    from scenarios.runner.files import load_to_run
    from scenarios.runner.setting_up import code_folders
    from scenarios.runner.typos import typos_in
    from scenarios.runner.unbounded import open_arguments
    from scenarios.session import LineError, ScenarioSession

    instances = load_to_run(path).instances
    if (count := len(instances)) > 1:
        raise UsageError(
            f"{path} has {count} parameter combinations, but a search needs exactly one: leave `param:` out"
        )
    try:
        session = ScenarioSession.open(path, state_map=options.state_map)
        session.step(len(session.next_lines))
    except LineError as error:
        raise UsageError(f"{path} does not run to its end: {error}; see `raftframe run {path}`") from error
    if session.violations():
        raise UsageError(f"{path} fails before the search begins: see `raftframe run {path}`")
    if (premise := session.run.unmet_premise) is not None:
        raise UsageError(f"{path} is {premise}; a search from there would test something else")
    with session.importing():
        for typo in typos_in(session.run.instance, session.cluster, session.run.misfits, code_folders(instances[0])):
            raise UsageError(f"{typo.statement.span}: {typo.message}")
        try:
            plan = plan_of(session.run, (), ())
            for one in plan.temporal:
                print_warning(f"this search does not check {one.name}: write an `explore` for it")
            for line, reason in plan.left_out:
                click.echo(f"{line.span}: warning: this search does not check this line: {reason}", err=True)
            plan.temporal.clear()
            start = open_arguments(plan)
        except ActionError as error:
            raise UsageError(f"{path}: {error}") from error
        given = session.cluster.recorder.replayable_events
        properties = _without_ignored(options, start["properties"], start["system"])

        def write(failure: Counterexample, place: Path, origin: Mapping[str, str]) -> str:
            watch = plan.watches.get(failure.property)
            checked = None if watch is None else _stepwise(plan.properties)
            return scenario_of_run(
                session.setup, failure, failure.property, place, origin, given=given, properties=checked, watch=watch
            )

        yield Subject(
            system=start["system"],
            name=session.setup.system_info().system,
            properties=properties,
            network=start["network"],
            write=write,
            ignored=frozenset(session.cluster.ignored),
            start=start,
            missed=tuple(plan.held()),
            ruled_out=session.run.instance.header.without,
        )


def _stepwise(properties: Sequence[Property]) -> list[Property]:
    """Leave out `linearizable`, which a scenario of the built-in Raft checks at its end."""
    return [one for one in properties if one.name != "linearizable"]


def _built_in(options: CheckOptions) -> Subject:
    from checker.raft.builtin.client_history import linearizable
    from checker.raft.builtin.properties import RAFT_PROPERTIES
    from checker.raft.simulation.cluster import promised_properties
    from scenarios.commands.systems import raft_system
    from scenarios.raft.builtin.setup import own_property

    is_recovery, app = options.searches is SearchKind.RECOVERY, options.app or "bank"
    chosen = STEADY if is_recovery and "equal_logs" not in options.eventually else {}
    chosen = chosen | pairs(options.options, "--option", "noop=off")
    plain = raft_system(
        servers=options.servers or 3,
        app=app,
        operations=options.operations,
        state_map=options.state_map,
        options=chosen,
    )
    system = plain if is_recovery else _with_clients(options, plain)
    system.leave_out({*options.ruled_out, *options.without} & FAULTS_AND_DEMANDS.keys())
    own = {reference: own_property(given, reference) for reference, given in _invariants(options).items()}
    if SearchKind.SAMPLED in options.searches:
        properties = [*_without_ignored(options, promised_properties(system), system), *own.values()]
    else:  # where every operation is an entry, the other properties imply that the history is linearizable
        may_differ = system.states.options.linearizable_reads or any(one.serial for one in system.requests.values())
        history = [linearizable(system)] if may_differ else []
        kept = _without_ignored(options, [*RAFT_PROPERTIES, *history], system)
        properties = [*_stepwise(kept), *own.values(), *(one for one in history if one in kept)]
    headers = {"app": app, "options": ", ".join(map("=".join, chosen.items()))}

    def write(failure: Counterexample, place: Path, origin: Mapping[str, str]) -> str:
        from scenarios.commands.check.raft_counterexamples import scenario_of_raft  # slow to import

        distinct = evolve(options, invariants=tuple(own))
        return scenario_of_raft(failure, distinct, plain, headers, _stepwise(properties), place, origin)

    return Subject(
        system=system,
        name=plain.name_in_reports(options.state_map),
        properties=properties,
        network=options.network or "unordered",
        write=write,
        references={one.name: reference for reference, one in own.items()},
    )


def _with_clients(options: CheckOptions, plain: Any) -> Any:  # Any: a RaftSystem, which is slow to import
    """Return the cluster *plain* with a client that may send each `--command` at any time.

    Without bounds, or with a bound on events that only an open cluster has, it gets all that its options allow.
    """
    from checker.raft.builtin.system import RaftSystem, Request
    from checker.raft.simulation.cluster import open_cluster
    from scenarios.commands.systems import commands_of
    from scenarios.raft.builtin.setup import find_application

    app, servers, named = options.app or "bank", len(plain.actors), pairs(options.bounds, "--bound", "timeouts=2")
    operations = dict(zip(commands_of(app, options.operations), plain.operations, strict=True))
    if SearchKind.SAMPLED in options.searches or named.keys() & OPEN_BUDGETS:
        from scenarios.raft.builtin.search import default_read  # slow to import: the whole runner

        operations |= default_read(plain.states, find_application(app)[1], operations)
        lost_disks = options.lost_disks or "wipes" in named
        size = options.servers if options.searches & SearchKind.SAMPLED else servers
        return open_cluster(plain.states, servers=size, operations=operations, lost_disks=lost_disks)
    if not options.operations:
        return plain
    requests = [Request("c1", operation, text) for text, operation in operations.items()]
    return RaftSystem(plain.states, servers=servers, operations=plain.operations, requests=requests)
