"""Prints the report of `raftframe check`, as text and as JSON."""

from __future__ import annotations

import os
import shlex
import sys
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from enum import Enum
from typing import TYPE_CHECKING, Any, Final

import click
from attrs import asdict

from checker.model.abilities import abilities_of
from checker.model.network import FAULT_EVENTS
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.support.grouping import grouped
from checker.model.system import System
from checker.search.counterexample import ConformanceFailure
from checker.search.known import is_known
from checker.search.wording import brief_notes, unfinished_shrink
from checker.traces.fitting import counted, cut_line, report_width
from checker.traces.lines import one_line
from checker.traces.trace import FAILING_RUNS, SCRIPT
from scenarios.commands.check.flags import CheckOptions, Source
from scenarios.commands.common import print_wrapped

if TYPE_CHECKING:
    from checker.explore import Counterexample, Report
    from checker.traces.signature import Signature
    from raftframe import Options
    from scenarios.commands.check.files import WrittenFiles
    from scenarios.commands.check.known_findings import BaselineResult

_FILE_LABELS: Final = {
    "scenario": "replay: raftframe replay",
    "test": "replay: pytest",
    "html": "trace: ",
    "trace": "json:  ",
}


def report_as_json(result: BaselineResult, files: WrittenFiles) -> dict[str, Any]:
    """Return the report as docs/reference/json.md describes it."""
    report = result.report
    findings = [*map(_counterexample_as_json, (*report.violations, *report.departures), files.findings)]
    return {
        "format": 1,
        "verdict": result.verdict,
        "complete": report.complete,
        "limits_hit": report.limits_hit,
        "states": report.states,
        "transitions": report.transitions,
        "depth": report.depth,
        "searched_events": report.searched_events if report.verdict == "unknown" else None,
        "searched_by": report.searched_by,
        "seconds": round(report.seconds, 3),
        "compile_seconds": round(report.compile_seconds, 3),
        "states_per_second": round(report.states_per_second),
        "distinct_steps": report.distinct_steps,
        "tested_every_step": report.tested_every_step,
        "steps_compared": report.steps_compared,
        "not_compared": report.not_compared,
        "not_covered": report.not_covered,
        "not_explored": report.not_explored,
        "deadlocks": report.deadlocks,
        "visited_bytes": report.visited_bytes,
        "disk_bytes": report.disk_bytes,
        "collision_probability": report.collision_probability,
        "reduced_by": report.reduced_by,
        "not_reduced": dict(report.not_reduced),
        "decided_by": report.decided_by,
        "states_represented": report.states_represented,
        "worker_stats": [holding._asdict() for holding in report.worker_stats],
        "shortest": report.shortest,
        "marks": dict(report.marks),
        "events": dict(report.events),
        "first_depth": dict(report.first_depth),
        "never_enabled": report.never_enabled,
        **report.system_info._asdict(),
        "properties": report.properties,
        "happened": report.happened,
        "unconfirmed": report.unconfirmed,
        "exercised": report.exercised,
        "not_exercised": dict(report.not_exercised),
        "missed": [{"name": one.name, "why": one.why.value} for one in report.missed],
        "warnings": report.warnings,
        "never_ran": None if report.never_ran is None else [asdict(code) for code in report.never_ran],
        "lines_not_measured": report.lines_not_measured,
        "next_step": report.next_step or (result.summary if result.verdict == "unknown" else None),
        "violations": findings[: len(report.violations)],
        "known_findings": {known.signature: known.why for known in report.known},
        "known_counts": _known_counts(report),
        "departures": findings[len(report.violations) :],
        "sampling": None if report.sampling is None else asdict(report.sampling, value_serializer=_plain),
        "application": None if report.application is None else asdict(report.application),
        "files": dict(files.named),
    }


def _known_counts(report: Report) -> dict[str, int]:
    counts = Counter[str]()
    for known in report.known:
        counts[known.signature] += known.counterexample.count
    return counts


def _plain(_owner: object, _field: object, value: object) -> object:
    return value.value if isinstance(value, Enum) else value


def _counterexample_as_json(failure: Counterexample, files: Mapping[str, str]) -> dict[str, Any]:
    table = failure.brief()
    return {
        "property": failure.property,
        "signature": str(failure.signature()),
        "reason": failure.reason,
        "report": table + "".join(f"{line}\n" for line in unfinished_shrink([failure])),  # `go test` prints only this
        "steps": len(failure.schedule),
        "confirmed": failure.is_confirmed,
        "faults_end": failure.trace.faults_end,
        "count": failure.count,
        "seed": failure.seed,
        "found_by": failure.found_by or None,
        "files": dict(files),
        "sampled_size": failure.sampled_size,
        "events": [step.name for step in failure.trace.steps],
        "departures": [{"step": step, **asdict(one)} for step, one in failure.trace.departures.items()],
    }


