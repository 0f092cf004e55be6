"""Puts the facts of a report into words. Every sentence about a verdict stands here, and no code parses one.

A search with bounds and one without have the same warnings. Only the advice differs: flags for bounds are left out
where there are no bounds.
"""

from __future__ import annotations

import math
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from checker.model.caveats import Caveat, CaveatKind, Remedy, split_caveats
from checker.model.describing.description import assignments
from checker.model.determinism.second_process import SWITCHED_OFF
from checker.model.faults.table import MEDIA_FAULTS
from checker.model.faults.write_faults import REPEAT_START, armed_by
from checker.model.support.advice import phrase
from checker.model.support.grouping import grouped
from checker.model.system_info import NOT_POSSIBLE
from checker.runs import RECOVERS
from checker.search.counterexample import ConformanceFailure, Counterexample
from checker.search.facts import (
    CLIENT_ANSWERS,
    VACUOUS,
    Gap,
    GapKind,
    MeasuredTime,
    Missed,
    ReportFacts,
    Sampling,
    Shortfall,
    UnreachedCode,
    Why,
)
from checker.search.needed_faults import needed_faults
from checker.traces.fitting import counted
from checker.traces.lines import one_line
from checker.traces.signature import SHARED_SIGNATURE

MOST_TYPES: Final = 20  # of messages, in the text of a report
MOST_NAMES: Final = 4  # of properties or events, in a brief report
MOST_WARNINGS: Final = 3  # in a brief report
WIDTH: Final = 116
_LESS_MEMORY: Final = "lower a --bound, or keep the states on disk with --spill FOLDER"
_NEXT_STEPS: Final = {
    "max_time_s": (
        f"raise {phrase('time_limit', '--limit time')}, add --workers, or lower a --bound; "
        "without --bound, deep runs are sampled"
    ),
    "interrupted": "lower a --bound, or keep a long search with --checkpoint FOLDER",
    "max_states": "raise --limit states, or lower a --bound",
    "max_depth": "raise --limit depth, or leave it out",
    "max_memory_bytes": f"raise --limit memory, {_LESS_MEMORY}",
    "memory": _LESS_MEMORY,
    "disk": "free the disk of --spill, or lower a --bound",
    "walks": "walks prove nothing: leave --walks out to search every run, or try another --walk-seed",
}
_GAPS: Final = {
    GapKind.NO_PROPERTY: (
        "no property was given, so only exceptions were looked for: add one with "
        + phrase("properties", "properties=[...] or --invariant")
    ),
    GapKind.IDLE_MONITOR: "{subject} holds vacuously: {detail}",
    GapKind.IDLE_ASSERT: (
        "no `assert` of {subject} ever ran, because {detail}; if no run needs to get there, write "
        "`assert not PREMISE or CLAIM`"
    ),
    GapKind.MISSPELT: (
        "{subject} can never match: it is nowhere in your system's code; did you mean `{detail}`? If it is right, put "
        "it as a string into your system's file"
    ),
    GapKind.CONSTANT_FIELD: (
        "{subject} holds vacuously: `{detail}` never changed in a random run, although commands were committed; "
        "see whether your Raft applies them, and what server= reads"
    ),
    GapKind.CAUSE_NEVER_HOLDS: "{subject} holds vacuously: its cause, {detail}, never holds",
    GapKind.HOLDS_INITIALLY: (
        "{subject} holds vacuously: {detail} holds in the initial state, and once is enough; "
        "use AlwaysEventually or LeadsTo, or in a scenario `eventually always` or `whenever`"
    ),
    GapKind.NEVER_QUIET: (
        "{subject} was never checked: no state is quiet; name events that always go on in ignore=[...]"
    ),
    GapKind.NOTHING_HAPPENED: "nothing has happened: no budget for {names}; give one, as in {detail}=2",
    GapKind.UNKNOWN_FAIRNESS: "{detail}",
    GapKind.CONSTRAINED: (
        "the state constraint takes events away in {states}: no run that goes on there was checked for {names}"
    ),
    GapKind.EVERY_RUN_ENDS: (
        "every run ends: no events repeat forever, so only the ends of runs were checked; an event can repeat if it "
        "has no budget"
    ),
    GapKind.LOOP_DOES_NOT_REPEAT: "a run that seems to violate {subject} does not repeat with its real terms",
    GapKind.LONGER_LOGS: "no run was checked beyond a log of {count} entries",
    GapKind.NO_SUCCESS: "no operation has succeeded, so no history could be wrong",
    GapKind.NEVER_SUCCEEDS: (
        "`{subject}` never succeeded, so none of its results was checked; "
        "see why in a scenario: `client c1 {subject} ... => ok`"
    ),
    GapKind.NO_RECOVERY: "no recovery check has ended, so the condition was never checked",
    GapKind.NO_OWN_EVENT: "nothing was tested, because no event of the test has happened",
}


