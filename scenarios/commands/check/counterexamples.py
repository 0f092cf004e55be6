"""Turns a counterexample of `raftframe check` into the text of a scenario.

The modules of Raft are slow to import, and the failure of another system needs none of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.forward import is_long_run
from checker.model.properties import Property, as_property
from checker.model.temporal import Eventually
from checker.raft import CONTRACT
from checker.search.counterexample import ConformanceFailure, Draft
from checker.search.report import Counterexample
from checker.simulation import RECOVERS
from checker.traces.trace import SCRIPT
from checker.traces.variants import TraceVariant
from scenarios.dialects import RAFT_ADAPTER, STANDARD_DIALECT, is_instance_of
from scenarios.language.header import VERSIONS, property_name
from scenarios.language.loaded import Header
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.counterexamples.counterexample import (
    DRAFTING,
    ONLY_IN_SEARCHES,
    SavedCondition,
    counterexample_of,
    events_of_failure,
    headers_of,
    in_a_line,
    with_headers,
)
from scenarios.runner.counterexamples.endless_file import searching_counterexample
from scenarios.runner.dialect import Dialect
from scenarios.runner.setting_up import own_dialect, text_of_setting
from scenarios.runner.user_code import load_name
from scenarios.runner.verbs import HANDLERS


def scenario_of_system(failure: Counterexample, header: Header, place: Path, origin: Mapping[str, str]) -> str:
    """Return the scenario for the file *place*. *header* names the system and its properties as the command line does.

    *origin* has the header lines about the command. Raise ValueError if no scenario can show the run.
    """
    needs = {failure.property} & {*abilities_of(failure.space.system).rules_about_crashes}  # as its file will
    setup = own_dialect(_header_of_variant(failure, header), "", needs)
    name, keys = _name_in_header(setup, failure.property), ("eventually", "invariant")
    # The file leaves out the user's other properties, whose bugs must not fail it.
    setup.references = [(key, one) for key, one in setup.references if key not in keys or property_name(one) == name]
    if (failure.trace.loop is None or name == RECOVERS) and name not in (one.name for one in setup.temporal_properties):
        try:
            return scenario_of_run(setup, failure, name, place, origin)
        except ValueError:
            if name not in ONLY_IN_SEARCHES:  # A nondeterministic run may not repeat, so its file searches instead.
                raise
    return str(searching_counterexample(setup, failure, name, handlers=HANDLERS, headers=origin, place=place))


def scenario_of_result(failure: Counterexample, place: Path, system: str, violated: str | None) -> str:
    """Return the scenario of a result of `checker.check`, without a replay. It names the two by these references."""
    header = _header_of_variant(failure, Header(system=system, network=failure.space.network))
    original = failure.original or failure.space.system
    sized = TraceVariant(TraceVariant.of(original, failure.trace).servers if failure.original else None, {})
    setup = own_dialect(header, "", system=sized.applied_to(original))
    setup.references = [*setup.references, *([("invariant", violated)] if violated else [])]
    with DRAFTING:
        return scenario_of_run(
            setup,
            failure,
            property_name(violated) if violated else failure.property,
            place,
            {"generated": "checker.check"},
        )


def _header_of_variant(failure: Counterexample, header: Header) -> Header:
    """Return *header* with the size and the settings that the run of *failure* has drawn."""
    drawn = len(failure.space.system.actors) if is_instance_of(failure.space.system, RAFT_ADAPTER) else None
    if failure.original is not None:
        values = TraceVariant.of(failure.original, failure.trace).settings
        texts = dict(header.settings) | {name: text_of_setting(value) for name, value in values.items()}
        header = evolve(header, settings=tuple(texts.items()))
    return evolve(header, is_system_replaced=True, server_count=drawn or header.server_count)


def scenario_of_run(
    setup: Dialect,
    failure: Counterexample,
    name: str,
    place: Path,
    origin: Mapping[str, str],
    *,
    given: Iterable[ReplayableEvent] = (),
    properties: Iterable[Property] | None = None,
    watch: SavedCondition | None = None,
) -> str:
    """Return the scenario of the events *given* and then those of *failure*, which violate the property *name*."""
    where: dict[str, Any] = {"handlers": HANDLERS, "headers": origin, "place": place}
    if name == CONTRACT:
        raise ValueError("`checker.check_application` repeats a breach of the contract, given these commands")
    if isinstance(failure, ConformanceFailure):
        return with_headers(failure.text, {**origin, **headers_of(setup, place)})
    if SCRIPT in failure.trace.about:
        return _scenario_of_script(setup, failure, name, place, origin)
    # A second round of shrinking would repeat the first, after the time limit. The built-in Raft has finer lines.
    is_shrunk = failure.seed is not None and not given and not is_instance_of(setup, STANDARD_DIALECT)
    is_long = is_shrunk and is_long_run(failure.schedule[: failure.trace.faults_end])
    with DRAFTING if is_long else nullcontext():
        if name == RECOVERS:
            from scenarios.raft.recovery_scenario import recovery_scenario

            return str(recovery_scenario(setup, failure, given=given, **where))
        example = counterexample_of(
            setup,
            events_of_failure(setup, failure, given),
            name,
            properties=properties,
            watch=watch,
            is_minimal=(is_shrunk or _obeys_rules(failure)) and not isinstance(failure, Draft),
            reason=failure.reason,
            signature=failure.signature(),
            bounds=failure.search_bounds,
            **where,
        )
        return str(example)


def _scenario_of_script(
    setup: Dialect, failure: Counterexample, name: str, place: Path, origin: Mapping[str, str]
) -> str:
    """Return the scenario of a run whose steps all follow from a script. Its first line is a header.

    The file has no tag `counterexample`: its lines apply to changed code too, and need no search of nearby runs.
    """
    seed, *lines = failure.trace.about[SCRIPT].split("; ")
    title = f"counterexample - {name} - {in_a_line(failure.reason)}"
    headers = {"scenario": title, **VERSIONS, **origin, **headers_of(setup, place)}
    if not lines or not lines[-1].startswith(RECOVERS):
        lines.append(f"expect {name}")
    return "\n".join([*(f"{key}: {text}" for key, text in headers.items() if text), seed, "", *lines, ""])


def _obeys_rules(failure: Counterexample) -> bool:
    """Check whether the search has excluded runs that a scenario allows, and in which correct rules fail too."""
    system: Any = failure.space.system
    if not is_instance_of(system, "checker.raft.builtin.system:RaftSystem"):
        return False
    from checker.raft.simulation.cluster import retried_serial

    options = system.states.options
    return bool(system.lost_disks or options.lease_reads or retried_serial(options) > 1)


def _name_in_header(setup: Dialect, violated: str) -> str:
    """Return the name that a scenario has for the property *violated*: that of its variable."""
    for key, reference in setup.references[1:]:
        given = load_name(reference, "a property")
        own = given if hasattr(given, "name") else Eventually(given) if key == "eventually" else as_property(given)
        if own.name == violated:
            return property_name(reference)
    return violated
