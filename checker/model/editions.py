"""Editions: one name for all opt-in checks and faults of a release.

A system turns on each opt-in of its edition that it can support. The edition is the argument `edition=`, or else that
of the project whose file creates the system, or else that of the project which names it as `system`. Only that last
project can be found through the current folder.

To add a demand, add a row to `OPT_INS` with the next release. A Raft then has the name in `RaftAdapter.features`, and
any other system in `edition_of(system).opt_ins`. If not every Raft can support the demand, add its condition to
`checker/raft/adapter/opt_ins.py`. A released edition never changes: `tests/releases/test_editions.py` has them all.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterable, Mapping
from itertools import dropwhile
from pathlib import Path
from types import FrameType
from typing import Any, Final, NamedTuple

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.introspection import frames_from
from checker.model.network import SHORT_READ, SIGTERM
from checker.model.preemption import PREEMPT
from checker.model.properties import as_tuple
from checker.model.support.advice import phrase
from checker.model.support.own_code import PACKAGES, package_of
from checker.model.support.project import naming_project, project_tables, warn_once
from checker.model.write_faults import DISK_MODES, MEDIA_FAULTS, REPEAT_START

EDITIONS: Final = ("0.6", "0.7", "0.8", "0.9")  # the oldest first
LATEST: Final = EDITIONS[-1]
ADD_EDITION: Final = phrase("edition", f'edition="{LATEST}"', name=LATEST)
SET_EDITION: Final = f'edition = "{LATEST}" in [tool.raftframe]'
RAFT, SERVICE, NODES = "RaftAdapter", "Service", "ObjectSystem or PipeSystem"
_ALL: Final = (RAFT, SERVICE, NODES)


class OptIn(NamedTuple):
    """A check or fault, with its first edition and the systems that it concerns.

    is_feature: a `RaftAdapter` can also list it in `features`.
    """

    edition: str
    systems: tuple[str, ...]
    text: str
    is_feature: bool = False


OPT_INS: Final[Mapping[str, OptIn]] = {
    "guarded_commands": OptIn("0.6", (RAFT,), "a server that does not lead must not append a command", is_feature=True),
    "ticks": OptIn("0.6", (RAFT,), "your event `tick` is a fraction of an election timeout", is_feature=True),
    "any_role": OptIn(
        "0.6", (RAFT,), "non-leaders must refuse commands and transfers without raising an exception", is_feature=True
    ),
    "crash_points": OptIn("0.6", _ALL, "a node can crash between two writes of one step", is_feature=True),
    "disk_faults": OptIn("0.6", _ALL, "a write can fail", is_feature=True),
    "slow_apply": OptIn("0.6", (RAFT,), "the state machine can lag behind the commit index", is_feature=True),
    "clock": OptIn(
        "0.6", _ALL, "simulated time also passes between events, and a Raft's recovery is timed", is_feature=True
    ),
    # In a service, the conditions must then hold before any call and stay true, and every operation must answer.
    "strict_recovery": OptIn(
        "0.6",
        (RAFT, SERVICE),
        "the recovery check demands more, for example that every voter can start an election",
        is_feature=True,
    ),
    "answers": OptIn(
        "0.6",
        (RAFT,),
        "after faults, every request must get an answer, so `open_requests` becomes empty",
        is_feature=True,
    ),
    "forward_only": OptIn(
        "0.6", (RAFT,), "properties are also checked after a refused command or an ignored timeout", is_feature=True
    ),
    "lasting_faults": OptIn("0.6", (RAFT,), "a majority makes progress while the rest stay faulty"),
    "power_failures": OptIn("0.6", (RAFT,), "every crash loses unsynced writes"),
    "failed_sync_loses_data": OptIn("0.6", _ALL, "no later sync stores the data of a failed one"),
    "faults_in_restarts": OptIn("0.6", _ALL, "disk faults also reach the writes of a restart"),
    "cas-none": OptIn(
        "0.6", (SERVICE,), "if a key is absent, a compare-and-set that expects None must create it", is_feature=True
    ),
    "cas_on_absent_keys": OptIn(
        "0.6", (SERVICE,), "a client also calls `cas` on a key whose value it has not seen", is_feature=True
    ),
    "own_properties": OptIn("0.6", _ALL, "`properties=` adds to the system's own properties"),
    "own_network": OptIn("0.6", _ALL, "the bounds of `check` never replace the system's network"),
    "timed_deadlines": OptIn("0.6", (RAFT,), "a deadline is an error if the Raft has no clock"),
    "file_faults": OptIn("0.7", _ALL, "disk faults also reach the real files of a Go node"),
    "stable_recovery": OptIn(
        "0.7", (SERVICE,), "after faults, `recovered` must not keep becoming false", is_feature=True
    ),
    "frequent_ticks": OptIn(
        "0.7", (SERVICE,), "without `tick_period_s`, ticks are at most ten seconds apart", is_feature=True
    ),
    "split_votes": OptIn("0.8", (RAFT,), "the election timeouts of the servers differ"),
    "answered_calls": OptIn(
        "0.8", (SERVICE,), "after faults, a waiting call must end if the model accepts it", is_feature=True
    ),
    "preemptions": OptIn("0.8", _ALL, "Python threads, pools and timers are preempted at any line"),
    "brief_timers": OptIn(
        "0.8",
        (RAFT,),
        "in Python, a heartbeat that waits for an RPC ends after one election timeout, and random runs fire "
        "timers without undoing them, which is faster",
    ),
    "torn_writes": OptIn("0.8", _ALL, "a power failure can keep some sectors of a write"),
    "partial_writes": OptIn("0.8", _ALL, "a failed write can store a part of its data"),
    "faults_in_starts": OptIn("0.8", _ALL, "disk faults also reach the first start of a node"),
    "late_writes": OptIn("0.8", _ALL, "random runs aim disk faults at every write of a long step"),
    "listing_order": OptIn("0.8", _ALL, "random runs list folders in any order"),
    "media_faults": OptIn("0.8", _ALL, "a search or a scenario can ask for a damaged disk"),
    "graceful_stops": OptIn("0.8", _ALL, "a Python node that handles SIGTERM gets it"),
    "stream_ends": OptIn("0.8", _ALL, "the peers of a dead Python node can read the end of the stream"),
    "silent_peers": OptIn("0.8", _ALL, "a power failure can leave a Python node's connections half-open"),
    "short_reads": OptIn("0.8", _ALL, "a Python node's read from a stream can return a part of a write"),
    "backpressure": OptIn("0.8", _ALL, "a writer in Python waits for a peer that does not read"),
    "frozen_readers": OptIn(
        "0.8",
        (SERVICE,),
        "if a service with large writes survives the death of a node that gets no requests, it must also survive when "
        "that node stops reading",
        is_feature=True,
    ),
    "promises": OptIn("0.9", (RAFT,), "a server keeps what it has acknowledged, and the terms of a log never decrease"),
    "availability": OptIn(
        "0.9",
        (RAFT,),
        "a live majority elects a leader after a membership change; with pre-vote, a returning follower deposes none",
    ),
    "late_requests": OptIn("0.9", (RAFT,), "a Python server can read a request after its retry, on any connection"),
    "timely_stops": OptIn("0.9", (SERVICE, NODES), "after SIGTERM, a Python node must exit within its grace period"),
    "socket_options": OptIn("0.9", _ALL, "a Python node's socket option that is not modelled is refused"),
    "timed_restarts": OptIn("0.9", _ALL, "the restart of a Python node advances its clocks by 2 ms"),
    "whole_core": OptIn("0.9", (RAFT,), "a random simulation passes only after all core plans have run"),
}
# Release 0.8.0 applied this opt-in to edition 0.7 too. So that edition warns instead, and `opt_out` may name it.
WARNED: Final[Mapping[str, str]] = {"split_votes": "0.7"}
PROCESS_FAULTS: Final = frozenset({"graceful_stops", "stream_ends", "silent_peers", "short_reads", "backpressure"})
# These faults have no event whose budget a search could set to 0. So `--without` selects a variant of the system, with
# a setting such as `opt_out=backpressure+stream_ends`. As a setting, that reaches workers and saved counterexamples.
FAULTS_WITHOUT_BUDGET: Final = frozenset({"backpressure", "stream_ends", "silent_peers", "late_writes"})
OPT_OUT: Final = "opt_out"
_IMPORTED: Final = "_RAFTFRAME_EDITIONS"  # environment variable: the edition of each file that a named module imports


class Edition(NamedTuple):
    """An edition, and the opt-ins that it turns on wherever the system supports them. The default is no edition."""

    name: str = ""
    opt_ins: frozenset[str] = frozenset()
    opt_out: frozenset[str] = frozenset()
    is_implicit: bool = False  # No argument has chosen it, so the arguments of a wrapper override it.

    def includes(self, name: str) -> bool:
        """Check whether this is the edition *name*, or a later one."""
        return self.name in EDITIONS[EDITIONS.index(name) :]

    def warns_of(self, opt_in: str) -> bool:
        """Check whether the check *opt_in* runs, and only warns."""
        return WARNED.get(opt_in) == self.name and opt_in not in self.opt_out

    def split_settings(self, values: Mapping[str, Any]) -> tuple[Edition, Mapping[str, Any]]:
        """Return this edition without the faults that the setting `OPT_OUT` names, and the other settings."""
        names = {*str(values.get(OPT_OUT)).split("+")}
        if not names <= FAULTS_WITHOUT_BUDGET & (self.opt_ins | self.opt_out):
            return self, values
        others = {name: value for name, value in values.items() if name != OPT_OUT}
        return self._replace(opt_ins=self.opt_ins - names, opt_out=self.opt_out | names), others

    def require_compatible(self, inner: Edition, kind: str) -> None:
        """Raise UsageError if this edition of a *kind* would override the edition *inner* of the system in it."""
        if inner.name and not inner.is_implicit and (inner.name != self.name or not inner.opt_out <= self.opt_out):
            raise UsageError(f"the {kind} and its system differ in edition= or opt_out=; give them only to the {kind}")

    def describe(self, off: Mapping[str, str]) -> str:
        """Return a phrase about the opt-ins that are *off*. Each maps to the thing that it needs, if anything."""
        if not self.name:
            return f"none ({SET_EDITION} adds checks and faults)" if off else ""
        groups: dict[str, list[str]] = {}
        for name, need in off.items():
            if name in self.opt_out or name in self.opt_ins:
                groups.setdefault("opted out" if name in self.opt_out else f"needs {need}", []).append(name)
        parts = [f"{', '.join(names)} ({reason})" for reason, names in groups.items()]
        return f"{self.name} without {', '.join(parts)}" if parts else self.name


NO_EDITION: Final = Edition()


def fails_with(opt_in: str) -> str:
    """Return the end of a warning that *opt_in* would turn into a failure."""
    return f"; `{opt_in}` of edition {OPT_INS[opt_in].edition} fails this"


def event_hint(text: str) -> str:
    """Return the opt-in that a system needs for the budget *text*, or for the event with which it begins, or ""."""
    for kind in (*DISK_MODES, REPEAT_START, *MEDIA_FAULTS, SIGTERM, SHORT_READ, PREEMPT):
        if text == kind.budget or f"{text} ".startswith(f"{kind.name} "):
            opt_in = "media_faults" if kind in MEDIA_FAULTS else str(kind.budget)
            return f"it needs `{opt_in}` of edition {OPT_INS[opt_in].edition}, and a system that supports this opt-in"
    return ""


def edition_in(tables: Mapping[Path, Mapping[str, Any]]) -> str | None:
    """Return the edition that the *tables* of a project name, or None. Raise UsageError if it is unknown."""
    name = None
    for file, table in tables.items():
        if (name := table.get("edition", name)) not in (None, *EDITIONS):
            raise UsageError(f"{file}: edition is {name!r}; write {SET_EDITION}, or upgrade raftframe for a later one")
    return name


def project_edition(folder: Path) -> str | None:
    """Return the edition of the project of *folder*, or None. Raise UsageError if it is unknown."""
    return edition_in(project_tables(folder, "edition"))


def module_edition(namespace: Mapping[str, Any]) -> str | None:
    """Return the edition of the project of the module with *namespace*. A notebook has that of the current folder.

    raftframe's own modules have none, even if they are installed in a folder of the project.
    """
    return None if _is_ours(namespace) else project_edition(Path(namespace.get("__file__") or "").parent)


def creator_edition(system: object) -> str | None:
    """Return the edition of the module that creates *system*. Only the constructor of *system* may call this."""
    constructors = {getattr(vars(kind).get("__init__"), "__code__", None) for kind in type(system).__mro__}
    frame = sys._getframe(1)
    while (frame.f_globals is globals() or frame.f_code in constructors) and frame.f_back:
        frame = frame.f_back
    # A command can call a user's subclass as a factory.
    own = module_edition(frame.f_globals) or class_edition(system)
    named = _named_edition(system, [] if _is_ours(frame.f_globals) else [*frames_from(frame)])
    if own and named and own != named:
        warn_once(
            f"the project names edition {named} for its system, but the project of {frame.f_code.co_filename} has "
            f"edition {own}, which applies; make the keys equal, or pass edition="
        )
    return own or named


def _named_edition(system: object, frames: list[FrameType]) -> str | None:
    """Return the edition of the project that names the module of one of the *frames*, or of the class of *system*.

    A worker imports the module that has created the system, and not the named one. So it inherits `_IMPORTED`.
    """
    imported: dict[str, str] = json.loads(os.environ.get(_IMPORTED, "{}"))
    importing = [*dropwhile(lambda frame: frame.f_code.co_name != "<module>", frames)]
    file = importing[0].f_code.co_filename if importing else ""
    modules = [getattr(sys.modules.get(type(system).__module__), "__dict__", {}), *(one.f_globals for one in frames)]
    project = naming_project([module for module in modules if not _is_ours(module)])
    if project is None or not (name := project_edition(project)):
        return imported.get(file)
    if naming_project([frame.f_globals for frame in importing[1:]]) == project:
        os.environ[_IMPORTED] = json.dumps(imported | {file: name})
    return name


def _is_ours(namespace: Mapping[str, Any]) -> bool:
    return package_of(namespace.get("__name__")) in PACKAGES


def class_edition(system: object) -> str | None:
    """Return the edition of the module that defines the class of *system*."""
    module = sys.modules.get(type(system).__module__)
    return module_edition(vars(module)) if module else None


def read_edition(name: str | None, opt_out: Iterable[str], kind: str, system: object = None) -> Edition:
    """Return the edition for the arguments of a new *system* of this *kind*. Raise UsageError if one is wrong."""
    excluded = as_tuple("opt_out", opt_out)
    is_implicit = name is None and not excluded
    if name is None and system is not None:
        name = creator_edition(system)
    if name is None:
        if excluded:
            raise UsageError(f"{phrase(OPT_OUT)} excludes checks from an edition; add {ADD_EDITION}, or {SET_EDITION}")
        return NO_EDITION
    if name not in EDITIONS:
        raise UsageError(f"edition is {name!r}; write {ADD_EDITION}, or upgrade raftframe for a later one")
    editions = EDITIONS[: EDITIONS.index(name) + 1]
    known = [opt_in for opt_in, row in OPT_INS.items() if row.edition in editions and kind in row.systems]
    for opt_in in excluded:
        if opt_in not in known and not (WARNED.get(opt_in) == name and kind in OPT_INS[opt_in].systems):
            raise UsageError(
                f"{phrase(OPT_OUT)}: edition {name} has no {opt_in!r} for {kind}; {did_you_mean(opt_in, known)}"
            )
    return Edition(name, frozenset(known).difference(excluded), frozenset(excluded), is_implicit)


def edition_of(system: object) -> Edition:
    """Return the edition of *system*."""
    edition = abilities_of(system)._edition  # the `__getattr__` of a user's system may answer any name
    return edition if isinstance(edition, Edition) else NO_EDITION


def missing_opt_ins(system: object) -> Mapping[str, str]:
    """Return the opt-ins that concern *system* and are off. Each maps to the thing that it needs, if anything."""
    missing = (abilities_of(system)._missing_opt_ins or dict)()
    opted_out = dict.fromkeys(edition_of(system).opt_out & {"preemptions"}, "")  # Otherwise a warning names the gap.
    return {**missing, **opted_out} if isinstance(missing, Mapping) else {}
