"""Finds the baseline that a command's flags or its project select, and the conformance scenarios that it covers."""

from __future__ import annotations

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


def is_newer_than(baseline: Baseline, instance_id: str) -> bool:
    """Check whether the instance joined the conformance suite after *baseline* was recorded."""
    return is_in_suite(instance_id) and not baseline.covers(name_in_suite(instance_id))


def add_to_covered(baseline: Baseline, instance_id: str) -> None:
    """Note that a recording of *baseline* has run the instance."""
    if is_newer_than(baseline, instance_id):
        baseline.suite_additions.append(name_in_suite(instance_id))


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
