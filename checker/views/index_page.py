"""Renders the findings of one search as a table, with links to their pages and scenarios."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from checker.traces.signature import Signature
from checker.traces.trace import FAILING_RUNS, STRATEGY, Trace
from checker.views.embedding import escaped, link_to, read_asset, static_page

LONGEST_NAME: Final = 100  # characters of a signature in the name of a file
_COLUMNS: Final = ("", "signature", FAILING_RUNS, "steps", STRATEGY, "files")


class IndexEntry(NamedTuple):
    """One finding. `links` has the relative paths of its files by their kind. `status` is new, known or warning."""

    trace: Trace
    links: Mapping[str, str]
    status: str = "new"


def file_names(signatures: Sequence[Signature]) -> list[str]:
    """Return a distinct identifier for each of *signatures*, so that a bug keeps its files from search to search."""
    names: list[str] = []
    for signature in signatures:
        name = "_".join(re.findall(r"[a-z0-9]+", str(signature).lower()))[:LONGEST_NAME] or "finding"
        names.append(f"{name}__{len(names) + 1}" if name in (*names, "index") else name)
    return names


def render_index(entries: Sequence[IndexEntry], about: Mapping[str, str]) -> str:
    """Return the page of *entries*. *about* says what was searched."""
    counts = Counter(entry.status for entry in entries)
    nouns = {"new": "new finding" if "known" in counts else "finding", "known": "known finding", "warning": "warning"}
    parts = (f"{count} {noun}{'s' * (count != 1)}" for status, noun in nouns.items() if (count := counts[status]))
    title = ", ".join(parts) or "no findings"
    body = [
        f'<header><h1 class="broken">✗ {title}</h1>' if "new" in counts else f"<header><h1>{title}</h1>",
        *(f"<p><b>{escaped(name)}</b> {escaped(text)}</p>" for name, text in about.items()),
        "</header><main><table><thead><tr>",
        *(f"<th>{column}</th>" if column else "<td></td>" for column in _COLUMNS),
        "</tr></thead><tbody>",
        *(f'<tr class="{entry.status}"><td>{"</td><td>".join(_cells(entry))}</td></tr>' for entry in entries),
        "</tbody></table></main>",
    ]
    return static_page(title, read_asset("cluster.css") + read_asset("index.css"), body)


def _cells(entry: IndexEntry) -> Iterator[str]:
    from checker.views.html import headline  # slow to import, and every `check` needs `file_names`

    trace, links, violation = entry.trace, dict(entry.links), entry.trace.violation
    name = trace.title if violation is None else str(Signature.of(violation, trace))
    reason = "" if violation is None else headline(violation)
    yield entry.status
    yield f"<b>{link_to(links.pop('html'), name) if 'html' in links else escaped(name)}</b><p>{escaped(reason)}</p>"
    yield escaped(trace.about.get(FAILING_RUNS, ""))
    yield str(len(trace.steps)) if trace.faults_end is None else f"{trace.faults_end} + recovery"
    yield escaped(trace.about.get(STRATEGY, ""))
    yield " ".join(link_to(path, kind) for kind, path in links.items())
