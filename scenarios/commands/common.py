"""Options, exit codes and progress display that the commands share."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, redirect_stdout
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from checker.errors import UsageError
from checker.traces.fitting import report_width, wrap_line

if TYPE_CHECKING:
    from checker.engine.watchdog import SearchProgress

NO_ESTIMATE = 10**12  # states: early estimates can have a hundred digits, and are not shown
EXIT_CODES = {"pass": 0, "known-bug": 0, "skip": 3, "fail": 1, "unknown": 3}

NETWORK = click.Choice(["unordered", "fifo", "ever-sent", "tcp"])
PATH = click.Path(path_type=Path)
HELP_ALL = "--help-all"
STDOUT = "raftframe.stdout"  # in the context of a command that prints JSON: the standard output


class GroupedCommand(click.Command):
    """A command whose help lists the options in groups, without the ranges of numbers that click adds.

    *headings* maps the first option of each group to the heading above it. With *common*, `--help` shows only those
    options, each with the first paragraph of its text, and `--help-all` shows everything.
    """

    def __init__(self, *args: Any, headings: Mapping[str, str], common: Collection[str] = (), **settings: Any) -> None:
        super().__init__(*args, **settings)
        self.headings, self.common = headings, common
        if common:
            self.params.append(
                click.Option(
                    [HELP_ALL],
                    help="Show all options and exit.",
                    is_flag=True,
                    is_eager=True,
                    expose_value=False,
                    callback=_show_all_options,
                )
            )

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write one section for each group."""
        groups: dict[str, list[tuple[str, str]]] = {}
        heading, is_short = "Options", self.common and not ctx.meta.get(HELP_ALL)
        for option in self.get_params(ctx):
            record = option.get_help_record(ctx)
            if isinstance(option, click.Option) and record is not None:
                heading, text = self.headings.get(option.opts[0], heading), option.help or ""
                if not is_short or option.opts[0] in (*self.common, HELP_ALL):
                    groups.setdefault(heading, []).append((record[0], text.partition("\n\n")[0] if is_short else text))
        for heading, rows in groups.items():
            with formatter.section(heading):
                formatter.write_dl(rows)


def _show_all_options(context: click.Context, _option: click.Parameter, is_given: bool) -> None:
    if is_given and not context.resilient_parsing:
        context.meta[HELP_ALL] = True
        click.echo(context.get_help())
        context.exit()


def json_option(command: Callable[..., None]) -> Callable[..., None]:
    """Add the option `--json` to *command*, which takes it as `as_json` and prints its result with `print_json`."""

    @click.option("--json", "as_json", is_flag=True, help="Print only one JSON object (raftframe help json).")
    @wraps(command)
    def with_json(*, as_json: bool, **options: Any) -> None:
        if as_json:
            reserve_stdout()
        command(as_json=as_json, **options)

    return with_json


def reserve_stdout() -> None:
    """Keep standard output for `print_json`. Everything else, such as what the user's code prints, goes to stderr."""
    context = click.get_current_context()
    context.meta[STDOUT] = sys.stdout
    context.with_resource(redirect_stdout(sys.stderr))


def print_json(document: Mapping[str, Any]) -> None:
    """Print the result of a command as JSON."""
    click.echo(json.dumps(document, indent=2), file=click.get_current_context().meta[STDOUT])


def rules_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options `--mutant` and `--state-map` to *command*, which takes either as its parameter `state_map`."""

    @click.option("--mutant", metavar="NAME", help="Seed this bug in the built-in Raft, or none (`help mutants`).")
    @click.option("--state-map", metavar="FILE.py:CLASS", help="Run a protocol variant: a StandardStateMap subclass.")
    @wraps(command)
    def with_rules(*, mutant: str | None, state_map: str | None, **options: Any) -> None:
        command(state_map=chosen_rules(mutant, state_map), **options)

    return with_rules


def setting_option(command: Callable[..., None]) -> Callable[..., None]:
    """Add the option `--setting` to *command*, which takes the names and values as its parameter `settings`."""
    return click.option(
        "--setting",
        "settings",
        multiple=True,
        metavar="NAME=VALUE",
        callback=lambda _context, _option, texts: setting_pairs(texts),
        help="Override a setting of your system.",
    )(command)


system_option = click.option("--system", metavar="FILE.py:NAME", help="Override the scenario's `system:` header.")


def deadline_pairs(texts: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Return each `--deadline` as the setting that carries it."""
    from scenarios.language.settings import deadline_settings  # slow to import, and help is not

    return tuple(deadline_settings(pairs(texts, "--deadline", "election=5")).items())


def setting_pairs(texts: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Return the name and the value of each `--setting`."""
    return tuple(pairs(texts, "--setting", "prevote=false").items())


def chosen_rules(mutant: str | None, state_map: str | None) -> str | None:
    if mutant is not None and state_map is not None:
        raise UsageError("--mutant and --state-map both replace Raft's rules: leave one of them out")
    if mutant is not None and ":" in mutant:
        raise UsageError(f"--mutant {mutant}: a class of your own is not a mutant; write --state-map {mutant}")
    if state_map is not None and ":" not in state_map:
        raise UsageError(f"--state-map {state_map}: write --mutant {state_map}, or --state-map package.module:Class")
    return mutant or state_map


def pairs(texts: Iterable[str], option: str, example: str) -> dict[str, str]:
    """Return `NAME=VALUE` arguments as a mapping. Errors name the option, *option*, and show an *example*."""
    values: dict[str, str] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or not name or not value:
            raise UsageError(f"{option} {text!r} is not NAME=VALUE; write it as in {option} {example}")
        if name in values:
            raise UsageError(f"{option} {name} is given twice, {values[name]} and {value}")
        values[name] = value
    return values


def print_wrapped(text: str, *, err: bool = False) -> None:
    """Print *text* in the width of a report."""
    click.echo("\n".join(wrap_line(text, report_width())), err=err)


def print_warning(text: str) -> None:
    """Print a warning to standard error."""
    click.echo(f"warning: {text}", err=True)


@contextmanager
def search_progress(wanted: bool = True) -> Iterator[Callable[[SearchProgress], None] | None]:
    """Show the progress of a search on the terminal. Show nothing if standard error is not a terminal."""
    if not wanted or not sys.stderr.isatty():
        yield None
        return
    from rich.console import Console
    from rich.status import Status

    starting = "starting ... (the first search on a machine takes longer, because it compiles code)"
    with Status(starting, console=Console(stderr=True)) as status:
        yield lambda progress: status.update(progress_line(progress))


def progress_line(progress: SearchProgress) -> str:
    """Return the progress of a search as one line."""
    is_estimated = progress.expected is not None and progress.expected < NO_ESTIMATE
    whole = f" of about {progress.expected:,}" if is_estimated else ""
    pace = f"{progress.states_per_second:,.0f}/s"
    return (
        f"{progress.states:,} states{whole}, {pace}, depth {progress.depth}, frontier {progress.left:,},"
        f" {progress.seconds:.0f} s"
    )
