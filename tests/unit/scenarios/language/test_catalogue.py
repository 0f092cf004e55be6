"""The lists that `covers:` may name."""

from __future__ import annotations

from pathlib import Path

from scenarios.language.loader import load
from scenarios.raft.catalogue import coverage, entries, exceptions
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from scenarios.raft.words import FEATURES

LIBRARY = Path(__file__).parents[4] / "scenarios" / "library"


def test_the_lists_are_whole() -> None:
    """28 interaction files of etcd and 217 scenarios of our own catalogue, each with known features."""
    rows = {row.source: row for row in coverage([])}

    assert rows["etcd"].total == 28
    assert rows["cat"].total == 217
    assert {feature for entry in entries().values() for feature in entry.features} <= set(FEATURES)
    assert {
        "mit",
        "paper",
        "dissertation",
        "hashicorp",
        "canonical",
        "ccf",
        "openraft",
        "tigerbeetle",
        "jepsen",
    } <= {identity.partition("/")[0] for identity in entries()}


def test_counts() -> None:
    """Written, run, passed; ids that no list has are named, not counted."""
    rows = {row.source: row for row in coverage(["etcd/campaign.txt", "etcd/campain.txt"], ["etcd/campaign.txt"])}

    assert str(rows["etcd"]) == "etcd 1/28 written, 1/28 run, 0/28 pass, 1 unknown ids"
    assert rows["etcd"].unknown == ("etcd/campain.txt",)


def covers(path: Path) -> tuple[str, ...]:
    """Return what a scenario covers, from its header alone: to load the steps takes much longer."""
    header, _, _steps = path.read_text(encoding="utf-8").partition("\n\n")
    return load(path, text=f"{header}\n").header.covers


def test_every_entry_has_a_scenario_or_a_reason() -> None:
    """Of our own list and of etcd's files, whatever needs only what is built; at most ten have a reason instead."""
    written = {identity for path in LIBRARY.rglob("*.scenario") for identity in covers(path)}

    due = {
        one.id
        for one in entries().values()
        if one.source in ("cat", "etcd") and BUILT_IN_RAFT.built.issuperset(one.features)
    }

    assert due - written - exceptions().keys() == set()
    assert len(exceptions()) <= 10
    assert exceptions().keys() <= entries().keys() - written