class _Void(NamedTuple):
    """The reason why a search cannot pass, and the next step."""

    why: str
    next_step: str


_VACUOUS: Final = _Void("a property was never at risk", "correct that property, or allow the events that lead to it")
_VOID_GAPS: Final = {
    GapKind.NO_RECOVERY: _Void(
        "recovery is unchecked", "run a random simulation with unbounded timers, and look for messages that never cease"
    ),
    GapKind.NO_SUCCESS: _Void(
        "no operation has succeeded", "allow more calls and timers, or see why a call fails: run `client c1 ... => ok`"
    ),
    GapKind.NEVER_SUCCEEDS: _Void(
        "an operation never succeeded", "allow more calls or runs, fix that operation, or leave it out of the workload"
    ),
    GapKind.NOTHING_HAPPENED: _Void(
        "nothing has happened",
        "give events a --bound; or let random simulation check recovery, with "
        + phrase("recovered", "--recovered or Service(system, recovered=CONDITION)"),
    ),
    GapKind.NO_OWN_EVENT: _Void("nothing was tested", "make an event of the test possible, or allow what leads to it"),
    GapKind.SUSPECT_STEP: _Void(
        "a step looks unsafe", "read that run; if your Raft has other quorums on purpose, declare that in `habits`"
    ),
    **dict.fromkeys(VACUOUS - {GapKind.NEVER_SUCCEEDS, GapKind.NO_OWN_EVENT}, _VACUOUS),
}
"""The gaps that turn a pass into `unknown`, the most telling first."""
_NEVER_TRUE: Final = _Void("a `sometimes` condition never held", "correct it, or allow the events that lead to it")
_INCONCLUSIVE: Final = _Void("these runs can hide a bug", "remove the cause that the first warning names")
_WHY: Final = {
    Why.IMPOSSIBLE: "never possible",
    Why.NOT_FOUND: "found in no run",
    Why.NO_BUDGET: "no budget",
    Why.NOT_ALLOWED: "not allowed",
    Why.OFF: "off",
}
_MESSAGE_RATES: Final = (
    "messages per operation: {all:.2f} in all, {servers:.2f} between servers (operations in the longest run: "
    "{operations:,})"
)


# --- the verdict -----------------------------------------------------------------------------------------------------


def summary(report: ReportFacts, bounds: str) -> str:
    """Return how much was searched: `the whole space within timeouts=1, 28 states, 54 transitions, depth 8`."""
    if report.application is not None and report.application.has_found and report.violations:
        is_repeated = any(found.property != "application_contract" for found in report.violations)
        how = "and repeated on the cluster" if is_repeated else "as `checker.check_application` does"
        return f"found by trying sequences of the commands on the application alone, {how}"
    sampling = report.sampling
    if sampling is not None and len(report.violations) > 1:
        return f"{len(report.violations)} findings in {counted(sampling.runs, 'run')} of random simulation"
    if sampling is not None and (report.violations or report.reached):
        is_of_suite = any(isinstance(found, ConformanceFailure) for found in report.violations)
        finder = "the conformance suite" if is_of_suite else "random simulation"
        return f"found by {finder}, after {counted(sampling.runs, 'run')}; seed {sampling.seed} repeats it"
    if sampling is not None and not report.complete:
        ending = ", then it was interrupted" if "interrupted" in report.limits_hit else ""
        doubt = "this is no proof" if report.verdict == "pass" else shortfall(sampling)
        doubt = why_void(report) or doubt
        count = len(_checked(report))
        properties = f" of {count} properties" if count > 1 else ""
        runs = f"{counted(sampling.runs, 'random run')} with seed {sampling.seed}"
        warned = f", but {counted(len(report.departures), 'warning')} with a trace" * bool(report.departures)
        return f"no {'new ' if report.known else ''}violation{properties} in {runs}{warned}{ending}; {doubt}"
    bounds = bounds or "its bounds"
    if report.decided_by is not None:
        how = f"{report.decided_by}, {report.states:,} abstract states"
        if report.violations:
            return f"a run within {bounds} violates a property: found by {how}"
        return f"no run within {bounds} violates a property: proven by {how}"
    cut = f", cut by {', '.join(report.limits_hit)}" if report.limits_hit else ""
    space = f"the whole space within {bounds}" if report.complete else f"part of the space{cut}"
    if report.violations and not report.complete:
        return f"found after {counted(report.states, 'state')} of a search with event counts limited to {bounds}{cut}"
    searched = ""
    if report.verdict == "unknown" and report.searched_events:
        events = "1 event" if report.searched_events == 1 else f"up to {report.searched_events} events"
        searched = f"; every run of {events} was searched{f' by {report.searched_by}' if report.searched_by else ''}"
    size = f"{counted(report.states, 'state')}, {counted(report.transitions, 'transition')}"
    void = why_void(report) if report.verdict == "unknown" else ""
    return f"{space}, {size}, depth {report.depth}{searched}{void and f'; {void}'}"


