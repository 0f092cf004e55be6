"""Renders the index page of `raftframe run`: the systems, the failures by cause, and a row for each scenario.

The page has no script. Its filters are radio buttons, which its style sheet reads.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from attrs import frozen

from checker.model.system_info import summarize_systems
from checker.traces.fitting import counted
from checker.views.embedding import escaped, link_to, read_asset, static_page
from scenarios.language.project import split_instance_id
from scenarios.raft.adapter.portable import is_in_suite, short_name
from scenarios.runner.failure_report import explain, loop_lines
from scenarios.runner.results import InstanceResult

_TABLE: Final = '<table class="suite">'
_RESULTS: Final = ("failed", "unknown", "known bug", "passed", "not exercised", "skipped")
_VERDICTS: Final = {"pass": "passed", "skip": "skipped", "known-bug": "known bug", "unknown": "unknown"}


@frozen
class SuitePage:
    """The page of `results`. `groups` has the failures by cause, each with its shortest run first.

    `pages` has the relative path of each trace page.
    """

    results: Sequence[InstanceResult]
    groups: Sequence[Sequence[InstanceResult]]
    pages: Mapping[str, Path]

    def render(self, headline: str) -> str:
        """Return the page."""
        counts, topics = Counter(map(_result_of, self.results)), Counter(map(_topic_of, self.results))
        results = {name: counts[name] for name in _RESULTS if counts[name]}
        look, sign = ("broken", "✗ ") if counts["failed"] else ("fine", "<span>✓</span> " if _is_pass(counts) else "")
        systems = [line.partition(": ") for line in summarize_systems(one.system_info for one in self.results)]
        title = escaped(headline)
        if self.groups:
            title = f"{counted(len(self.groups), 'cause')} of failure <small>{title}</small>"
        body = [
            f'<header><h1 class="{look}">{sign}{title}</h1>',
            *(
                f'<p><span class="name">{escaped(name + colon)}</span>{escaped(text)}</p>'
                for name, colon, text in systems
            ),
            *_filter("result", results),
            *_filter("topic", topics),
            "</header><main>",
            *(self._cause(members, [*results], [*topics]) for members in self.groups),
            f"{_TABLE}<thead><tr><th>result</th><th>scenario</th><th>checks that</th><th>reason</th>",
            "<th>steps</th></tr></thead><tbody>",
            *(self._row(one, [*results], [*topics]) for one in sorted(self.results, key=_rank)),
            "</tbody></table></main>",
        ]
        rules = [
            f"body:has(#{name}{place}:checked) .item:not(.{name}{place}) {{ display: none; }}"
            for name, choices in (("result", results), ("topic", topics))
            for place in range(len(choices))
        ]
        named = ", ".join(text for name, _, text in systems if name == "system") or "raftframe run"
        return static_page(escaped(named), read_asset("cluster.css") + read_asset("index.css") + "\n".join(rules), body)

    def _cause(self, members: Sequence[InstanceResult], results: list[str], topics: list[str]) -> str:
        """Return the card of one cause: what is wrong, where in the code, and the scenario that shows it best."""
        first = members[0]
        cause, trace = first.cause, first.trace_with_sources
        assert cause is not None
        title, *rest = cause.summary.removeprefix(f"{cause.check}: ").splitlines() or [""]
        rule = f" <small>{escaped(cause.check)}</small>" if cause.is_property else ""
        steps = [] if trace is None else [*explain(cause, trace), *loop_lines(cause, trace)]
        lines = "\n".join(map(escaped, [*rest, *cause.brief.notes, *steps]))
        count = (
            f"{len(members)} scenarios fail in this way. The shortest"
            if members[1:]
            else "1 scenario fails in this way"
        )
        return (
            f'<section class="{_classes(members, results, topics)}"><h2>{escaped(title)}{rule}</h2>'
            f"{lines and f'<pre>{lines}</pre>'}<p>{count}: {self._link(first, first.title)}</p>"
            f"<p><code>{escaped(first.replay_command)}</code></p></section>"
        )

    def _row(self, one: InstanceResult, results: list[str], topics: list[str]) -> str:
        result = _result_of(one)
        reason = one.reason if one.ok or one.cause is None else str(one.signature_of(one.cause))
        look = {"failed": "new", "unknown": "warning", "passed": "passed"}.get(result, "")
        cells = result, self._link(one), escaped(one.title), escaped(reason), str(one.steps or "")
        return f'<tr class="{_classes([one], results, topics)} {look}"><td>{"</td><td>".join(cells)}</td></tr>'

    def _link(self, one: InstanceResult, text: str = "") -> str:
        name = text or short_name(one.id)
        return link_to(self.pages[one.id], name) if one.id in self.pages else escaped(name)


def is_index(path: Path) -> bool:
    """Check whether the file *path* is such a page."""
    return path.is_file() and f"{_TABLE}<thead><tr><th>result</th>".encode() in path.read_bytes()


def _is_pass(counts: Counter[str]) -> bool:
    return counts["passed"] > 0 and not counts["unknown"]


def _result_of(one: InstanceResult) -> str:
    if one.unmet_premise:
        return "not exercised"
    return _VERDICTS.get(one.verdict, "failed")


def _rank(one: InstanceResult) -> int:
    return _RESULTS.index(_result_of(one))


def _topic_of(one: InstanceResult) -> str:
    """Return the folder of the scenario. That of a conformance scenario is its topic."""
    folder = Path(split_instance_id(one.id)[0]).parent
    return folder.name if is_in_suite(one.id) else folder.as_posix()


def _classes(members: Sequence[InstanceResult], results: list[str], topics: list[str]) -> str:
    """Return the classes by which the filters find an element about *members*. They contain no text of the user's."""
    names = [f"result{results.index(_result_of(one))} topic{topics.index(_topic_of(one))}" for one in members]
    return " ".join(["item", *dict.fromkeys(" ".join(names).split())])


def _filter(name: str, counts: Mapping[str, int]) -> Iterator[str]:
    """Yield a radio button for each choice in *counts*, unless there is nothing to choose."""
    if len(counts) > 1:
        yield f'<div class="filter" role="radiogroup" aria-label="{name}"><span>{name}</span><div>'
        yield f'<label><input type="radio" name="{name}" checked>all</label>'
        for place, (choice, count) in enumerate(counts.items()):
            button = f'<input type="radio" name="{name}" id="{name}{place}">'
            yield f"<label>{button}{escaped(choice)} <small>{count}</small></label>"
        yield "</div></div>"
