"""Proposes the source code of an adapter, and then validates it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from importlib.machinery import PathFinder
from typing import Any, Final

from attrs import evolve

from checker.errors import CheckerError, UsageError
from checker.model.describing.description import CARRIERS
from checker.model.late_threads import restarts_for_threads
from checker.model.system import Bounds
from checker.objects.ground.installation import is_user_file
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.errors import ServerFailedError
from checker.raft.adapter.inference.drafter import Drafter
from checker.raft.adapter.inference.source import PROGRAM_HINTS, AdapterSource
from checker.raft.adapter.programs import LEAST_SERVERS, RaftProgram
from checker.raft.drafting.hints import check_options, unused_hints

_NO_ELECTION: Final = "no election was seen, so the role and the term are not guessed"
_OWN_BUG: Final = "this exception needs no fault, so every test would meet it: fix it, and run `raftframe draft` again"
_EARLY_COMMIT: Final = "`commit` rose before any follower had the entry: the field is wrong, or the Raft has a bug"


@restarts_for_threads
def draft_adapter(
    namespace: dict[str, Any],
    start: str | Sequence[str],
    progress: Callable[[str], None],
    propose: Callable[[str], None],
    try_suite: Callable[[], str],
) -> str:
    """Call *propose* with the rest of an adapter, and then validate it. Return why it does not work, or nothing.

    *namespace* has the globals of the user's file. *start* is a list of command lines, or the name of a function:
    cluster(names), which returns an `ObjectSystem`, or start(name, names[, node]), which returns one server.
    try_suite() returns why the suite refuses the adapter `raft` in *namespace*, or nothing. Raise UsageError if the
    servers do not start, or elect nobody.
    """
    source = _source_of(namespace, start)
    for warning in [*unused_hints(source), *_copied_libraries(source)]:
        progress(f"warning: {warning}")
    drafter = Drafter(source, progress)
    try:
        drafter.watch()
    except ServerFailedError as error:
        if "log" in source.fields:  # The election was complete, so `check` can show a trace with this draft.
            propose(source.text())
        return f"{error}\n{_OWN_BUG}"
    except CheckerError as error:
        unseen = f"\n{_NO_ELECTION}" * (drafter.has_started and not drafter.has_seen_election)
        raise UsageError(f"{error}{unseen}\n{source.guesses()}") from error
    except KeyboardInterrupt:
        if source.fields:
            propose(source.text())
        raise
    propose(source.text())
    if not drafter.has_seen_election:
        progress(f"warning: {_NO_ELECTION}; the hint server(s) names them, and decode(data) reads the messages")
    for warning in source.limits() + ([_EARLY_COMMIT] if drafter.commits_alone else []):
        progress(f"warning: {warning}")
    if missing := source.missing():
        problem = f"fill in {', '.join(missing)}"
    elif drafter.commits_alone and "commit" not in source.fields and source.hinted_options.get("trial", True):
        problem = f"{_EARLY_COMMIT}. If server(s) is right, write the hint adapter_options = dict(trial=False)"
    else:
        progress("validating the adapter")
        problem = _problem_of(source) or try_suite()
    return problem and f"{problem}\n{source.guesses()}"


def _source_of(namespace: dict[str, Any], start: str | Sequence[str]) -> AdapterSource:
    source = (
        AdapterSource(namespace, start)
        if isinstance(start, str)
        else AdapterSource(namespace, "", RaftProgram(start, {}))
    )
    check_options(source)
    if source.program:
        hints = {name: namespace[name] for name in PROGRAM_HINTS if name in namespace and source.takes(name)}
        source.program = evolve(source.program, **hints)
        if len(start) > 1:
            source.size, source.size_reason = len(start), "one server for each command line"
    if type(size := namespace.get("servers")) is int:
        if size < LEAST_SERVERS or (source.size_reason and size != source.size):
            raise UsageError(f"servers is {size}; write {LEAST_SERVERS} or more, and give one command line or as many")
        source.size, source.size_reason = size, "the hint `servers`"
    return source


def _problem_of(source: AdapterSource) -> str:
    try:
        adapter: RaftAdapter = source.evaluate("raft", source.text().splitlines())
        adapter.validate_network(adapter.network, Bounds({}))  # as each scenario and search does
    except CheckerError as error:
        return str(error)
    return ""


def _copied_libraries(source: AdapterSource) -> list[str]:
    """Return a warning if libraries count as modules of the program."""
    names = [name for name in sorted(CARRIERS) if (spec := PathFinder.find_spec(name)) and is_user_file(spec.origin)]
    text = f"libraries outside of site-packages make each start slow: {', '.join(names)}"
    return [text] if names and source.program else []