def why_void(report: ReportFacts) -> str:
    """Return why no number of such runs would be a pass, or an empty string."""
    void = _void_of(report)
    return "" if void is None else void.why


def _void_of(report: ReportFacts) -> _Void | None:
    """Return the main reason against a pass. A search that was cut short may lack only the states beyond its limit."""
    if report._is_inconclusive:
        return _INCONCLUSIVE
    kinds = {gap.kind for gap in report.gaps if gap.rules_out_pass}
    kinds -= {GapKind.MISSPELT} if report.unmet_sometimes else set()  # a warning names that cause
    is_cut_short = not report.complete and (report.sampling is None or report.sampling.shortfall is not None)
    for kind, void in _VOID_GAPS.items():
        if kind in kinds and not (is_cut_short and (void is _VACUOUS or kind is GapKind.NO_OWN_EVENT)):
            return void
    return _NEVER_TRUE if report.unmet_sometimes and not is_cut_short else None


def shortfall(sampling: Sampling) -> str:
    """Return why the sampled runs are too little for a pass."""
    match sampling.shortfall:
        case Shortfall.FEW_RUNS if sampling.least_coverage:
            had, least = sampling.coverage, sampling.least_coverage
            lacking = (f"{name} {had[name]} of {count}" for name, count in least.items() if had[name] < count)
            return f"the runs reached too little for a pass: {', '.join(lacking)}"
        case Shortfall.FEW_RUNS:
            return f"{counted(sampling.runs, 'run')} ended, and a pass needs {sampling.least_runs}"
        case Shortfall.UNFINISHED_CORE if sampling.core:
            return f"only {sampling.core.ended} of the {sampling.core.plans} scenarios of the core have run"
        case Shortfall.NO_EVENT:
            return "no event was ever possible"
        case Shortfall.NO_SUCCESS:
            return "no command was ever committed and confirmed"
        case Shortfall.UNMEASURED_DEADLINE:
            return _unmeasured(sampling)
        case Shortfall.LOW_AVAILABILITY:
            return f"only {sampling.availability:.2%} of the requests succeeded, which is below --availability"
    return "this is no proof"


def _unmeasured(sampling: Sampling) -> str:
    names = " or ".join(time.name for time in sampling.times if not time.count)
    return names and f"no run measured {names}, so the deadline was not checked"


def notes(report: ReportFacts) -> Iterator[str]:
    """Yield the lines below the verdict: what it covers and relies on, the warnings, and what to try next."""
    yield from _first_notes(report)
    if report.verdict != "fail":
        for title, names in {"checked": _checked(report), **coverage(report)}.items():
            yield from _wrapped(title, names)
        yield from _core_lines(report)
        unnamed = [one for one in report.missed if report.sampling is not None or one.sort == "place"]
        yield from _wrapped("left out", _left_out(unnamed))
        if report.sampling is not None:
            yield from _wrapped("options that are off", [one.option for one in report.missed if one.option])
        yield from _constant_inputs(report)
        yield from _wrapped(
            "never ran", [] if report.never_ran is None else [*map(_unreached, report.never_ran)] or ["none found"]
        )
        if report.lines_not_measured:
            yield f"the code that never ran is unknown: {report.lines_not_measured}"
    elif report.sampling is not None:
        yield from _wrapped("strategies", _strategies(report.sampling))
        if report.sampling.found_by and len(report.violations) < 2:
            yield f"found by: {report.sampling.found_by}"
    yield from _last_notes(report, warnings(report))


