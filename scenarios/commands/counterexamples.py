"""Turns a counterexample of `raftframe check` into the text of a scenario."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from attrs import evolve

from checker.model.properties import Property, as_property
from checker.model.state_space import Disconnect
from checker.model.temporal import Eventually
from checker.raft.system import RaftSystem
from checker.search.report import Counterexample
from scenarios.language.header import property_name
from scenarios.language.loaded import Header
from scenarios.raft.builtin.dialect import BuiltInRaft
from scenarios.raft.builtin.recovery_file import recovery_file
from scenarios.raft.builtin.setup import find_application, plain_parts
from scenarios.runner.counterexample import counterexample_of, replayable_events_of
from scenarios.runner.dialect import Dialect
from scenarios.runner.endless_file import searching_counterexample
from scenarios.runner.setting_up import own_dialect
from scenarios.runner.user_code import load_name
from scenarios.runner.verbs import HANDLERS


def scenario_of_system(failure: Counterexample, header: Header, place: Path, generated: str) -> str:
    """Return the scenario for the file *place*. *header* names the system and its properties as the command line does.

    Raise ValueError if no scenario can show the run.
    """
    setup = own_dialect(evolve(header, is_system_replaced=True), "")
    setup.references = _needed(setup, failure.property)
    where: dict[str, Any] = {"handlers": HANDLERS, "headers": {"generated": generated}, "place": place}
    name = _name_in_header(setup, failure.property)
    if failure.trace.loop is not None or name in (one.name for one in setup.temporal_properties):
        return str(searching_counterexample(setup, failure, name, **where))
    return str(counterexample_of(setup, replayable_events_of(setup, failure.schedule), name, **where))


def _name_in_header(setup: Dialect, violated: str) -> str:
    """Return the name that a scenario has for the property *violated*: that of its variable."""
    for key, reference in setup.references[1:]:
        given = load_name(reference, "a property")
        own = given if hasattr(given, "name") else Eventually(given) if key == "eventually" else as_property(given)
        if own.name == violated:
            return property_name(reference)
    return violated


def _needed(setup: Dialect, violated: str) -> list[tuple[str, str]]:
    """Return the references of *setup* without other temporal properties, which only a search would check."""
    name = _name_in_header(setup, violated)
    return [(key, one) for key, one in setup.references if key != "eventually" or property_name(one) == name]


def scenario_of_raft(
    failure: Counterexample,
    system: RaftSystem,
    headers: Mapping[str, str],
    *,
    commands: Sequence[str],
    network: str,
    properties: Iterable[Property] | None,
    place: Path,
    generated: str,
) -> str:
    """Return the scenario for the file *place*. *headers* build *system*, whose client sends *commands* in turn.

    *properties* is None for a run that never ends. Raise ValueError if no scenario can show the run.
    """
    if not failure.schedule:
        raise ValueError(f"{failure.property} does not hold in the initial state")
    if network == "tcp" and any(isinstance(action, Disconnect) for action in failure.schedule):
        raise ValueError("the built-in Raft has no connections in a scenario")
    parts = plain_parts(len(system.actors), system.states, find_application(headers["app"])[1], headers)
    setup = BuiltInRaft(evolve(parts, commands=tuple(commands), delivers_twice=network == "ever-sent"))
    where: dict[str, Any] = {"handlers": HANDLERS, "headers": {"generated": generated}, "place": place}
    if properties is None:
        return str(recovery_file(setup, failure, **where))
    events = replayable_events_of(setup, failure.schedule)
    return str(counterexample_of(setup, events, failure.property, properties=properties, **where))