def announce(known: Collection[str], signature: Signature, text: str, *, is_whole: bool = False) -> None:
    """Print a violation that a random simulation has just found, unless it is *known*."""
    if not is_known(signature, known):
        # Unlike `err=True`, this follows the progress line's redirection.
        line = one_line(f"found {signature}: {text}")
        click.echo(line if is_whole else cut_line(line, report_width()), file=sys.stderr)


def print_verdict(result: BaselineResult, options: CheckOptions, system: System) -> None:
    """Print the verdict, what it covers, and what to do next."""
    report = result.report
    _print_known(report)
    print_wrapped(
        f"{result.verdict}: {result.summary or report.summary(' '.join(options.bounds))} ({report.seconds:.1f} s)"
    )
    if options.verbose:
        phases = (f"{phase} {ACTIVITY.seconds(phase):.1f} s" for phase in CommandPhase if ACTIVITY.seconds(phase))
        print_wrapped(f"  time: {', '.join(phases)}")
        _print_engine(report, options)
        if report.events and (stepper := abilities_of(system).stepper):  # without events, it may not have one yet
            print_wrapped(f"  measured by the adapter: {stepper.facts}")
    _print_memory(report)
    if report.reached is None and options.goal is not None:
        print_wrapped(f"  {options.goal} was not reached" + (": nothing leads to it" if report.complete else ""))
    for line in report.notes() if options.verbose else brief_notes(report, "-v"):
        print_wrapped(f"  {line}")
    if report.verdict != "fail" and not report.known and not options.eventually and options.state_map:
        _print_mutant_hint(options.state_map)
    if report.violations and options.seed is not None:
        _print_exclusions(report, options)
    if options.coverage:
        click.echo(_coverage_text(report, system))


def _print_engine(report: Report, options: CheckOptions) -> None:
    """Print the speed of the search, its reductions, and its tests of determinism."""
    pace = f"{report.seconds:.2f} s, {report.states_per_second:,.0f} states/s;"
    if options.seed is not None:
        pace = f"{report.seconds:.2f} s;"
    if options.seed is None or report.distinct_steps:  # only complete searches count them
        click.echo(f"  {pace} the implementation ran {counted(report.distinct_steps, 'distinct step')}")
    if report.reduced_by and options.seed is None:
        click.echo(f"  reduced by {', '.join(report.reduced_by)}: the counts are those of the reduced space")
    if not report.shortest and (report.violations or report.reached is not None):
        click.echo("  a shorter run may exist")
    _print_samples(report)
    _print_fingerprints(report, is_random=options.seed is not None)
    _print_reductions(report)


def print_runs(report: Report, *, is_brief: bool) -> None:
    """Print the counterexamples and the run to the goal. A brief failure only names the runs that are warnings."""
    from checker.views import print_text

    for run in (one for one in (*report.violations, report.reached) if one is not None):
        if isinstance(run, ConformanceFailure):
            click.echo(run.report, nl=False)
        else:
            print_text(run.trace, brief=is_brief)
        click.echo("")
    for departure in report.departures:
        if is_brief and report.violations:
            print_wrapped(one_line(f"warning: another run, which -v shows, violates {departure.trace.title}"))
            continue
        click.echo("warning: this run violates no property")
        print_text(departure.trace, brief=is_brief)
        click.echo("")


def _print_known(report: Report) -> None:
    for known in report.known:
        print_wrapped(one_line(f"known: {known.counterexample.signature()}  ({known.why})"))
        if (runs := known.counterexample.trace.about.get(FAILING_RUNS)) is not None:
            click.echo(f"  in {runs} runs")
    if report.known:
        click.echo("  to see or write a known finding, search with --no-known-failures instead")


def _print_exclusions(report: Report, options: CheckOptions) -> None:
    """Print how to rule out the events of a random run."""
    from scenarios.runner.unbounded import budgets_spent

    if SCRIPT in report.violations[0].trace.about:  # only the faults that the user has asked for
        return
    spent = budgets_spent(report.violations[0]) if options.source is not Source.BUILT_IN else []
    for budget in (one for one in spent if one in FAULT_EVENTS and report.violations[0].needs(FAULT_EVENTS[one])):
        click.echo(f"  this run has {budget}; if your network has none, add --without {budget}")
    own = [f"--without {budget}" for budget in spent if budget not in FAULT_EVENTS]
    if own and options.verbose:
        print_wrapped(f"  without --bound, every event may happen; leave out one of this run with {' or '.join(own)}")


