"""Finds the baseline that the flags of a command or its project select, and the conformance scenarios that it covers.

A baseline does not list the scenarios that pass. To tell them from scenarios that did not exist yet,
`released_suites.json` has the suite of 0.5.0 and the additions of 0.6.0. That file never changes: a baseline names each
later scenario that it has seen in its own `suite_additions`.
"""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path

from checker.errors import UsageError
from checker.traces.baseline import Baseline
from checker.traces.system_names import stored_name
from scenarios.language.project import relative_if_inside
from scenarios.language.settings import settings_of
from scenarios.raft.adapter.portable import is_in_suite, name_in_suite


def project_baseline(folder: Path, *, system: str | None, state_map: str | None, app: str | None = None) -> Path | None:
    """Return the baseline of the project around *folder*, unless the flags select other code than the project's."""
    settings, here = settings_of(folder), Path.cwd()
    if settings is None or settings.known_failures is None or state_map is not None:
        return None
    configured, selected = settings.system or settings.app, system or app
    if configured and selected and not settings.names(configured, selected, here):
        return None
    return relative_if_inside(settings.source.parent / settings.known_failures, here)


def name_in(baseline: Baseline, system: str) -> str:
    """Return the name under which *baseline* stores the failures of the *system* of a verdict."""
    settings = settings_of(Path.cwd())
    return stored_name(system, baseline.path.parent, Path.cwd() if settings is None else settings.source.parent)


@cache
def _released_suites() -> dict[str, list[str]]:
    suites: dict[str, list[str]] = json.loads(Path(__file__).with_name("released_suites.json").read_bytes())
    return suites


def _additions_in(baseline: Baseline) -> list[str]:
    return _released_suites()["0.6.0"] if baseline.suite_additions is None else baseline.suite_additions


def is_newer_than(baseline: Baseline, instance_id: str) -> bool:
    """Check whether the instance joined the conformance suite after *baseline* was recorded."""
    covered = (*_released_suites()["0.5.0"], *_additions_in(baseline))
    return is_in_suite(instance_id) and name_in_suite(instance_id) not in covered


def add_to_covered(baseline: Baseline, instance_id: str) -> None:
    """Note that a recording of *baseline* has run the instance."""
    if is_newer_than(baseline, instance_id):
        baseline.suite_additions = [*_additions_in(baseline), name_in_suite(instance_id)]


def open_baseline(known: Path | None, record: Path | None, default: Path | None, *, is_off: bool) -> Baseline | None:
    """Return the baseline that the three flags of a command select, or else *default*. Raise UsageError."""
    if known is not None and record is not None:
        raise UsageError("--record-failures accepts every failure; leave out --known-failures")
    if is_off and (known or record):
        raise UsageError(
            f"--no-known-failures reads no baseline; leave out this flag or the one with {known or record}"
        )
    path = None if is_off else known or record or default
    return None if path is None else Baseline.read(path, missing_ok=record is not None)