def brief_notes(report: ReportFacts, details: str) -> Iterator[str]:
    """Yield the few lines below the verdict that every reader needs. *details* is how she asks for all `notes`.

    A counterexample holds whatever else was not tried. Other warnings of the system may explain it, as a missing file
    does, so they stay.
    """
    yield from _first_notes(report, is_brief=True)
    if report.violations:
        clues = [caveat for caveat in split_caveats(report.not_explored) if not caveat.kind.is_untried]
        yield from _last_notes(report, [*report.not_resumed, *clues])
        return
    sampling, checked = report.sampling, _checked(report)
    if checked and (sampling is None or len(checked) <= MOST_NAMES):
        yield f"checked: {', '.join(checked) if len(checked) <= MOST_NAMES else f'{len(checked)} properties'}"
    if sampling is not None and sampling.coverage:
        yield f"reached: {', '.join(_reached(sampling))}"
    yield from _core_lines(report)
    shown = main_warnings(every := warnings(report))
    hidden = [counted(len(every) - len(shown), "further warning" if shown else "minor warning")]
    if omissions := "; ".join([*_omissions(report), *hidden * (len(every) > len(shown))]):
        yield f"not checked: {omissions} (see {details})"
    yield from _constant_inputs(report)
    if report.never_ran:
        yield _largest_unreached(report.never_ran, details)
    yield from _last_notes(report, shown)


def _core_lines(report: ReportFacts) -> Iterator[str]:
    """Yield what the verdict about a Raft rests on."""
    if report.sampling is None or (core := report.sampling.core) is None:
        return
    idle = f"; no run of {', '.join(core.idle_strategies)}" * bool(core.idle_strategies)
    reference = "FILE.py:NAME" if " " in report.system else report.system  # an adapter may be in no variable
    remarks = {"not exercised": core.not_exercised, "without their expectations": core.as_plans}
    remark = "".join(f", {count} {text}" for text, count in remarks.items() if count)
    yield f"core: {core.ended} of {core.plans} scenarios{remark}{idle}"
    command = f"; all of it: raftframe run portable --system {reference}" * core.has_adapter
    yield f"suite: {core.suite_ended} of {core.suite} scenarios{command}"
    if core.untried:
        yield f"not tried: {', '.join(f'{clause} (needs {need})' for clause, need in core.untried.items())}"


def _constant_inputs(report: ReportFacts) -> Iterator[str]:
    inputs = report.sampling.constant_inputs if report.sampling else {}
    names = [f"{name} ({', '.join(fields)})" if fields else name for name, fields in inputs.items()]
    return _wrapped("held on inputs that no random run changed", names)


def _largest_unreached(unreached: Sequence[UnreachedCode], details: str) -> str:
    """Return a line with as many of *unreached* as fit, and the size of the rest."""
    for count in range(MOST_NAMES, 0, -1):
        rest = sum(code.lines for code in unreached[count:])
        line = f"never ran: {', '.join(map(_unreached, unreached[:count]))}"
        line += f"; {counted(rest, 'more line')} (see {details})" if rest else ""
        if len(line) <= WIDTH:
            break
    return line


def _unreached(code: UnreachedCode) -> str:
    if code.kind == "function":
        return f"{code.function} ({code.file}:{code.first_line})"
    last = f"-{code.last_line}" if code.last_line > code.first_line else ""
    return f"{code.file}:{code.first_line}{last} in {code.function}"