def _print_samples(report: Report) -> None:
    """Print which steps were tested: twice, and in a process with another hash seed."""
    from checker.model.determinism.second_process import SWITCH

    if not report.tested_every_step:
        click.echo("  a sample of the steps ran twice, with equal results; --test-every-step runs all twice")
    if report.not_compared is not None and os.environ.get(SWITCH) != "off":
        print_wrapped(f"  not compared with a process that has another hash seed: {report.not_compared}")
    elif 0 < report.steps_compared < report.distinct_steps:
        click.echo(f"  another process had the same results in {counted(report.steps_compared, 'step')}")


def _print_memory(report: Report) -> None:
    """Print how much was on disk, or the memory of the workers of a distributed search and how much they sent."""
    if report.disk_bytes:
        click.echo(f"  at most {report.disk_bytes / (1 << 20):,.0f} MiB were on disk")
    if not report.worker_stats:
        return
    workers, machines = len(report.worker_stats), len({holding.machine for holding in report.worker_stats})
    peak = max(holding.peak_bytes for holding in report.worker_stats) / (1 << 20)
    sent = sum(holding.sent_bytes for holding in report.worker_stats) / report.states
    click.echo(
        f"  {counted(workers, 'worker')} on {counted(machines, 'machine')}, "
        f"at most {peak:,.0f} MiB each; {sent:.1f} bytes a state went from one to another"
    )


def _print_fingerprints(report: Report, *, is_random: bool) -> None:
    """Print the odds that two states shared a fingerprint."""
    if report.collision_probability:
        odds = max(1, int(1 / report.collision_probability))
        click.echo(
            "  states were compared by 64-bit fingerprints: the chance that a state was missed is less than "
            f"1 in {_rounded(odds):,}"
        )
    elif not is_random and not report.reduced_by and report.decided_by is None:
        click.echo("  whole states were compared, so none was missed")


def _rounded(number: int) -> int:
    """Round *number* down to two digits that are not 0."""
    scale: int = 10 ** max(0, len(str(number)) - 2)
    return number // scale * scale


def _coverage_text(report: Report, system: System) -> str:
    """Return a table of the kinds of events and the marks: their distinct steps, and the smallest depth of each."""
    depths = ", and the length of the shortest run to it" if report.first_depth else ""
    lines = ["", f"coverage: distinct steps with each event and mark{depths}"]
    for title, counts in (("event", report.events), ("mark", report.marks)):
        for name, count in counts.items():
            depth = report.first_depth.get(name)
            lines.append(f"  {title:5}  {name:40} {count:8,}  {'' if depth is None else depth:>5}".rstrip())
    advice = abilities_of(system).advice()
    return "\n".join([*lines, *(f"  {sentence}" for sentence in advice)])


def _print_reductions(report: Report) -> None:
    """Print what symmetry has saved, and why the search did not use other reductions."""
    if report.states_represented is not None:
        click.echo(f"  symmetry alone: {report.states_represented / report.states:.2f} times fewer states")
    for reason, names in grouped((why, name) for name, why in report.not_reduced.items()).items():
        print_wrapped(f"  not reduced by {', '.join(names)}: {reason}")


def print_files(files: WrittenFiles) -> None:
    """Print how to replay each finding, and the names of its other files."""
    for paths in (files.named, *[*filter(None, files.findings)][1:]):
        for kind, path in paths.items():
            click.echo(f"  {_FILE_LABELS.get(kind, f'{kind}:')} {shlex.quote(path)}")


def _print_mutant_hint(state_map: str) -> None:
    """Print how to find the mutant *state_map*: some bugs need a prelude or other options."""
    from checker.raft.mutants import MUTANTS

    for mutant in MUTANTS:
        if mutant.name == state_map and mutant.checks_timers:
            click.echo(f"  the mutant {state_map} only changes timers: check it with checker.{mutant.breaks}")
        elif mutant.name == state_map:
            bounds = " ".join(f"--bound {name}={n}" for name, n in mutant.bounds.items())
            begins = (
                ", from logs " + str(dict(mutant.initial_logs))
                if mutant.initial_logs
                else ", after a prelude"
                if mutant.prelude
                else ""
            )
            options = " ".join(f"--option {option}" for option in _changed_options(mutant.options))
            click.echo(f"  the mutant {state_map} is found with {bounds} --servers {mutant.servers} {options}{begins}")


def _changed_options(options: Options) -> Iterator[str]:
    """Yield the *options* that differ from the default, as `--option` takes them."""
    standard = asdict(type(options)())
    for name, value in asdict(options).items():
        if value != standard[name]:
            yield f"{name}={('on' if value else 'off') if isinstance(value, bool) else value}"
