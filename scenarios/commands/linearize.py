"""`raftframe linearize`: judges a recorded history of clients."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeGuard

import click
from attrs import evolve

from checker.errors import UsageError, did_you_mean
from checker.traces.files import write_file
from checker.traces.fitting import counted
from scenarios.commands.common import EXIT_CODES, PATH, json_option, pairs, print_json
from scenarios.commands.output import printable
from scenarios.commands.write_errors import deferring_write_errors

if TYPE_CHECKING:
    from checker.linearizability.calls import ClientCall, RecordedHistory
    from checker.linearizability.judge import Judgement, UnexplainedCalls
    from checker.linearizability.models import BuiltInModel, ClassModel


MOST_SHOWN = 20  # calls that contradict each other; the page and the JSON have all


@click.command("linearize")
@click.argument("file", type=PATH)
@click.option(
    "--model",
    metavar="NAME",
    help="Sequential specification: register, map, queue, lock, mutex, bank, or FILE.py:CLASS. Guessed by default.",
)
@click.option("--initial", metavar="VALUE", help="The register's initial value, as JSON or EDN (default: null).")
@click.option(
    "--independent/--no-independent",
    default=None,
    help="Whether Jepsen's values are key-value pairs. Detected from the calls by default.",
)
@click.option("--limit", "limits", multiple=True, metavar="time=SECONDS", help="Stop the search after this time.")
@click.option("--html", "page", type=PATH, metavar="FILE", help="Render the history as HTML.")
@json_option
def command(
    file: Path,
    model: str | None,
    initial: str | None,
    independent: bool | None,
    limits: tuple[str, ...],
    page: Path | None,
    as_json: bool,
) -> None:
    """Check the client history in FILE for linearizability.

    Reads raftframe's JSON lines, and Jepsen's history.edn, history.txt, jepsen.log and JSON (raftframe help
    recordings). FILE may be compressed, a pipe, or - for the standard input.

    \b
    raftframe linearize calls.jsonl
    raftframe linearize history.edn.gz --initial 0
    raftframe linearize history.edn --model my_store.py:Store
    """
    from checker.linearizability.formats import fit_history, guess_model, load_history
    from checker.linearizability.judge import Judgement, judge
    from checker.linearizability.models import MODELS
    from checker.linearizability.search import SearchLimits

    search_limits = SearchLimits(end_s=_end_of_search(limits))
    if page is not None and page.exists() and file.exists() and page.samefile(file):
        raise UsageError(f"--html {page} would overwrite the history: name another file")
    history = load_history(file)
    specification = fit_history(history, guess_model(history) if model is None else _find_model(model), independent)
    if initial is not None:
        specification = _beginning_with(initial, specification, history)
    judgement = Judgement("unknown", 0)
    try:
        found = judge(history.calls, specification, search_limits)
        is_in_doubt = model is None and history.is_jepsen and specification is MODELS["lock"] and found.failed
        if is_in_doubt and judge(history.calls, MODELS["mutex"], search_limits).verdict != "fail":
            raise UsageError(
                "the verdict depends on who may release the lock: add --model lock for its holder only, "
                "or --model mutex for any process, as in Knossos"
            )
        judgement = found if _has_answer(history) else Judgement("unknown", found.parts)
        contradiction = None if judgement.failed is None else judgement.failed.explain()
    except MemoryError:
        raise UsageError(f"the search of {file} does not fit in memory: allow more") from None
    except KeyboardInterrupt:
        if as_json:
            print_json(_as_json(history, specification, judgement, None))
        else:
            said = "not linearizable, but interrupted before the reason was found"
            said = said if judgement.verdict == "fail" else "unknown: interrupted before a verdict"
            click.echo(f"{said} ({counted(len(history.calls), 'call')})")
        raise
    if page is not None:
        from checker.linearizability.history_page import render_history

        with deferring_write_errors():
            write_file(page, render_history(history, contradiction, judgement.verdict))
            click.echo(f"wrote {page}", err=True)
    if as_json:
        print_json(_as_json(history, specification, judgement, contradiction))
    else:
        lines = [*_lines(history, judgement, contradiction), *_remarks(history, specification, contradiction)]
        click.echo("\n".join(map(printable, lines)))
    raise click.exceptions.Exit(EXIT_CODES[judgement.verdict])


def _end_of_search(limits: tuple[str, ...]) -> float | None:
    """Return when the search must end, on the clock `time.monotonic`, or None."""
    for name, value in pairs(limits, "--limit", "time=60").items():
        if name != "time":
            raise UsageError(f"there is no limit {name!r} here; write --limit time=SECONDS")
        with suppress(ValueError):
            if 0 <= (seconds := float(value)) < math.inf:
                return time.monotonic() + seconds
        raise UsageError(f"the limit time is {value!r}; write seconds, as in --limit time=60 or time=1.5")
    return None


def _find_model(name: str) -> BuiltInModel | ClassModel:
    """Return the model called *name*."""
    from checker.linearizability.models import MODELS, model_of_class

    if name in MODELS:
        return MODELS[name]
    if ":" in name:
        from scenarios.runner.importing import importing_from
        from scenarios.runner.user_code import folders_of_files, load_name

        click.get_current_context().with_resource(importing_from(folders_of_files([name])))
        return model_of_class(load_name(name, "a class"))
    raise UsageError(f"there is no model {name!r}, and a class is named FILE.py:CLASS; {did_you_mean(name, MODELS)}")


def _beginning_with(initial: str, model: BuiltInModel | ClassModel, history: RecordedHistory) -> BuiltInModel:
    """Return the register with the first value in the text *initial*."""
    from checker.linearizability.formats import read_initial
    from checker.linearizability.models import MODELS

    if model is not MODELS["register"]:
        raise UsageError(f"--initial is for the model register, and this history has the model {model.name}")
    return evolve(MODELS["register"], initial=read_initial(initial, history))


def _is_register(model: BuiltInModel | ClassModel) -> TypeGuard[BuiltInModel]:
    from checker.linearizability.models import BuiltInModel

    return isinstance(model, BuiltInModel) and model.name == "register"


# --- output -----------------------------------------------------------------------------------------------------------


def _lines(history: RecordedHistory, judgement: Judgement, contradiction: UnexplainedCalls | None) -> Iterator[str]:
    from checker.linearizability.texts import describe_call, describe_time
    from checker.model.step_runner import describe_error

    if contradiction is None:
        why = "the search has stopped at its limit" if _has_answer(history) else "no call has an answer to check"
        said = "linearizable" if judgement.verdict == "pass" else f"unknown: {why}"
        parts = f", in {counted(judgement.parts, 'independent part')}" if judgement.parts > 1 else ""
        yield f"{said} ({counted(len(history.calls), 'call')}{parts})"
        if unordered := _count_unordered(history):
            yield (
                f"The clock is too coarse for {counted(unordered, 'call')}: if a client calls again at the time of its "
                "last return, the two calls count as overlapping."
            )
        return
    last = contradiction.last
    yield f"not linearizable: no order of the calls explains {last.client}'s {describe_call(last)}"
    if contradiction.is_first:
        end = f"{'time ' if history.has_times else ''}{describe_time(last.returned, history)}"
        yield f"Before {end}, when this call returned, the history is linearizable."
    if contradiction.start is None:
        yield "These calls contradict each other, whatever the others did:"
    else:
        start = describe_time(contradiction.start, history)
        yield f"After all that had returned by {start}, these calls contradict each other:"
    rows = [("client", "called", "returned", "call")]
    for call in contradiction.smallest[-MOST_SHOWN:]:
        called, returned = (describe_time(moment, history) for moment in (call.called, call.returned))
        rows.append((printable(call.client), called, returned, describe_call(call)))
    widths = [max(len(row[column]) for row in rows) for column in range(3)]
    for client, called, returned, text in rows:
        yield f"  {client:{widths[0]}}  {called:>{widths[1]}}  {returned:>{widths[2]}}  {text}"
    if len(contradiction.smallest) > MOST_SHOWN:
        yield f"  and {len(contradiction.smallest) - MOST_SHOWN} earlier ones (--html FILE shows all)"
    error = judgement.failed and judgement.failed.table.error_of(last)
    if error:
        yield f"In some states, this call raises {describe_error(error)}. There it cannot take effect."


def _remarks(
    history: RecordedHistory, model: BuiltInModel | ClassModel, contradiction: UnexplainedCalls | None
) -> Iterator[str]:
    """Yield what the verdict rests on, beyond the calls."""
    from checker.linearizability.texts import describe_value

    if history.unread_keys:
        yield f"These keys were not read: {', '.join(map(describe_value, history.unread_keys))}."
    if _is_register(model) and _has_answer(history):
        yield f"The register begins with {describe_value(model.initial)}; --initial VALUE sets another first value."
        last = None if contradiction is None else contradiction.last
        if history.is_jepsen and last is not None and last.operation == ("read",) and last.answer is None:
            yield "A read of nil has found no value here. Knossos accepts it in any state."


def _has_answer(history: RecordedHistory) -> bool:
    return any(call.returned is not None for call in history.calls)


def _count_unordered(history: RecordedHistory) -> int:
    """Return the number of calls that began at the time at which the last call of the same client returned."""
    count, returned = 0, dict[str, float | None]()
    for call in history.calls:
        count += returned.get(call.client) == call.called
        returned[call.client] = call.returned
    return count


def _as_json(
    history: RecordedHistory,
    model: BuiltInModel | ClassModel,
    judgement: Judgement,
    contradiction: UnexplainedCalls | None,
) -> dict[str, Any]:
    from checker.linearizability.texts import as_json

    found = contradiction and {
        "last": _call_as_json(contradiction.last),
        "is_first": contradiction.is_first,
        "start": contradiction.start,
        "smallest": [_call_as_json(call) for call in contradiction.smallest],
    }
    return {
        "format": 1,
        "verdict": judgement.verdict,
        "model": model.name,
        "initial": as_json(model.initial) if _is_register(model) else None,
        "calls": len(history.calls),
        "unread_keys": history.unread_keys,
        "parts": judgement.parts,
        "contradiction": found,
    }


def _call_as_json(call: ClientCall) -> dict[str, object]:
    from checker.linearizability.texts import as_json

    return {
        "client": call.client,
        "server": call.server,
        "object": as_json(call.object),
        "operation": as_json(call.operation),
        "called": call.called,
        "returned": call.returned,
        "answer": as_json(call.answer),
    }