def _omissions(report: ReportFacts) -> Iterator[str]:
    """Yield the names of what was off, and the counts of what is too much to name."""
    sampling = report.sampling
    unseen = [missed for missed in report.missed if sampling and missed.sort == "event" and _was_tried(missed)]
    options = [missed for missed in report.missed if missed.option]
    names = [_brief_title(missed) for missed in report.missed if missed not in (*unseen, *options)]
    names = [name for name in names if name != CLIENT_ANSWERS]  # the first line names it
    if sampling is not None and sampling.unchecked:
        names.append(f"recovery ({', '.join(map(_recovery_part, sampling.unchecked))})")
    if report.not_compared not in (None, SWITCHED_OFF):  # the user knows her own setting
        names.append("other hash seeds")
    if names:
        yield ", ".join(dict.fromkeys(names))
    if options:
        yield counted(len(options), "disabled option")
    if unseen:
        events = " or ".join(f"`{missed.name}`" for missed in unseen)
        yield f"no {events} event ran" if len(unseen) <= MOST_NAMES else f"{len(unseen)} events never ran"


def _checked(report: ReportFacts) -> list[str]:
    return [*report.properties, RECOVERS] if report.sampling and report.sampling.recoveries else [*report.properties]


def _first_notes(report: ReportFacts, *, is_brief: bool = False) -> Iterator[str]:
    if len(report.violations) > 1:
        yield from (f"{number}. {_finding(found)}" for number, found in enumerate(report.violations, 1))
    lacks_reply = report.verdict != "fail" and any(one.name == CLIENT_ANSWERS for one in report.missed)
    remarks = {"system": "; its answers to clients were not checked, which needs reply= in the adapter" * lacks_reply}
    for label, text in report.system_info.labelled().items():
        if not (is_brief and report.violations and label == NOT_POSSIBLE):  # That explains no failure.
            yield f"{label}: {text}{remarks.get(label, '')}"
    if report.verdict != "fail" and report.sampling and (rates := report.sampling.messages_per_operation):
        yield _MESSAGE_RATES.format_map(rates)


def _last_notes(report: ReportFacts, doubts: Iterable[str]) -> Iterator[str]:
    for run in report.violations:
        if run.sampled_size is not None:
            size = counted(run.sampled_size, "server")
            yield f"this run of {run.property} has {size}, but other sizes may fail too: {_fixed_size(report)}"
    yield from dict.fromkeys(
        line for run in report.violations for line in needed_faults(run, is_sampled=report.sampling is not None)
    )
    yield from unfinished_shrink(report.violations)
    if any(known.counterexample.signature().names_statement for known in report.known):
        yield f"note: {SHARED_SIGNATURE}"
    yield from (f"warning: {text}" for text in doubts)
    if (step := next_step(report)) is not None:
        yield f"next: {step}"


def unfinished_shrink(runs: Sequence[Counterexample]) -> list[str]:
    """Return a line for each reason why some of *runs* may have needless steps. Among several runs, it names those."""
    reasons = grouped((reason, run.property) for run in runs if (reason := _why_not_minimal(run)))
    return [f"{', '.join(dict.fromkeys(names))}: {text}" if len(runs) > 1 else text for text, names in reasons.items()]


def _why_not_minimal(run: Counterexample) -> str | None:
    if run.is_cut_short:
        return "shrinking ran out of time or was interrupted, so some steps may be needless; raise --shrink-time"
    if run.is_unshrunk:
        return "no shorter run was confirmed, so some steps may be needless; check FILE --shrink-time N tries again"
    if run.is_over_budget:  # No clock is involved, and most of the time may be left.
        return "shrinking reached its limit of attempts, so some steps may be needless; --shrink-time raises it"
    return None


def _finding(found: Counterexample) -> str:
    faults = found.trace.faults_end
    steps = counted(len(found.schedule), "step") if faults is None else f"{counted(faults, 'step')} before recovery"
    facts = found.count and counted(found.count, "run"), steps, found.seed is not None and f"seed {found.seed}"
    return one_line(f"{found.signature()}: {', '.join(str(fact) for fact in (*facts, found.found_by) if fact)}")


def next_step(report: ReportFacts) -> str | None:
    """Return what to try if the verdict is `unknown`."""
    if report.verdict != "unknown":
        return None
    if (void := _void_of(report)) is not None:
        return void.next_step
    if report.sampling is not None:
        return next_without_bounds(report, report.sampling, phrase("search_limit", "--limit time=SECONDS"))
    return next(
        (_NEXT_STEPS[limit] for limit in reversed(report.limits_hit) if limit in _NEXT_STEPS), "lower a --bound"
    )


