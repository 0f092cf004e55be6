"""The scenarios of other projects and of the literature that ours may stand for: what `covers:` may name.

The list is closed, and kept as data in `catalogue.txt`: an id that is in no list is an error of the file that names
it, so that a typo cannot inflate a count.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cache
from pathlib import Path

from attrs import frozen

from checker.model.support.grouping import grouped


@frozen
class CatalogueEntry:
    """One scenario of another project or paper. *features* are the parts of Raft that it needs."""

    id: str
    name: str
    shows: str
    features: tuple[str, ...]

    @property
    def source(self) -> str:
        """The source that the entry counts for. etcd's interaction files count apart from its unit tests."""
        source, _slash, rest = self.id.partition("/")
        return "etcd-tests" if source == "etcd" and not rest.endswith(".txt") else source


@frozen
class CatalogueCoverage:
    """The number of scenarios of one source that ours cover: written, run and passed."""

    source: str
    total: int
    written: int
    run: int
    passed: int
    unknown: tuple[str, ...] = ()

    def __str__(self) -> str:
        counts = f"{self.written}/{self.total} written, {self.run}/{self.total} run, {self.passed}/{self.total} pass"
        return f"{self.source} {counts}, {len(self.unknown)} unknown ids"


@cache
def entries() -> Mapping[str, CatalogueEntry]:
    """Return every entry by its id, source by source."""
    return {
        identity: CatalogueEntry(identity, name, shows, tuple(filter(None, needs.split(", "))))
        for identity, name, shows, needs in _rows("catalogue.txt")
    }


@cache
def exceptions() -> Mapping[str, str]:
    """Return the entries that no scenario can cover, each with the reason."""
    return {row[0]: row[1] for row in _rows("exceptions.txt")}


def _rows(name: str) -> Iterator[list[str]]:
    text = Path(__file__).with_name(name).read_text(encoding="utf-8")
    return (line.split("|") for line in text.splitlines() if line and not line.startswith("#"))


def coverage(
    written: Collection[str], run: Collection[str] = (), passed: Collection[str] = ()
) -> tuple[CatalogueCoverage, ...]:
    """Return one row of `raftframe coverage` for each source, from the ids that the scenarios cover.

    An id that no list has counts for nothing, and stands in the row of its prefix; prefixes unknown too come last.
    """
    by_source = grouped((entry.source, entry.id) for entry in entries().values())
    unknown = grouped((identity.partition("/")[0], identity) for identity in sorted(set(written) - entries().keys()))
    rows = []
    for source in by_source | unknown:
        ids = set(by_source.get(source, ()))
        written_count, run_count, pass_count = (len(ids.intersection(part)) for part in (written, run, passed))
        rows.append(
            CatalogueCoverage(source, len(ids), written_count, run_count, pass_count, tuple(unknown.get(source, ())))
        )
    return tuple(rows)
