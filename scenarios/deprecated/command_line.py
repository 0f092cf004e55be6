"""The old flags of the command line, and the old keys of its JSON."""

from __future__ import annotations

import re
import sys
import warnings
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import click

from checker.deprecated import NOTHING_STORED

FLAGS: Final = {
    "check": {
        "--every": "--checkpoint-every",
        "--length": "--walk-length",
        "--rise": "--deepen",
        "--seed": "--walk-seed",
        "--spill-at": "--spill-above",
    },
    "run": {"--twice": "--check-determinism"},
}
FLAGS_OF_THE_DEFAULT_SEARCH: Final = {"--local": (), "--order": ("breadth", "depth")}  # with their values
LIMITS: Final = ("depth", "states", "time", "memory")  # any other name behind --limit is a bound
KEYS: Final = {
    "elementary": "replayable_events",
    "holdings": "worker_stats",
    "never_happened": "never_enabled",
    "stands_for": "states_represented",
}
_OURS: Final = re.compile(r".* is deprecated; (use|leave it out)|.* overrides no rule, ")
_WANTS_PROOF: Final = "raftframe.--local"
_WANTS_REUSE: Final = "raftframe.--reuse-steps"


def with_current_flags(context: click.Context, command: click.Command, words: Sequence[str]) -> list[str]:
    """Return the arguments *words* of *command* in today's spelling. Print one line for each that is not."""
    name = command.name or ""
    _show_deprecations(context)
    options = [one for one in command.params if isinstance(one, click.Option)]
    valued = {flag for option in options if not option.is_flag and not option.count for flag in option.opts}
    valued |= {old for old, new in FLAGS.get(name, {}).items() if new in valued} | {"--order"}
    parsed = list(_flags_and_values(words, valued))
    given, current = {flag for flag, _, _ in parsed}, []
    for flag, value, typed in parsed:
        if name == "check" and _selects_the_default(flag, value):
            click.echo(f"warning: {flag} is deprecated; leave it out: the default search replaces it", err=True)
            context.meta[_WANTS_PROOF] = "--local" in given
        elif name == "check" and flag == "--reuse-steps":  # It stays, because it rules out random simulation.
            click.echo(f"warning: {flag} is deprecated; leave it out: {NOTHING_STORED}", err=True)
            context.meta[_WANTS_REUSE] = True
            current += typed
        elif (new := _current_flag(name, flag, value, given)) != flag:
            new_value = _current_mutant(value) if new == "--mutant" and value else value
            spelled = [new] if new_value is None else [new, new_value]
            click.echo(f"warning: {' '.join(typed)} is deprecated; use {' '.join(spelled)}", err=True)
            current += spelled
        elif flag == "--mutant" and value and _current_mutant(value) != value:
            click.echo(f"warning: the mutant {value} is deprecated; use {_current_mutant(value)}", err=True)
            current += [flag, _current_mutant(value)]
        else:
            current += typed
    return current


def _show_deprecations(context: click.Context) -> None:
    """Print one line for each old name in the user's code and scenarios. Python would hide these warnings."""
    context.with_resource(warnings.catch_warnings())
    if not sys.warnoptions:
        warnings.filterwarnings("default", _OURS.pattern, DeprecationWarning)
    show, shown = warnings.showwarning, set()

    def show_line(message: Warning | str, category: type[Warning], filename: str, lineno: int, *more: Any) -> None:
        line = f"{filename}:{lineno}: warning: {message}"
        if not _OURS.match(str(message)):
            show(message, category, filename, lineno, *more)
        elif line not in shown:
            shown.add(line)
            click.echo(line, err=True)

    warnings.showwarning = show_line  # type: ignore[assignment]


def _flags_and_values(words: Sequence[str], valued: set[str]) -> Iterator[tuple[str, str | None, list[str]]]:
    """Yield each flag or other word, its value if it has one, and the words that say so."""
    rest = iter(words)
    for word in rest:
        if word == "--":
            yield word, None, [word, *rest]
        elif word.startswith("--") and "=" in word:
            yield word.partition("=")[0], word.partition("=")[2], [word]
        elif word in valued and (value := next(rest, None)) is not None:
            yield word, value, [word, value]
        else:
            yield word, None, [word]


def _selects_the_default(flag: str, value: str | None) -> bool:
    return flag in FLAGS_OF_THE_DEFAULT_SEARCH and value in (FLAGS_OF_THE_DEFAULT_SEARCH[flag] or (None,))


def _current_flag(command: str, flag: str, value: str | None, given: set[str]) -> str:
    if flag == "--state-map" and value and ":" not in value and command in ("check", "replay", "run", "show"):
        return "--mutant" if _is_mutant(value) else flag
    if command == "check" and flag == "--limit" and value and "=" in value:
        return flag if _is_meant_as_limit(value.partition("=")[0]) else "--bound"
    if flag == "--seed" and "--walks" not in given:
        return flag
    return FLAGS.get(command, {}).get(flag, flag)


def _is_meant_as_limit(name: str) -> bool:
    """Check whether *name* is a limit, or the spelling of one in Python, which gets a hint from `check`."""
    return name.removeprefix("max_").removesuffix("_s").removesuffix("_bytes") in LIMITS


def _is_mutant(name: str) -> bool:
    from checker.raft.mutants import MUTANTS

    return any(mutant.name == _current_mutant(name) for mutant in MUTANTS)


def _current_mutant(name: str) -> str:
    from checker.deprecated.mutants import MUTANTS

    return MUTANTS.get(name, name)


def with_old_keys(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the JSON *document* of a command with the old keys beside the current ones."""
    extended = {**document, **{old: document[new] for old, new in KEYS.items() if new in document}}
    for key in ("results", "instances"):
        if isinstance(document.get(key), list):
            extended[key] = [with_old_keys(one) if isinstance(one, Mapping) else one for one in document[key]]
    if "never_enabled" in document:
        meta = click.get_current_context().meta
        extended["local"] = _proof(document) if meta.get(_WANTS_PROOF) else None
        extended["not_reused"] = NOTHING_STORED if meta.get(_WANTS_REUSE) else None
    return extended


def _proof(report: Mapping[str, Any]) -> dict[str, object]:
    """Return the result of `--local`, from the *report* of the search that replaces it."""
    reasons = {violation["property"]: violation["reason"] for violation in report["violations"]}
    has_passed = report["verdict"] == "pass"
    names = report.get("properties", ())
    return {
        "proven": list(names) if has_passed else [],
        "open": {} if has_passed else dict.fromkeys(names, "the search did not pass") | reasons,
        "closed": report["complete"],
        "states": report["states"],
        "messages": 0,
        "steps": report["distinct_steps"],
        "combinations": 0,
        "seconds": report["seconds"],
    }