def next_without_bounds(report: ReportFacts, sampling: Sampling, limit: str) -> str:
    """Return what to try after too few sampled runs. *limit* is how the user asks for more."""
    if sampling.shortfall is Shortfall.NO_SUCCESS:
        return "see why a command fails, with `raftframe run portable/clients`"
    if sampling.shortfall is Shortfall.LOW_AVAILABILITY:
        return "see why a request fails, with --availability total"
    if sampling.shortfall is Shortfall.NO_EVENT:
        return "give the system an event that is possible in its initial state"
    if "interrupted" in report.limits_hit:
        return "run it again, and let it finish"
    if "max_memory_bytes" in report.limits_hit:
        return "raise --limit memory, or find what the checked code keeps from one run to the next"
    if sampling.shortfall is Shortfall.UNFINISHED_CORE and not report.limits_hit:
        return phrase("more_runs", "allow more runs")
    more_time = f"give it more time, with {limit}"
    if sampling.shortfall is Shortfall.UNMEASURED_DEADLINE:
        needs = "each needs a clock and three voters, and step_down the feature check_quorum"
        return f"{more_time}, or remove a deadline that cannot be measured: {needs}"
    if "max_time_s" in report.limits_hit and 0 < (done := _share_of_a_pass(sampling)) < 1:
        more_time += f"; a pass needs about {10 * math.ceil(report.seconds / done / 10)} s"
    if sampling.slowest is None:
        return more_time
    rate, (place, share) = sampling.events / report.seconds if report.seconds else 0, sampling.slowest
    return f"{more_time}; it was slow, at {rate:,.0f} events a second, and {place} took {share:.0%} of the time"


def _share_of_a_pass(sampling: Sampling) -> float:
    """Return the part of the events of a pass that the runs have had, or 0 if that is unknown.

    The core adds nothing to the coverage, so each of the two still needs its own events.
    """
    shares = [sampling.coverage[name] / least for name, least in sampling.least_coverage.items()]
    covered = min(shares or [sampling.runs / sampling.least_runs])
    if not (sampling.core and sampling.core.plans and covered):
        return covered
    ended = (sampling.core.ended + sampling.core.not_exercised) / sampling.core.plans
    in_core = sampling.strategies.get("core", {}).get("events", 0) / max(1, sampling.events)
    return ended and 1 / (in_core / ended + (1 - in_core) / min(1, covered))


def _wrapped(title: str, names: list[str]) -> Iterator[str]:
    glued = ", ".join(name.replace(" ", "\0") for name in names)  # a flag must not be split
    lines = textwrap.wrap(
        f"{title}: {glued}", WIDTH, subsequent_indent="  ", break_on_hyphens=False, break_long_words=False
    )
    return (line.replace("\0", " ") for line in lines if names)


# --- what was covered ------------------------------------------------------------------------------------------------


def coverage(report: ReportFacts) -> dict[str, list[str]]:
    """Return the lists that say what the runs had and lacked, by title."""
    if report.sampling is not None:
        return _sampled_coverage(report, report.sampling)
    types = report.delivered
    deliveries = {f"deliver {name}" for name in types}
    missed = [one for one in report.missed if one.sort != "place"]
    return {
        "happened": [*(name for name in report.happened if name not in deliveries), *report.exercised],
        "delivered": [*types] if len(types) <= MOST_TYPES else [*types[:MOST_TYPES], "..."],
        "possible in the proof, but found in no run": [*report.unconfirmed],
        "never exercised": [f"{_title(one)} ({remedy(one)})" for one in missed],
    }


def _exhaustive_part(sampling: Sampling) -> str:
    within = assignments((sampling.complete_within or {}).items())
    return "nothing" if sampling.complete_within is None else f"every run within {within or 'bounds of 0'}"


