"""`raftframe check`: searches all runs within bounds, and prints the shortest one that violates a property."""

from __future__ import annotations

import shlex
import sys
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any

import click

from checker.errors import UsageError
from scenarios.commands.check_options import CheckOptions
from scenarios.commands.check_report import (
    coverage_text,
    print_files,
    print_report,
    report_as_json,
)
from scenarios.commands.check_unbounded import AnySearchOptions
from scenarios.commands.common import (
    EXIT_CODES,
    GroupedCommand,
    chosen_rules,
    ended_by_ctrl_c,
    network_option,
    print_json,
    rules_options,
    search_progress,
)
from scenarios.commands.formats import OutputFormat, format_option
from scenarios.runner.importing import importing_from

HEADINGS = {
    "--servers": "What runs",
    "--invariant": "What must hold",
    "--bound": "How large the search is",
    "--reduce": "How it searches",
    "--workers": "Large searches",
    "--write": "Output",
}
FOLDER = click.Path(path_type=Path)
FILE = click.Path(path_type=Path, dir_okay=False)  # refused before the search, not after it
COUNT = click.IntRange(1)


@click.command("check", cls=GroupedCommand, headings=HEADINGS)
@click.argument(
    "start_file",
    required=False,
    metavar="[FILE.scenario]",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
)
@click.option("--servers", type=COUNT, metavar="N", help="Number of servers (default 3).")
@click.option("--app", default="bank", metavar="FILE.py:CLASS", help="Your application (default: the example bank).")
@click.option(
    "--command",
    "operations",
    multiple=True,
    metavar="TEXT",
    help="A client's command, such as 'debit 5'. Several are tried in every order.",
)
@click.option("--option", "options", multiple=True, metavar="NAME=VALUE", help="An option of Raft (`help options`).")
@rules_options
@click.option("--system", "reference", metavar="FILE.py:NAME", help="Check your own system instead of Raft.")
@click.option("--invariant", "invariants", multiple=True, metavar="FILE.py:NAME", help="Add a property of your own.")
@click.option(
    "--eventually",
    multiple=True,
    metavar="NAME",
    help="Check what must happen in the end (raftframe help checking): leader, majority or equal_logs for Raft, or"
    " FILE.py:NAME for your --system.",
)
@click.option("--fairness", multiple=True, metavar="EVENT=KIND", help="For --eventually: none, weak or strong.")
@click.option("--ignore", multiple=True, metavar="NAME", help="Leave out a default property.")
@click.option("--goal", metavar="FILE.py:NAME", help="Find the shortest run to a state that this function accepts.")
@click.option("--keep-going", is_flag=True, help="Find a shortest run for each violated property, not only the first.")
@click.option(
    "--bound",
    "bounds",
    multiple=True,
    metavar="NAME=N",
    help="Search completely, with at most N events of one kind in a run (default 0): timeouts, heartbeats,"
    " commands, crashes, restarts, drops, duplicates, disconnects, or those of your --system."
    " With options of Raft: leases, snapshots, transfers,"
    " forgets, changes, reports, reads, retries, stores, receipts, applies, tears, failed_writes, wipes."
    " For Raft also: terms or log, the largest allowed.",
)
@click.option(
    "--limit",
    "limits",
    multiple=True,
    metavar="NAME=N",
    help="Stop early: time (seconds; without --bound 30), memory (MiB), states or depth.",
)
@click.option(
    "--without", multiple=True, metavar="NAME", help="Without --bound: no events of this bound, such as drops."
)
@click.option("--lost-disks", is_flag=True, help="Without --bound: let a follower of a calm cluster lose its disk.")
@click.option("--seed", type=click.IntRange(0), metavar="N", help="Without --bound: seed of the runs (default 0).")
@click.option("--deepen", is_flag=True, help="Repeat the search with larger bounds until --limit time=N.")
@network_option
@click.option("--reduce", metavar="NAMES", help="Use these reductions: all (default), none, or a list.")
@click.option("--test-every-step", is_flag=True, help="Run every step twice to test it, not only a sample.")
@click.option(
    "--reuse-steps", is_flag=True, help="Keep the results of steps on disk, for the next run (raftframe help ci)."
)
@click.option("--exact", is_flag=True, help="Compare whole states instead of 64-bit fingerprints.")
@click.option("--walks", type=COUNT, metavar="N", help="Take N random walks instead of a complete search.")
@click.option("--walk-length", type=COUNT, metavar="N", help="Largest number of events in a walk (default 100).")
@click.option("--walk-seed", type=click.IntRange(0), metavar="N", help="Seed of the walks (default 0).")
@click.option("--swarm", is_flag=True, help="Let each walk prefer different kinds of events.")
@click.option("--workers", type=COUNT, default=1, metavar="N", help="Number of threads or processes (default 1).")
@click.option(
    "--engine",
    type=click.Choice(["local", "ray"]),
    metavar="KIND",
    default="local",
    help="Use local threads (default), or ray for several machines.",
)
@click.option("--ray-address", metavar="HOST:PORT", help="Ray cluster to join (default: RAY_ADDRESS, or this machine).")
@click.option("--spill", "spill_folder", type=FOLDER, metavar="FOLDER", help="Keep states on disk if memory is full.")
@click.option(
    "--spill-above", "spill_above_mib", type=COUNT, metavar="MIB", help="Memory to fill first (default: half of all)."
)
@click.option("--checkpoint", "checkpoint_folder", type=FOLDER, metavar="FOLDER", help="Save the search regularly.")
@click.option(
    "--checkpoint-every",
    "checkpoint_every_s",
    type=click.FloatRange(0),
    metavar="SECONDS",
    help="Time between checkpoints (default 300).",
)
@click.option("--resume", is_flag=True, help="Continue from the checkpoint. Repeat all other options.")
@click.option(
    "--write",
    "scenario_file",
    type=FILE,
    metavar="FILE",
    help="Write the counterexample as FILE.scenario, or for your --system as test_FILE.py.",
)
@click.option("--html", "html_file", type=FILE, metavar="FILE", help="Draw the counterexample as a web page.")
@click.option("--trace", "trace_file", type=FILE, metavar="FILE", help="Write the counterexample as JSON.")
@click.option(
    "--graph", "graph_file", type=FILE, metavar="FILE", help="Write all states: .html, .svg, .graphml, .dot, .json."
)
@click.option("--coverage", is_flag=True, help="Count events and marks. The default is then --reduce none.")
@click.option("-v", "--verbose", is_flag=True, help="Also print how the engine has searched: reductions and samples.")
@format_option
def command(form: OutputFormat, coverage: bool, verbose: bool, **values: Any) -> None:
    """Search the orders of messages, timeouts, crashes and losses, and print a run that violates a property.

    Without --bound, the search takes 30 seconds, and everything may happen that the options allow. With --bound, it
    covers every run within the bounds. With a scenario, it begins at its end. Ctrl-C ends the search and prints its
    results so far.

    \b
    raftframe check --option prevote=on --limit time=60
    raftframe check --bound timeouts=2 --bound commands=1
    raftframe check --bound timeouts=3 --mutant counts_stale_votes --write found.scenario
    raftframe check --bound timeouts=2 --bound commands=2 --app counter.py:Counter
    raftframe check --bound timeouts=2 --system examples/raft_core.py:raft_core
    """
    options = _options(click.get_current_context(), coverage=coverage, **values)
    options.validate_dependent_options()
    options.validate_output_files()
    click.get_current_context().with_resource(importing_from(options.folders()))
    if options.reference is not None:
        from checker.objects.world.output import OUTPUT  # slow to import

        click.get_current_context().with_resource(OUTPUT.discarded())
    with search_progress(form.is_text) as on_progress, ended_by_ctrl_c() as stop, redirect_stdout(sys.stderr):
        options, report = options.explore(on_progress, stop)
    try:
        with redirect_stdout(sys.stderr):
            files = options.write(report)
    finally:  # a file that cannot be written must not cost the counterexample
        if form.is_text:
            print_report(report, options, verbose=verbose)
            if coverage:
                click.echo(coverage_text(report))
                for sentence in options.advice():
                    click.echo(f"  {sentence}")
    if form.is_json:
        print_json(report_as_json(report, files))
    elif form.is_text:
        print_files(files)
    if form.annotate is not None:
        from scenarios.commands.annotations import annotations_of_check

        headline = f"raftframe check: {report.verdict}, {report.summary(' '.join(options.bounds))}"
        form.annotate(report.verdict, headline, annotations_of_check(report, options))
    raise click.exceptions.Exit(EXIT_CODES[report.verdict])


def _options(context: click.Context, *, coverage: bool, reduce: str | None, **values: Any) -> CheckOptions:
    standard = "none" if coverage else "all"
    is_chosen = context.get_parameter_source("network") is not click.core.ParameterSource.DEFAULT
    return AnySearchOptions(is_network_chosen=is_chosen, reduce=standard if reduce is None else reduce, **values)


def read_command_line(line: str) -> CheckOptions:
    """Return the options of *line*, which `CheckOptions.command_line` has written. Raise UsageError for another one."""
    try:
        words = shlex.split(line)
        context = command.make_context("check", words[2:])
    except (ValueError, click.ClickException) as error:
        raise UsageError(f"{line!r} is no call of `raftframe check`: {error}") from error
    values = {
        name: value for name, value in context.params.items() if name not in ("as_json", "form", "mutant", "verbose")
    }
    return _options(context, **values | {"state_map": chosen_rules(context.params["mutant"], values["state_map"])})
