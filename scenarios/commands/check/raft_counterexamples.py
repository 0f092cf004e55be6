"""Turns a counterexample of the built-in Raft into the text of a scenario."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

from attrs import evolve

from checker.model.properties import Property
from checker.raft.builtin.system import RaftSystem
from checker.raft.simulation.cluster import reference_of
from checker.search.report import Counterexample
from scenarios.commands.check.counterexamples import scenario_of_run
from scenarios.commands.check.flags import CheckOptions
from scenarios.commands.systems import commands_of, reference_in
from scenarios.raft.builtin.dialect import BuiltInRaft
from scenarios.raft.builtin.recovery_file import recovery_file
from scenarios.raft.builtin.setup import find_application, plain_parts
from scenarios.runner.verbs import HANDLERS


def scenario_of_raft(
    failure: Counterexample,
    options: CheckOptions,
    system: RaftSystem,
    headers: Mapping[str, str],
    properties: Iterable[Property],
    place: Path,
    origin: Mapping[str, str],
) -> str:
    """Return the scenario for the file *place*. *headers* have the application and the options of *system*.

    Raise ValueError if no scenario can show the run.
    """
    own = [reference_in(place, reference) for reference in options.invariants]
    is_own = failure.property in (reference.rpartition(":")[2] for reference in own)
    invariants = ", ".join(filter(None, (*own, None if is_own else reference_of(failure.property))))
    lines = {**headers, "state_map": options.state_map, "invariant": invariants}
    headers = {name: text for name, text in lines.items() if text}
    drawn = failure.space.system
    servers = len(drawn.configuration.voters if isinstance(drawn, RaftSystem) else system.actors)
    parts = plain_parts(servers, system.states, find_application(headers["app"])[1], headers)
    parts = evolve(
        parts,
        joining=tuple(str(actor) for actor in drawn.actors if actor not in parts.servers),
        are_spares_running=True,
        commands=commands_of(headers["app"], options.operations),
        delivers_twice=options.network == "ever-sent",
    )
    setup = BuiltInRaft(parts)
    if options.eventually:  # The run never ends.
        return str(recovery_file(setup, failure, handlers=HANDLERS, headers=origin, place=place))
    return scenario_of_run(setup, failure, failure.property, place, origin, properties=properties)