def _sampled_coverage(report: ReportFacts, sampling: Sampling) -> dict[str, list[str]]:
    where = f" by {sampling.workers} workers" * (sampling.workers > 1)
    where += f" on {sampling.machines} machines" * (sampling.machines > 1)
    sizes = f"{sampling.events:,} events in all", f"{sampling.longest:,} in the longest"
    recovered = [f"{sampling.recoveries:,} times after the faults ended"] * bool(sampling.recoveries)
    recovered += [f"{sampling.inconclusive:,} tries gave no result"] * bool(sampling.inconclusive)
    events, unchecked = [one for one in report.missed if one.sort == "event"], sampling.unchecked or {}
    return {
        "application alone": _application_coverage(report),
        "exhaustive": [_exhaustive_part(sampling)],
        "sampled": [f"{counted(sampling.runs, 'random run')}{where}", *sizes, f"seed {sampling.seed}"],
        "reached": _reached(sampling),
        "strategies": _strategies(sampling),
        "varied between runs": [
            *[f"{' or '.join(map(str, sampling.sizes))} servers"] * (len(sampling.sizes) > 1),
            *sampling.settings,
        ],
        "slow, since it saves each state": [sampling.no_live_nodes] if sampling.no_live_nodes else [],
        "recovered": recovered,
        "longest times, in election timeouts": [*map(_measured, sampling.times)],
        "not checked in recovery": [f"{_recovery_part(key)} ({why})" for key, why in unchecked.items()],
        "events that never occurred": [one.name for one in events if _was_tried(one)] or ["none"],
        "rules that never occurred": [*sampling.never_marked],
    }


def _recovery_part(key: str) -> str:
    """Return the words for a key of `Sampling.unchecked`."""
    return {"time": "its speed", "some times": "its speed after some kinds of faults"}.get(key, key)


def _reached(sampling: Sampling) -> list[str]:
    return [f"{name} {count:,}" for name, count in sampling.coverage.items()]


def _strategies(sampling: Sampling) -> list[str]:
    events = sum(counts["events"] for counts in sampling.strategies.values()) or 1
    return [
        f"{name} {counted(counts['runs'], 'run')} ({counts['events'] / events:.0%} of events)"
        for name, counts in sampling.strategies.items()
    ]


def _measured(time: MeasuredTime) -> str:
    if not time.count:
        return f"{time.name} never measured"
    longest, median = ("unfinished" if value is None else f"{value:g}" for value in (time.longest, time.median))
    deadline = "" if time.deadline is None else f"; deadline {time.deadline:g}"
    return f"{time.name} {longest} (median {median} of {time.count:,}{deadline})"


def _application_coverage(report: ReportFacts) -> list[str]:
    alone = report.application
    if alone is None:
        return []
    if alone.complete:
        return ["every sequence of the commands", counted(alone.states, "state")]
    every = f"every sequence of up to {counted(alone.depth, 'command')}"
    return [every, counted(alone.states, "state"), counted(alone.sequences, "random longer sequence")]


def left_out(missed: Iterable[Missed]) -> Iterator[str]:
    """Yield a line with those of *missed* that the search could not take, each with the reason, if there are any."""
    if names := _left_out(missed):
        yield f"left out: {', '.join(names)}"


def _left_out(missed: Iterable[Missed]) -> list[str]:
    untried = (one for one in missed if not _was_tried(one) and not one.option)
    return [f"{_title(one)} ({one.advice or _WHY[one.why]})" for one in untried]


def _title(missed: Missed) -> str:
    return missed.title or missed.name


def _brief_title(missed: Missed) -> str:
    """Return the name of *missed* in the line `not checked`. The events of one disk fault share a name."""
    if missed.budget in MEDIA_FAULTS:
        return "media faults"
    if missed.budget in ("faults_in_starts", "late_writes") and missed.name != REPEAT_START.name:
        return missed.budget  # A Go node has an event for each write.
    if missed.sort == "event" and armed_by(missed.name):
        return missed.name.rstrip("0123456789 ")
    if missed.sort == "event" and missed.name == "time_jump":  # Its own name reads as if no time had passed.
        return "clock jumps"
    if missed.name == f"property {missed.title}":
        return f"{missed.title} ({missed.advice})"
    return _title(missed)


def _was_tried(missed: Missed) -> bool:
    return missed.why in (Why.IMPOSSIBLE, Why.NOT_FOUND)


def remedy(missed: Missed, *, has_bounds: bool = True) -> str:
    """Return the flags that would exercise *missed*. For an event that no flag helps, return why no run had it."""
    if missed.option:
        return f"--option {missed.option}=on"
    flags = " ".join(f"--bound {name}={amount}" for name, amount in (missed.needs or {}).items())
    if missed.sort != "feature":
        is_bounded = missed.why is Why.IMPOSSIBLE and missed.budget is not None
        return flags or ("a larger --bound of what leads to it" if is_bounded else _WHY[missed.why])
    if not has_bounds:
        return missed.advice
    if missed.needs is None:
        return "a search without --bound, or a scenario"
    return " and ".join(filter(None, (flags, missed.advice))) or "larger bounds"


