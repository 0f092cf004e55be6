"""Names the system of a verdict, and describes its fault model. Every report and output format uses these words."""

from __future__ import annotations

import os
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from checker.model.abilities import abilities_of
from checker.model.faults.table import FAULTS, NODES
from checker.model.faults.without import left_out, not_tried
from checker.model.faults.write_faults import armed_by
from checker.model.introspection import frames_from, module_of_frame
from checker.model.network import FAULT_EVENTS, rules_of
from checker.model.support.own_code import package_of
from checker.model.system import System, kinds_by_name

KEEPS_UNSYNCED: Final = "keeps unsynced writes"
LOSES_UNSYNCED: Final = "loses unsynced writes"
SYSTEM_DECIDES: Final = "loses only what the system's own code discards"
LEFT_OUT, NOT_POSSIBLE = (
    "without",
    "cannot be tried",
)  # the labels of the parts of a fault model that get their own line
_CRASH_EVENTS: Final = ("crash", "restart", "power_failure")


class SystemInfo(NamedTuple):
    """The name of the system that ran, and its fault model. Both are empty if nothing ran."""

    system: str = ""
    fault_model: str = ""

    def labelled(self) -> dict[str, str]:
        """Return the texts by their label, as `Trace.about` has them.

        JSON and JUnit files store a fault model as its parts, joined by semicolons. So this splits that format.
        """
        parts = self.fault_model.split("; ")
        faults = [part for part in parts if part.partition(": ")[0] not in (LEFT_OUT, NOT_POSSIBLE)]
        others = dict(part.split(": ", 1) for part in parts if part not in faults)
        return {"system": self.system, "fault model": "; ".join(faults), **others} if self.system else {}

    def lines(self) -> list[str]:
        """Return the lines that go with a verdict."""
        return [f"{label}: {text}" for label, text in self.labelled().items()]


_IN_CURRENT_TEST: Final[dict[SystemInfo, None]] = {}


def record_for_pytest(info: SystemInfo) -> None:
    """Name a system in the report of the running test, for pytest's summary and for --junitxml."""
    if "PYTEST_CURRENT_TEST" in os.environ:
        _IN_CURRENT_TEST[info] = None


def take_recorded_systems() -> list[SystemInfo]:
    """Return the systems that were recorded since the previous call."""
    infos = list(_IN_CURRENT_TEST)
    _IN_CURRENT_TEST.clear()
    return infos


def summarize_systems(infos: Iterable[SystemInfo]) -> list[str]:
    """Return the lines for many verdicts. Variants of one system with one fault model are only counted."""
    variants: dict[SystemInfo, list[SystemInfo]] = {}
    for info in dict.fromkeys(infos):
        name = info.system.partition(" (")[0] if info.system.endswith(")") else info.system
        variants.setdefault(info._replace(system=name), []).append(info)
    merged = (
        group[0] if len(group) == 1 else base._replace(system=f"{base.system} ({len(group)} variants)")
        for base, group in variants.items()
    )
    return [line for info in merged for line in info.lines()]


def system_name(system: object) -> str:
    """Return the name of *system*, for a caller that has no `FILE.py:NAME` for it."""
    if name := abilities_of(system).name_in_reports:
        return name()
    return f"{type(system).__module__}:{type(system).__qualname__}"


def calling_modules() -> tuple[str, ...]:
    """Return the modules on the stack above the calling function, the innermost first."""
    return tuple(dict.fromkeys(map(module_of_frame, frames_from(sys._getframe(2)))))


def variable_name(system: object, modules: Iterable[str]) -> str | None:
    """Return `module:NAME` of the first global variable that holds *system*, in those *modules* that are not ours."""
    for module in modules:
        if module in sys.modules and package_of(module) != "checker":
            for name, value in vars(sys.modules[module]).items():
                if value is system:
                    return f"{module}:{name}"
    return None


