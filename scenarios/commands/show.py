"""`raftframe show`: draw a trace, from a file of its own or by running a scenario."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING

import click

from checker.errors import UsageError
from checker.traces.files import write_file
from scenarios.commands.common import PATH, rules_options, system_option
from scenarios.commands.loading import is_scenario_name, one_instance
from scenarios.commands.output import print_document

if TYPE_CHECKING:
    from checker.traces.trace import Trace
    from scenarios.language.loaded import Instance


@click.command("show")
@click.argument("source")
@click.option(
    "--format",
    "form",
    type=click.Choice(["text", "html", "mermaid", "json"]),
    help="The default is html for an output that ends in .html, and else text.",
)
@click.option("--json", "as_json", is_flag=True, help="The same as --format json.")
@click.option("-o", "--output", type=PATH, help="Write here, not to the terminal.")
@rules_options
@click.option("--seed", type=int, help="Override the scenario's seed.")
@system_option
def command(
    source: str,
    form: str | None,
    as_json: bool,
    output: Path | None,
    state_map: str | None,
    seed: int | None,
    system: str | None,
) -> None:
    """Render SOURCE: a trace as JSON (from --trace), or a scenario, which is run first (file.scenario[N=3] for one
    instance).
    """
    from checker.model.describing.debugging import DEBUGGING, without_breakpoints  # slow to import, and help is not

    form = "json" if as_json else form or ("html" if output is not None and output.suffix == ".html" else "text")
    try:
        with redirect_stdout(sys.stderr), DEBUGGING.session(is_interactive=False), without_breakpoints():
            trace = trace_of(source, state_map=state_map, seed=seed, system=system)
    except KeyboardInterrupt as interrupt:
        from scenarios.runner.results import RunInterrupt

        if isinstance(interrupt, RunInterrupt) and (begun := interrupt.results[-1].trace) is not None:
            output_trace(begun, form, output)
        raise
    output_trace(trace, form, output)


def output_trace(trace: Trace, form: str, output: Path | None) -> None:
    """Write *trace* in the format *form* to the file *output*, or else print it."""
    if output is None and form == "text":
        from checker.views import print_text

        print_text(trace)
        return
    text = _rendered(trace, form)
    if output is None:
        print_document(text)
    else:
        write_file(output, text)
        click.echo(f"wrote {output}", err=True)


def trace_of(source: str, *, state_map: str | None = None, seed: int | None = None, system: str | None = None) -> Trace:
    """Return the trace in *source*, or the trace of a scenario's first instance. Raise UsageError without one."""
    if not is_scenario_name(source):
        from checker.traces.json_format import read_trace

        if system is not None:
            raise UsageError(
                "--system runs a scenario, and a trace is only rendered; `raftframe replay` runs a trace again"
            )
        return read_trace(Path(source))
    from scenarios.runner.files import run_instance

    instance = one_instance(source, state_map, system)
    result = run_instance(instance, state_map=state_map, seed=seed)
    if result.trace is None:
        raise UsageError(f"{result.id} did not run: {result.reason or result.verdict}")
    keep_modules(instance, state_map)
    return result.trace


def keep_modules(instance: Instance, state_map: str | None) -> None:
    """Keep the modules of *instance* available until the command ends, because a view repeats steps."""
    from scenarios.runner.importing import importing_from
    from scenarios.runner.setting_up import code_folders

    if context := click.get_current_context(silent=True):
        context.with_resource(importing_from(code_folders(instance, state_map)))


def _rendered(trace: Trace, form: str) -> str:
    from checker.traces.json_format import to_json
    from checker.views import render_html, render_mermaid, render_text

    views: dict[str, Callable[[Trace], str]] = {
        "text": render_text,
        "html": render_html,
        "mermaid": render_mermaid,
        "json": to_json,
    }
    text = views[form](trace)
    return text if text.endswith("\n") else text + "\n"
