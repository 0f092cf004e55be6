"""The option `--ignore` of the commands that run scenarios."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

import click
from attrs import evolve

from checker.errors import UsageError, did_you_mean
from checker.model.describing.logged_errors import LOGGED_ERRORS

if TYPE_CHECKING:
    from scenarios.language.loaded import Instance


def _begin_ignoring(context: click.Context, _option: click.Parameter, names: Sequence[str]) -> tuple[str, ...]:
    if "no_handler_error" in names:
        context.find_root().with_resource(LOGGED_ERRORS.ignored_if(True))  # the root also closes after a usage error
    return tuple(dict.fromkeys(names))


ignore_option = click.option(
    "--ignore",
    "ignored",
    multiple=True,
    metavar="RULE",
    callback=_begin_ignoring,
    help="Do not check this property, to see the failures that it hides.",
)


def refuse_unknown_rules(names: Iterable[str], instances: Iterable[Instance]) -> None:
    """Raise UsageError if one of *names* is a property of none of *instances*."""
    known = sorted({name for instance in instances for name in instance.vocabulary.ignorable})
    for name in names:
        if name not in known:
            raise UsageError(f"--ignore {name}: no property has this name; {did_you_mean(name, known)}")


def ignoring(instance: Instance, names: Iterable[str]) -> Instance:
    """Return *instance* without the checks of *names*. A `known-bug:` keeps the check that it expects to fail."""
    bug = instance.header.known_bug
    return evolve(instance, ignored=tuple(name for name in names if bug is None or name != bug.invariant))