def crash_effects_of(system: System) -> Mapping[str, str]:
    """Return the effect of each event of *system* that crashes an actor."""
    own = abilities_of(system).crash_effects
    return own() if own else default_crash_effects(system)


def default_crash_effects(system: System) -> Mapping[str, str]:
    """Return the events of *system* that are crashes by their names, each with an unknown effect."""
    kinds = kinds_by_name(system)
    return {name: SYSTEM_DECIDES for name in _CRASH_EVENTS if name in kinds}


def describe_crashes(system: System, excluded: Collection[str] = (), *, has_torn: bool = False) -> str:
    """Return what the crashes of *system* do. The events *excluded* could not happen.

    If a run *has_torn* a step, a node has crashed between its writes, even though all plain crashes were excluded.
    """
    effects = crash_effects_of(system)
    events: dict[str, list[str]] = {}
    for event, effect in effects.items():
        if event not in excluded:
            events.setdefault(effect, []).append(event.replace("_", " "))
    parts = [f"a {' or '.join(names)} {effect}" for effect, names in events.items()]
    if not effects:
        return "no crashes are injected"
    return ", ".join(parts) or ("crashes only between writes" if has_torn else "no crashes")


def describe_network(network: str, excluded: Collection[str] = ()) -> str:
    """Return what *network* may do to messages. The events *excluded* could not happen."""
    rules = rules_of(network)
    faults = [FAULT_EVENTS[budget] for budget in rules.faults if FAULT_EVENTS[budget] not in excluded]
    faults = ["reorder"] * (not rules.is_ordered) + (["drop", "duplicate"] if rules.keeps_messages else faults)
    return f"network {network} ({', '.join(faults) or 'no faults'})"


def _owner_of_files(system: System) -> object:
    """Return the `ObjectSystem` that *system* is or wraps, if its nodes restart from their files, or else None."""
    inner: object = system
    while inner is not None and abilities_of(inner)._faults_in_restarts is None:
        inner = abilities_of(inner).system
    return inner if abilities_of(inner).counts_writes else None


def has_faults_in_restarts(system: System) -> bool:
    """Check whether a fault that waits for a write of *system* can fire within a restart."""
    return bool(abilities_of(_owner_of_files(system))._faults_in_restarts)


def _omissions(system: System, excluded: Collection[str], unspent: Collection[str]) -> Iterator[str]:
    """Yield the parts of the fault model that name what was left out, and what *system* cannot support."""
    if names := sorted({*left_out(system), *unspent}):
        yield f"{LEFT_OUT}: {', '.join(names)}"
    faults = {*crash_effects_of(system), *(kind.name for kind in system.local_kinds if armed_by(kind.name))}
    groups: dict[str, list[str]] = {}
    for name, need in not_tried(system).items():
        is_about_disk = name in FAULTS and FAULTS[name].concerns == NODES and name != "clock"
        if not (is_about_disk and faults.issubset(excluded)):  # without crashes, the disk does not matter
            groups.setdefault(need, []).append(name)
    if groups:
        yield f"{NOT_POSSIBLE}: " + ", ".join(f"{', '.join(names)} (needs {need})" for need, names in groups.items())


def describe_fault_model(
    system: System,
    network: str,
    excluded: Collection[str] = (),
    *,
    has_torn: bool = False,
    unspent: Collection[str] = (),
) -> str:
    """Return for example `a crash loses unsynced writes; network fifo (drop, duplicate)`.

    *unspent* has the budgets that the user has taken from a random simulation.
    """
    if (own := abilities_of(system)._fault_model) is not None:
        parts = [str(own())]
    else:
        crashes = describe_crashes(system, excluded, has_torn=has_torn)
        parts = [crashes, describe_network(network, excluded), abilities_of(system).unexplored_races()]
    if most_ms := abilities_of(system)._max_delay_ms:
        parts.append(f"no message or pause takes longer than {most_ms / 1000:g} s (max_delay_s)")
    return "; ".join(filter(None, [*parts, *_omissions(system, excluded, unspent)]))