# --- warnings --------------------------------------------------------------------------------------------------------


def warnings(report: ReportFacts) -> tuple[str, ...]:
    """Return the reasons why the verdict says less than it seems to, those that the user can act on first."""
    found = [*report.not_resumed, *gaps(report, vacuous=False)]
    if report.verdict != "fail":
        found += [*never_happened(report), *gaps(report, vacuous=True), *unused(report)]
        if report.sampling is not None and report.sampling.never_drawn:
            found.append(
                f"no run had the settings {', '.join(report.sampling.never_drawn)}; "
                + phrase("more_runs", "allow more runs")
            )
        if report.sampling is not None and report.verdict == "pass" and (unmeasured := _unmeasured(report.sampling)):
            found.append(f"{unmeasured}: the options of this search turn recovery checks off")
    found += _warning_runs(report)
    if report.sampling is not None and report.sampling.lost_workers:
        found.append(f"only one core was used, because {report.sampling.lost_workers}")
    if report.unmet_sometimes:
        found.append(f"never true, although it should be sometimes: {', '.join(report.unmet_sometimes)}")
    every = *found, *sorted(split_caveats(report.not_explored), key=_urgency)
    first = CaveatKind.INCONCLUSIVE, CaveatKind.MERGED, CaveatKind.WEAKER_SEARCH
    return tuple(sorted(every, key=lambda text: [Caveat(text).kind is not kind for kind in first]))


def _urgency(caveat: Caveat) -> tuple[Remedy, bool]:
    return caveat.remedy, caveat.kind.is_untried  # an observed fault precedes a possible one


def main_warnings(texts: Iterable[str]) -> list[str]:
    """Return the few of the sorted *texts* that a brief report shows."""
    return [text for text in texts if Caveat(text).remedy is not Remedy.NONE][:MOST_WARNINGS]


def _warning_runs(report: ReportFacts) -> Iterator[str]:
    for run in report.departures:
        yield f"no property fails, but a run of {len(run.trace.steps)} steps violates {run.trace.title}"


def _fixed_size(report: ReportFacts) -> str:
    size = report.sampling and report.sampling.default_size
    flag = phrase("servers", f"--servers {size} (in Python, servers={size})", size=size)
    return f"{flag} tests only clusters of {size}"


def gaps(report: ReportFacts, *, vacuous: bool) -> tuple[str, ...]:
    """Return a sentence for each property that holds vacuously, or else for the runs that were not checked."""
    worded = (gap for gap in report.gaps if gap.kind is not GapKind.SUSPECT_STEP)  # Its run has a warning.
    return tuple(_gap(gap) for gap in worded if (gap.kind in VACUOUS) == vacuous)


def _gap(gap: Gap) -> str:
    return _GAPS[gap.kind].format(
        subject=gap.subject,
        detail=gap.detail or "its monitor has observed nothing",
        names=", ".join(gap.names),
        count=gap.count,
        states=counted(gap.count, "state"),
    )


def never_happened(report: ReportFacts) -> Iterator[str]:
    """Yield the warnings about events that were allowed. Only a search of every run can call one impossible."""
    if report.never_enabled:
        names = ", ".join(report.never_enabled)
        if report.is_exhaustive:
            yield f"never possible, although allowed: {names}"
        else:
            yield f"never happened in the runs that were searched, although allowed: {names}"
    if unconfirmed := [one.name for one in report.missed if one.sort == "event" and one.name in report.unconfirmed]:
        yield f"no run was found with {', '.join(unconfirmed)}; --reduce none decides whether there is one"


def unused(report: ReportFacts) -> Iterator[str]:
    """Yield a sentence for each command and option that the user has asked for, and that no run had."""
    for one in report.missed:
        if one.sort == "feature" and one.is_expected:
            where = " in a run that was found" if one.why is Why.NOT_FOUND else ""
            advice = remedy(one, has_bounds=report.sampling is None)
            yield f"{one.name} was never exercised{where}{f'; try {advice}' if advice else ''}"
