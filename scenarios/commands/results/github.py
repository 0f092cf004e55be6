"""Shows annotations on GitHub: beside the lines of a pull request, and as the summary of a job.

GitHub reads annotations from the output of a step, and the summary from the file that `GITHUB_STEP_SUMMARY` names.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from html import escape
from pathlib import Path
from typing import Final
from urllib.parse import quote

import click

from checker.model.system_info import SystemInfo, summarize_systems
from scenarios.commands.output import print_command, printable
from scenarios.commands.results.annotations import Annotation, repository_root
from scenarios.language.project import relative_if_inside
from scenarios.language.terms import Span

LONGEST_MESSAGE: Final = 4_096  # characters: GitHub cuts what is longer
LARGEST_SUMMARY_BYTES: Final = 1 << 20  # of all commands of a step: GitHub discards a larger one
LARGEST_DIAGRAM: Final = 10_000  # characters: GitHub draws up to 50,000, and few people read that far
MOST_ROWS: Final = 100
_MARKUP = re.compile(r"([\\`*_\[\]<>&|~$])")


def show_on_github(
    verdict: str, headline: str, annotations: Collection[Annotation], systems: Collection[SystemInfo] = ()
) -> None:
    """Print *annotations* for GitHub's runner, and append them to the summary of the job.

    *headline* describes the result in one line. Print no summary where there is no file for it, as outside of GitHub.
    """
    for annotation in annotations:
        print_command(workflow_command(annotation))
    summary = os.environ.get("GITHUB_STEP_SUMMARY")
    if summary:
        _append(Path(summary), summary_parts(verdict, headline, annotations, systems))


def workflow_command(annotation: Annotation) -> str:
    """Return the line that makes GitHub's runner show *annotation*."""
    place = annotation.place
    values = {"title": f"raftframe: {annotation.rule}"}
    if place is not None:
        values = {"file": path_in_repository(place), "line": str(place.line), "col": str(place.column)} | values
    properties = ",".join(f"{name}={_escaped(value, ':,')}" for name, value in values.items())
    kind = "error" if annotation.is_error else "warning"
    return f"::{kind} {properties}::{_escaped(annotation.message[:LONGEST_MESSAGE])}"


def path_in_repository(place: Span) -> str:
    """Return the path of *place* from the root of the repository, which may be above the current folder."""
    return relative_if_inside(Path(place.path).resolve(), repository_root()).as_posix()


def _escaped(text: str, separators: str = "") -> str:
    """Return *text* with the characters escaped that end a workflow command, and those in *separators*."""
    return "".join(f"%{ord(char):02X}" if char in f"%\r\n{separators}" else printable(char) for char in text)


# --- the summary of the job ------------------------------------------------------------------------------------------


def _append(file: Path, parts: Iterator[str]) -> None:
    """Append a summary to *file*, without those diagrams for which it has no room left."""
    try:
        with file.open("ab") as summary:
            room = LARGEST_SUMMARY_BYTES - summary.tell()
            for part in parts:
                text = part.encode(errors="replace")
                room -= len(text)
                if room < 0:
                    break
                summary.write(text)
    except OSError as error:  # the verdict is the same without a summary
        click.echo(f"no summary: {file} cannot be written: {error.strerror}", err=True)


def summary_parts(
    verdict: str, headline: str, annotations: Collection[Annotation], systems: Collection[SystemInfo] = ()
) -> Iterator[str]:
    """Yield the summary as Markdown: the verdict with a table of *annotations*, then a diagram for each run."""
    yield "\n".join(_table(verdict, headline, annotations)) + "\n\n"
    yield "".join(f"{_as_text(line)}\n\n" for line in summarize_systems(systems))
    for annotation in annotations:
        if annotation.trace is not None:
            yield _diagram(annotation)


def _table(verdict: str, headline: str, annotations: Collection[Annotation]) -> Iterator[str]:
    sign = {"pass": "✅", "known-bug": "⚠️", "unknown": "⚠️"}.get(verdict, "❌")
    yield f"### {sign} {_as_text(headline)}"
    if annotations:
        yield "\n| check | where | what |\n|---|---|---|"
    for annotation in list(annotations)[:MOST_ROWS]:
        yield f"| {_as_text(annotation.rule)} | {_link(annotation)} | {_as_text(annotation.headline)} |"
    if len(annotations) > MOST_ROWS:
        yield f"\nand {len(annotations) - MOST_ROWS:,} more"


def _link(annotation: Annotation) -> str:
    """Return the place of *annotation* as a link to the line in the commit, if the environment names the commit."""
    if annotation.place is None:
        return ""
    path, line = path_in_repository(annotation.place), annotation.place.line
    text = _as_text(f"{path}:{line}")
    commit = [os.environ.get(name) for name in ("GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_SHA")]
    if not all(commit):
        return text
    server, repository, revision = commit
    return f"[{text}]({server}/{repository}/blob/{revision}/{quote(path)}#L{line})"


def _diagram(annotation: Annotation) -> str:
    from checker.views import render_mermaid

    assert annotation.trace is not None, "the caller has checked it"
    title = escape(printable(f"{annotation.rule}: {annotation.subject}"))
    departure = "".join(f"{line}\n" for line in annotation.departure)
    text = _fenced("text", departure) if departure else ""
    drawing = render_mermaid(annotation.trace, most_characters=LARGEST_DIAGRAM)
    return f"<details open><summary>{title}</summary>\n\n{text}{_fenced('mermaid', drawing)}</details>\n\n"


def _fenced(language: str, text: str) -> str:
    """Return a block of code whose fence is longer than any in *text*."""
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
    return f"{fence}{language}\n{text}{fence}\n\n"


def _as_text(text: str) -> str:
    """Return *text* on one line, with all characters escaped that Markdown would interpret."""
    return _MARKUP.sub(r"\\\1", " ".join(text.split()))
