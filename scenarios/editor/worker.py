"""The process in which the language server runs or explores a scenario. Only here is code of the user imported.

A new process for each run sees the user's latest code. Whatever that code prints, and however it ends, the server goes
on. The process reads one request as a line of JSON, and ends as soon as its standard input is closed.
"""

from __future__ import annotations

import json
import os
import sys
import threading
from collections import Counter
from typing import Any

from attrs import asdict

from scenarios.editor.document import EditorProblem, problem_in, reader_of
from scenarios.editor.states import StateRecorder
from scenarios.language.layout import split_lines
from scenarios.language.terms import Span
from scenarios.language.tree import Statement
from scenarios.runner.files import execute_guarded, load_to_run
from scenarios.runner.reporting import Sources
from scenarios.runner.results import InstanceResult
from scenarios.runner.verbs import HANDLERS
from scenarios.stalls import watch_calls


def serve() -> None:
    """Answer one request with one line on standard output."""
    request = json.loads(sys.stdin.buffer.readline())
    threading.Thread(target=_end_with_server, args=(os.dup(0),), daemon=True).start()
    answers = os.fdopen(os.dup(1), "w", encoding="utf-8", buffering=1)
    os.dup2(2, 1)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    watch_calls()
    if "at" in request:
        _explore(request["path"], request["at"], answers)
    else:
        answers.write(json.dumps(run_text(request["path"], request["texts"])) + "\n")


def _end_with_server(requests: int) -> None:
    while os.read(requests, 1):
        pass
    os._exit(0)


def _explore(path: str, line: int, answers: Any) -> None:  # Any: a stream of text
    from checker.errors import CheckerError
    from scenarios.explorer.explorer import Explorer
    from scenarios.explorer.server import ExplorerServer
    from scenarios.session import ScenarioSession

    try:
        server = ExplorerServer(Explorer.of_file(ScenarioSession.open(path), line), 0)
    except CheckerError as error:
        answers.write(json.dumps({"error": str(error)}) + "\n")
        return
    answers.write(json.dumps({"address": server.address}) + "\n")
    server.serve_forever()


def run_text(path: str, texts: dict[str, str]) -> dict[str, Any]:  # Any: JSON
    """Run all instances of the file at *path*. *texts* has the content of the open files, by path.

    The states are those of the first instance that fails, or else of the first one that runs.
    """
    loaded = load_to_run(path, text=texts[path], read=reader_of(texts))
    problems = [problem_in(path, error, is_error=True) for error in loaded.errors]
    if not loaded.instances:
        summary = "the file has errors" if problems else "the file has no statements"
        return {"ok": False, "summary": summary, "problems": [*map(asdict, problems)], "hints": [], "words": {}}
    sources = Sources({name: split_lines(text) for name, text in texts.items()})
    runs: list[tuple[InstanceResult, StateRecorder]] = []
    for instance in loaded.instances:
        states = StateRecorder(path)
        result, _ = execute_guarded(instance, sources, {**HANDLERS, Statement: states})
        runs.append((result, states))
        problems += _problems_of(path, result)

    # The hints show the first run that failed, or else the first one that has states.
    shown, states = min(runs, key=lambda run: (run[0].ok, run[0].ok and not run[1].states))
    results, vocabulary = [result for result, _ in runs], loaded.instances[0].vocabulary
    firsts = {(problem.span, problem.text.partition("\n")[0]): problem for problem in reversed(problems)}
    return {
        "ok": all(result.ok for result in results),
        "summary": _summary(results, shown),
        "problems": [asdict(problem) for problem in reversed(firsts.values())],
        "hints": [(line, states.hint(line), states.details(line)) for line in sorted(states.states)],
        "words": {
            "actors": vocabulary.actors,
            "events": vocabulary.events,
            "settings": vocabulary.settings,
            "fields": [*dict.fromkeys(key for fields in states.first.values() for key in fields)],
            "state_fields": [*states.state_fields],
            "message_types": sorted(states.message_types),
        },
    }


def _problems_of(path: str, result: InstanceResult) -> list[EditorProblem]:
    failures = [problem_in(path, failure.diagnostic, is_error=not result.ok) for failure in result.failures]
    if result.unmet_premise is not None:
        failures.append(EditorProblem(Span(path, result.unmet_premise.line, 1, len("premise")), result.reason, False))
    return failures + [problem_in(path, warning, is_error=False) for warning in result.warnings]


def _summary(results: list[InstanceResult], shown: InstanceResult) -> str:
    reason = f": {shown.reason}" if shown.reason else ""
    if len(results) == 1:
        return f"{shown.verdict}{reason}"
    counts = ", ".join(f"{count} {verdict}" for verdict, count in Counter(one.verdict for one in results).items())
    return f"{counts}; states of [{shown.id.removeprefix(results[0].id.rpartition('[')[0] + '[')}{reason}"
